/** A sale as its order's effects record it, and the state that follows from all of them. */
import { viewEffects } from '../../../engine/workflow/fold/fold-context.ts'
import type { Effect, OrderLedger } from '../../../engine/workflow/order.ts'
import { presentName, sumEntitlements, type Catalogue } from '../catalogue.ts'
import type { CreditRule, SaleLot } from '../credits/line-lots.ts'
import type { Dispute, Line, Refund, Sale } from '../facts.ts'
import { productOfLine } from './fees.ts'
import { totalOfLine } from './line-total.ts'

/** The data of the effect `sale`. Its amount is the total. */
export type SaleData = Omit<Sale, 'buyer' | 'total'> & {
  /** Imported, or recorded in shadow mode: it never calls `paid`, and its only credits are `remainingMonths`. */
  readonly imported: boolean
  /** The app that its tag names. */
  readonly app?: string | undefined
  /** For a subscription's invoice with a one-time line: the listed ids of the subscription's items. See `fees.ts`. */
  readonly subscribed?: readonly string[] | undefined
}

/** The data of the effect `item`: a line that the catalogue listed. */
export type ItemData = {
  readonly line: string
  readonly product: string
  readonly quantity: number
  /** Per unit. Empty for a recurring line, whose access comes from the subscription. */
  readonly entitlements: Readonly<Record<string, number>>
  readonly lots: readonly SaleLot[]
  /** The product's credits when it was sold, for the money checks. */
  readonly rates?: Readonly<Record<string, Pick<Exclude<CreditRule, number>, 'amount' | 'every'>>>
  /** By credit, the whole amount that an imported line paid for. Its lots are only the later months. */
  readonly sold?: Readonly<Record<string, number>>
  /** From `billing sync --grant-credits` or `billing import --rows`: it only adds lots and rates to the line's item. */
  readonly isSupplement?: boolean
  /** It was granted after the answer "Give the rest". The ledger refuses any other item for an answered sale. */
  readonly byHand?: boolean
  /** Set when it is read, if a repair reversed it. */
  readonly isReversed?: boolean
}

/** The data of the effect `dispute`. Each change of status adds one, with the next `turn`. */
export type DisputeData = Omit<Dispute, 'money'> & { readonly turn: number }

/** Everything recorded about a sale. A decision updates its own copy. */
export interface SaleRecord {
  readonly sale: SaleData
  readonly total: bigint
  readonly currency: string
  readonly items: ItemData[]
  /** The amount is null if only the failure is known. */
  readonly refunds: Map<
    string,
    { readonly amount: bigint | null; readonly payment: string; readonly failed: boolean }
  >
  /** The lines and tax that refunds name, by refund id. */
  readonly splits: Map<string, Pick<Refund, 'lines' | 'tax'>>
  /** The largest cumulative refund, by payment. */
  readonly cumulative: Map<string, bigint>
  readonly disputes: Map<string, DisputeData & { readonly amount: bigint }>
}

/** A sale without items, refunds or disputes. */
export function emptyRecord(sale: SaleData, total: bigint, currency: string): SaleRecord {
  return {
    sale,
    total,
    currency,
    items: [],
    refunds: new Map(),
    splits: new Map(),
    cumulative: new Map(),
    disputes: new Map(),
  }
}

/** Undefined until the sale is recorded. The order of the effects does not matter. */
export function readRecord(all: readonly Effect[]): SaleRecord | undefined {
  // Release 0.3 and earlier let a repair add effects that are not the provider's facts.
  const effects = all.filter(({ reference }) => !reference.startsWith('finding:'))
  const sale = effects.find(({ type }) => type === 'sale')
  if (sale === undefined) return undefined
  const record = emptyRecord(sale.data as SaleData, sale.amount ?? 0n, sale.currency ?? '')
  for (const { type, reference, amount, data, reversed } of effects) {
    const payment = String(data['payment'])
    if ((type === 'refund' || type === 'split') && isSplit(data)) record.splits.set(reference, data)
    if (type === 'item') {
      const item = data as ItemData
      record.items.push(reversed ? { ...item, lots: [], isReversed: true } : item)
    } else if (type === 'refund' && data['cumulative'] !== true) {
      record.refunds.set(reference, { amount, payment, failed: reversed })
    } else if (type === 'refund') {
      if ((amount ?? 0n) > (record.cumulative.get(payment) ?? 0n))
        record.cumulative.set(payment, amount ?? 0n)
    } else if (type === 'dispute') {
      const dispute = { ...(data as DisputeData), amount: amount ?? 0n }
      if (dispute.turn > (record.disputes.get(dispute.id)?.turn ?? 0))
        record.disputes.set(dispute.id, dispute)
    }
  }
  return { ...record, items: withSupplements(record.items) }
}

