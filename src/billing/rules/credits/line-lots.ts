/**
 * Turns one line of a sale into credit lots. Pure; times are ISO strings, and months are UTC.
 *
 * A plan change grants the new plan's share of the period, and takes back the old plan's unused
 * share. A share is computed from the `amount` that the lot was sold with, so an edit of the
 * catalogue changes no lot. On a yearly plan with monthly credits, it comes from the latest months
 * that were sold before the change, because those were not used. With half a month left:
 *
 * - In a period that was never paid, the old plan granted nothing, so its share is subtracted from
 *   the new plan's. Going from 1,000 to 5,000 credits grants 2,500 - 500.
 * - If that period is paid after the new plan's credits have expired, its credits are granted, less
 *   what the old plan's share exceeded the new one's by. After going from 5,000 to 1,000, that is
 *   5,000 - (2,500 - 500).
 * - If a renewal bills the change after its credits would have ended, the net gain lasts as long as
 *   the renewal's own credits. After going from 1,000 to 5,000, the new month has 5,000 + 2,000.
 *
 * A refund of a change undoes both parts, in proportion. If a line's share is unknown,
 * `unknown_proration` opens.
 */
import { dayMs } from '../../../base/core/durations.ts'
import { addMonths } from '../../../base/core/add-months.ts'

/** How a product grants one credit. A number is short for `{ amount }`. */
export type CreditRule =
  | number
  | {
      /** Credits per unit, for each purchase or paid period. */
      readonly amount: number
      /**
       * `'month'` grants `amount` in each month of the period. Default: once.
       *
       * A one-time price has no period, so it grants once, and `doctor` reports that.
       */
      readonly every?: 'month' | undefined
      /**
       * `'period'` is the end of the period or month, plus `grace`. `'renewal'` ends the credits as soon as
       * the next period's arrive, so use it if `grace.days` is 0. `{ days }` counts from the payment or from
       * the month's start. Default: never.
       *
       * With `'renewal'`, if the renewal is not paid, the credits end after the grace period, and
       * at least a day beyond their period, because Stripe charges about an hour late.
       *
       * While a renewal awaits a bank debit or a sent invoice, the last period's remainder stays
       * usable. Reconciliation notices this a day after the renewal. If an invoice is paid after
       * its credits would have expired, they last from the payment for the length of their period,
       * at most 31 days. Extending a trial extends the credits that expire with it.
       */
      readonly expires?: 'period' | 'renewal' | { readonly days: number } | undefined
      /**
       * Credits for a trial, once per subject and product. Default: 0.
       *
       * A number, like `{ flat }`, is the same for any quantity, because a buyer can choose 500 free
       * seats. `{ perUnit }` is multiplied by the quantity.
       *
       * A second trial of the product's `group` grants none either. Nor does one that starts in a period
       * that another of the subject's subscriptions has paid for, as after a change of provider.
       */
      readonly trial?: number | { readonly flat: number } | { readonly perUnit: number } | undefined
    }

/** One lot of a sale, as plain JSON. */
export type SaleLot = {
  /** Unique within the sale. */
  readonly key: string
  readonly product: string
  readonly credit: string
  /** A negative amount takes from the subscription's lots with this product and period end. */
  readonly amount: number
  /** The catalogue's amount when it was sold. A change takes back units, whatever they are worth later. */
  readonly perUnit?: number
  /** Of a negative amount with monthly credits: what its units get in one month. */
  readonly perMonth?: number
  readonly trial?: boolean
  readonly startsAt?: string
  readonly expiresAt?: string
  /** The next period's credits end it before `expiresAt`. */
  readonly endsWithRenewal?: boolean
  readonly periodStart?: string
  readonly periodEnd?: string
}

/** A line of a sale, with the credit rules of its product. */
export interface CreditLine {
  readonly id: string
  readonly product: string
  readonly credits: Readonly<Record<string, CreditRule>>
  readonly quantity: number
  /** 1, a signed number of periods, or null if unknown. */
  readonly share: number | null
  readonly trial: boolean
  readonly period?: { readonly start: string; readonly end: string } | null | undefined
  readonly paidAt: string
  readonly graceDays: number
}

