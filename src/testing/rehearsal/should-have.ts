/**
 * What a buyer should have, by the rules that the guides state. It reads only the catalogue, Stripe's
 * invoice lines and what the life has done, and shares no code with billing.
 *
 * A prorated credit is a range, because of rounding. For monthly credits on a longer period, each
 * prorated line may be off by 15% of a month's credits, because months differ in length.
 */
import type Stripe from 'stripe'
import type { Holdings, Shop } from './report.ts'

/** What a life has done so far. */
export interface Expected {
  /** The products that give access now, with their quantities. */
  items: Readonly<Record<string, number>>
  /** The share of the payments that was neither returned nor frozen. */
  kept: number
  spent: Readonly<Record<string, number>>
  trialEnd: number | null
}

interface Line {
  readonly product: string
  readonly quantity: number
  readonly start: number
  readonly end: number
  /** Zero for a whole period, and otherwise the sign of a proration. */
  readonly prorates: number
  readonly paidAt: number
}

type Rule = Exclude<NonNullable<Shop['products'][string]['credits']>[string], number>

/** JSON has no `Infinity`, so an unlimited entitlement is reported as this. */
export const unlimited = 1e15

const day = 86_400

/** The entitlements and credits at a moment, in Unix seconds. */
export function shouldHave(
  shop: Shop,
  invoices: readonly Stripe.Invoice[],
  expected: Expected,
  now: number,
): Holdings<readonly [number, number]> {
  const lines = paidLines(shop, invoices)
  const sums = new Map<string, { amount: number; slack: number }>()
  for (const line of lines) {
    for (const [credit, given] of Object.entries(shop.products[line.product]!.credits ?? {})) {
      const rule = typeof given === 'number' ? { amount: given } : given
      const amount =
        usable({ shop, lines, line, rule, now, isTrial: line.end === expected.trialEnd }) *
        expected.kept
      // A share of a period is rounded. A share of a year is also spread over months of unequal length.
      const isSpread = parts(wholeOf(lines, line), rule.every !== undefined).length > 1
      const slack =
        line.prorates === 0 ? 0 : 1 + (isSpread ? 0.15 * rule.amount * line.quantity : 0)
      const sum = sums.get(credit) ?? { amount: -(expected.spent[credit] ?? 0), slack: 0 }
      sums.set(credit, {
        amount: sum.amount + amount,
        slack: sum.slack + (amount === 0 ? 0 : slack),
      })
    }
  }
  const credits = [...sums]
    .map(
      ([name, { amount, slack }]) =>
        [name, [Math.floor(amount - slack), Math.ceil(amount + slack)]] as const,
    )
    .filter(([, [least, most]]) => least !== 0 || most !== 0)
  return {
    entitlements: entitlementsOf(shop, expected.items),
    credits: Object.fromEntries(credits),
  }
}

function entitlementsOf({ products }: Shop, items: Expected['items']): Record<string, number> {
  const held: Record<string, number> = {}
  for (const [product, quantity] of Object.entries(items)) {
    const given = products[product]!.entitlements ?? []
    if (Array.isArray(given))
      for (const name of given as string[]) held[name] = Math.max(held[name] ?? 0, quantity)
    else
      for (const [name, each] of Object.entries(given as Record<string, number | { flat: number }>))
        held[name] = Math.min(
          unlimited,
          (held[name] ?? 0) + (typeof each === 'number' ? each * quantity : each.flat),
        )
  }
  return held
}

function paidLines({ prices }: Shop, invoices: readonly Stripe.Invoice[]): Line[] {
  return invoices
    .filter(({ status }) => status === 'paid')
    .flatMap(({ lines, status_transitions: { paid_at: paidAt } }) =>
      lines.data.flatMap(({ pricing, parent, period, quantity, amount }) => {
        const [product, price] =
          Object.entries(prices).find(([, { id }]) => id === pricing?.price_details?.price) ?? []
        if (product === undefined || price?.recurring?.usage_type === 'metered') return []
        const { proration } =
          parent?.subscription_item_details ?? parent?.invoice_item_details ?? {}
        const prorates = proration ? Math.sign(amount) || 1 : 0
        const end = price?.recurring ? period.end : Infinity
        return {
          product,
          quantity: quantity ?? 1,
          start: period.start,
          end,
          prorates,
          paidAt: paidAt!,
        }
      }),
    )
}

/** The credits of one line that have started and not expired. */
function usable(of: {
  shop: Shop
  lines: Line[]
  line: Line
  rule: Rule
  now: number
  isTrial: boolean
}): number {
  const { shop, lines, line, rule, now } = of
  const { trial = 0, expires } = rule
  const whole = wholeOf(lines, line)
  const grace = (shop.grace?.days ?? 3) * day
  const isRenewed = lines.some(
    (each) => each.prorates === 0 && each.end > line.end && each.end < Infinity,
  )
  let sum = 0
  for (const [start, end] of parts(whole, rule.every !== undefined && !of.isTrial)) {
    const share =
      line.prorates === 0
        ? 1
        : (line.prorates * Math.max(0, end - Math.max(start, line.start))) / (end - start)
    // What a change takes back expires with the credits that it is taken from.
    const grantedAt = Math.max(start, line.prorates < 0 ? whole.paidAt : line.paidAt)
    const lastEnd = isRenewed ? end : end + Math.max(grace, day)
    const expiry =
      typeof expires === 'object'
        ? grantedAt + expires.days * day
        : { period: end + grace, renewal: end === line.end ? lastEnd : end, never: Infinity }[
            expires ?? 'never'
          ]
    const given = typeof trial === 'number' ? { flat: trial } : trial
    const trialAmount = 'flat' in given ? given.flat : given.perUnit * line.quantity
    if (start <= now && now < expiry)
      sum += of.isTrial ? trialAmount : rule.amount * line.quantity * share
  }
  return sum
}

/** The line that bills the whole period of which this one may be a share. */
function wholeOf(lines: readonly Line[], line: Line): Line {
  return lines.find((each) => each.prorates === 0 && each.end === line.end) ?? line
}

/** A period, or each of its calendar months. */
function parts({ start, end }: Line, isMonthly: boolean): [number, number][] {
  const count =
    isMonthly && end < Infinity ? Math.max(1, Math.round((end - start) / (30.44 * day))) : 1
  const from = new Date(start * 1000)
  const boundary = (months: number): number => {
    const [year, month] = [from.getUTCFullYear(), from.getUTCMonth() + months]
    const lastDay = new Date(Date.UTC(year, month + 1, 0)).getUTCDate()
    return Date.UTC(year, month, Math.min(from.getUTCDate(), lastDay)) / 1000 + (start % day)
  }
  return Array.from({ length: count }, (_, at) => [
    boundary(at),
    at === count - 1 ? end : boundary(at + 1),
  ])
}