/** The same for an order of the ledger. */
export function recordOf(order: OrderLedger | undefined): SaleRecord | undefined {
  return readRecord(viewEffects(order?.effects ?? [], []))
}

/** One item per line. */
export function withSupplements(items: readonly ItemData[]): ItemData[] {
  const supplements = items.filter(({ isSupplement }) => isSupplement)
  return items
    .filter(({ isSupplement }) => !isSupplement)
    .map((item) =>
      supplements
        .filter(({ line }) => line === item.line)
        .reduce(
          (all, { lots, rates, sold }) => ({
            ...all,
            ...(sold && { sold }),
            lots: [...all.lots, ...lots],
            rates: { ...all.rates, ...rates },
          }),
          item,
        ),
    )
}

/** A sale's items, with the names that their products have now. */
export function presentItems(
  catalogue: Catalogue,
  items: readonly ItemData[],
  lines: readonly Line[],
): Pick<ItemData, 'product' | 'quantity'>[] {
  return items.map(({ line, product, quantity }) => ({
    product: presentName(catalogue, product, lines.find(({ id }) => id === line)?.ids),
    quantity,
  }))
}

/** Whether a refund names lines or tax. */
export function isSplit({ lines = [], tax = 0 }: Pick<Refund, 'lines' | 'tax'>): boolean {
  return lines.length > 0 || tax > 0
}

/** Some adapters say only whether the whole sale is a trial. */
export function isTrialLine({ reason }: Pick<Sale, 'reason'>, line: Line): boolean {
  return line.trial ?? (reason === 'trial' && line.recurring && (line.share ?? 1) > 0)
}

/** What follows from a sale's refunds and disputes. */
export interface SaleStanding {
  readonly state: 'paid' | 'disputed' | 'refunded' | 'lost'
  /** Refunds plus lost disputes. */
  readonly returned: bigint
  readonly frozen: boolean
  /** The ids of the lines that have lost their access to a refund that names them. */
  readonly revokedLines: readonly string[]
}

/** Recomputed from all facts, so that their order of arrival does not matter. */
export function standingOfSale(
  { partialRefund, openDispute }: Catalogue,
  record: SaleRecord,
): SaleStanding {
  const { sale, total, refunds, cumulative, disputes } = record
  const succeeded = [...refunds.values()].map(({ amount, failed }) =>
    failed ? 0n : (amount ?? 0n),
  )
  const refunded = sum([...succeeded, ...cumulative.values()])
  const lost = [...disputes.values()].filter(({ status }) => status === 'lost')
  const frozen =
    openDispute === 'suspend' && [...disputes.values()].some(({ status }) => status === 'open')
  const split = splitOf(record)
  const revokedLines = [...split.named.keys()].filter(
    (line) => partialRefund === 'revoke' || returnedOfLine(record, split, refunded, line) === '1',
  )
  const spread = refunded - split.tax - sum([...split.named.values()].map(({ amount }) => amount))
  const isRefunded =
    refunded > split.tax &&
    (refunded >= total ||
      (revokedLines.length === sale.lines.length && revokedLines.length > 0) ||
      (partialRefund === 'revoke' && spread > 0n))
  return {
    state: lost.length > 0 ? 'lost' : isRefunded ? 'refunded' : frozen ? 'disputed' : 'paid',
    returned: refunded + sum(lost.map(({ amount }) => amount)),
    frozen,
    revokedLines,
  }
}

/** The entitlements of the one-time lines under this catalogue. A delisted line keeps what it had. */
export function entitlementsOfSale(
  catalogue: Catalogue,
  source: string,
  record: SaleRecord,
): Map<string, number> {
  const { sale, items } = record
  const { state, revokedLines } = standingOfSale(catalogue, record)
  // The state ends all access. The entitlements stay stated, so that they return if the refund fails.
  const revoked = state === 'refunded' ? [] : revokedLines
  return sumEntitlements(
    sale.lines
      .filter((line) => !line.recurring && !revoked.includes(line.id))
      .map((line) => {
        const item = items.find((each) => each.line === line.id)
        const product =
          productOfLine(catalogue, source, sale, line) ??
          (item && catalogue.products.get(item.product))
        return {
          entitlements: {},
          ...item,
          ...product,
          product: product?.name ?? item?.product ?? '',
          quantity: line.quantity,
        }
      }),
  )
}