type Rule = Exclude<CreditRule, number>

/** Without a start, an installment is usable at once. */
interface Installment {
  readonly amount: number
  readonly start?: string | undefined
  readonly end?: string | undefined
}

const averageMonthMs = (365.25 / 12) * dayMs

/** The lots that a line grants or, for a negative share, takes back. */
export function lotsOfLine(line: CreditLine): SaleLot[] {
  const { id, product, period, trial } = line
  return Object.entries(line.credits).flatMap(([credit, given]) => {
    const rule = typeof given === 'number' ? { amount: given } : given
    return installments(line, rule)
      .filter(({ amount }) => amount !== 0)
      .map((installment, index) => {
        const expiresAt = expiry(line, rule, installment)
        return {
          key: `${id}/${credit}/${index}`,
          product,
          credit,
          amount: installment.amount,
          perUnit: rule.amount,
          ...(rule.every && installment.amount < 0 && { perMonth: rule.amount * line.quantity }),
          ...(trial && installment.amount > 0 && { trial }),
          ...(installment.start !== undefined && { startsAt: installment.start }),
          ...(expiresAt !== undefined && { expiresAt }),
          ...(rule.expires === 'renewal' && period && { endsWithRenewal: true }),
          ...(period && { periodStart: period.start, periodEnd: period.end }),
        }
      })
  })
}

function installments({ quantity, share, period, trial }: CreditLine, rule: Rule): Installment[] {
  const end = period?.end
  if (share === null || share === 0) return []
  if (trial && share > 0) return [{ amount: trialCredits(rule, quantity), end }]
  const each = rule.amount * quantity
  if (rule.every === undefined || !period) return [{ amount: whole(each * share), end }]

  // A proration line covers only its share of the billing period.
  const lengthMs = Date.parse(period.end) - Date.parse(period.start)
  const months = Math.max(1, Math.round(lengthMs / Math.abs(share) / averageMonthMs))
  const total = whole(each * months * share)
  if (total <= 0) return [{ amount: total, end }]
  const count = Math.ceil(total / each)
  // It also starts in mid-month, so its months are counted back from the end.
  const boundary = (index: number): string =>
    share === 1 ? addMonths(period.start, index) : addMonths(period.end, index - count)
  // Nine long months are a little more than 9/12 of a year. That rest has no month of its own, and lasts as the first does.
  const firstEnd = Date.parse(boundary(1)) > Date.parse(period.start) ? 1 : 2
  const endOf = (index: number): number => Math.max(index + 1, firstEnd)
  return Array.from({ length: count }, (_, index) => ({
    amount: index === 0 ? total - each * (count - 1) : each,
    start: index === 0 ? undefined : boundary(index),
    end: endOf(index) >= count ? end : boundary(endOf(index)),
  }))
}

function trialCredits({ trial = 0 }: Rule, quantity: number): number {
  if (typeof trial === 'object' && 'perUnit' in trial) return trial.perUnit * quantity
  return (typeof trial === 'number' ? trial : trial.flat) * Math.sign(quantity)
}

function expiry(
  line: CreditLine,
  { expires }: Rule,
  { start, end }: Installment,
): string | undefined {
  if (expires === undefined) return undefined
  if (typeof expires === 'object') return addDays(start ?? line.paidAt, expires.days)
  if (end === undefined) return undefined
  if (expires === 'period') return addDays(end, line.graceDays)
  // The next installment starts on time. A renewal can be late even without grace: Stripe charges it after an hour.
  return end === line.period?.end ? addDays(end, Math.max(line.graceDays, 1)) : end
}

/** Rounds toward zero, ignoring floating-point error: 100 × 0.29 is 29. */
function whole(value: number): number {
  return Number.isInteger(value) ? value : Math.trunc(Number(value.toPrecision(15)))
}

function addDays(time: string, days: number): string {
  return new Date(Date.parse(time) + days * dayMs).toISOString()
}