/** The money that went back, by what bears it. */
interface Split {
  /** Refunds that only correct tax. */
  readonly tax: bigint
  /** What refunds name, by line id. A line that is gone has its whole total. */
  readonly named: ReadonlyMap<string, { readonly amount: bigint; readonly total: bigint }>
}

/** Fractions are multiples of 1 / `whole`, rounded up so that a third of 300 is 100. */
const digits = 36
const whole = 10n ** BigInt(digits)

/** A part that names an unknown line, or a line without a total, stays with the whole sale. */
function splitOf({ sale, total, refunds, splits }: SaleRecord): Split {
  let tax = 0n
  const named = new Map<string, { amount: bigint; total: bigint }>()
  for (const [id, split] of splits) {
    const refund = refunds.get(id)
    if (refund === undefined || refund.failed || refund.amount === null) continue
    let left = refund.amount
    const take = (amount = 0): bigint => {
      const part = least(left, BigInt(Math.max(0, Math.round(amount))))
      left -= part
      return part
    }
    tax += take(split.tax)
    for (const { line: lineId, amount: given, isFull } of split.lines ?? []) {
      const line = sale.lines.find((each) => each.id === lineId)
      if (line === undefined || !(isFull === true || (line.total ?? 0) > 0)) continue
      const known = named.get(lineId)
      const amount = (known?.amount ?? 0n) + take(given)
      const isGone = isFull === true || (known !== undefined && known.amount >= known.total)
      const cost =
        sale.record === 'invoice' ? totalOfLine(line, sale.lines, Number(total)) : line.total
      named.set(lineId, { amount, total: isGone ? amount : BigInt(Math.round(cost ?? 0)) })
    }
  }
  return { tax, named }
}

/** The part of a line's money that went back, from 0 to 1. `returned` is that of the whole sale. */
export function returnedShareOf(record: SaleRecord, returned: bigint, line: string): number {
  return Number(returnedOfLine(record, splitOf(record), returned, line))
}

/** The returned fraction of a line, as a decimal number from 0 to 1. `returned` includes the split. */
function returnedOfLine(
  { total }: SaleRecord,
  { tax, named }: Split,
  returned: bigint,
  line: string,
): string {
  if (returned > tax && returned >= total) return '1'
  const allNamed = [...named.values()].reduce((sum, { amount }) => sum + amount, 0n)
  const { amount = 0n, total: size = 1n } = named.get(line) ?? {}
  // A tax refund has made every line cheaper.
  const own = named.has(line) ? fraction(amount * total, size * (total - tax)) : 0n
  const rest = returned - tax - allNamed
  const spread = rest > 0n ? fraction(rest, total - tax - allNamed) : 0n
  return decimal(own + ((whole - own) * spread + whole - 1n) / whole)
}

/**
 * By lot key, the returned fraction of the line's lots, where it differs from that of the sale. An imported
 * line has only its later months, and a refund of half the year still takes six of them.
 */
export function returnedOfLots(record: SaleRecord, returned: bigint): Record<string, string> {
  const split = splitOf(record)
  const entries = record.items.flatMap(({ line, lots, sold }) => {
    if (record.splits.size === 0 && sold === undefined) return []
    const ofLine = returnedOfLine(record, split, returned, line)
    return lots.map(({ key, credit }) => {
      if (sold?.[credit] === undefined || ofLine === '1') return [key, ofLine] as const
      const kept = lots.reduce((sum, lot) => sum + (lot.credit === credit ? lot.amount : 0), 0)
      const part = BigInt(ofLine.slice(2)) * BigInt(Math.abs(sold[credit]))
      return [key, decimal(fraction(part, whole * BigInt(Math.abs(kept))))] as const
    })
  })
  return Object.fromEntries(entries)
}

function decimal(part: bigint): string {
  return part >= whole ? '1' : `0.${String(part).padStart(digits, '0')}`
}

function fraction(part: bigint, of: bigint): bigint {
  return part >= of ? whole : (part * whole + of - 1n) / of
}

function least(a: bigint, b: bigint): bigint {
  return a < b ? a : b
}

function sum(amounts: readonly bigint[]): bigint {
  return amounts.reduce((a, b) => a + b, 0n)
}
