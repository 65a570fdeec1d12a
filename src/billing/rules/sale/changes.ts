/** Adds facts to a sale's record, and collects the effects and hooks of those that are new. */
import { PermanentError } from '../../../base/core/errors.ts'
import type { Money } from '../../../base/core/money.ts'
import type { GivenCredits } from '../../../engine/ledger/hand-deliveries.ts'
import type { AnyEffectClaim } from '../../../engine/workflow/decision.ts'
import type { Catalogue, CatalogueProduct } from '../catalogue.ts'
import { lotsOfLine } from '../credits/line-lots.ts'
import type { Dispute, Line, Refund, SaleFacts } from '../facts.ts'
import type { Announcement } from '../hooks.ts'
import type { Hook } from '../options.ts'
import { advanceReference, advanceType, creditsToTakeBack, type Advance } from './advances.ts'
import { productOfLine } from './fees.ts'
import { withLateCredits } from './late-credits.ts'
import {
  isSplit,
  isTrialLine,
  presentItems,
  type ItemData,
  type SaleData,
  type SaleRecord,
} from './record.ts'

/** The changes of one decision. */
export class SaleChanges {
  readonly effects: AnyEffectClaim[] = []
  readonly announcements: Announcement[] = []
  readonly #catalogue: Catalogue
  readonly #record: SaleRecord

  constructor(catalogue: Catalogue, record: SaleRecord) {
    this.#catalogue = catalogue
    this.#record = record
  }

  /** Grants the listed lines that have no item yet. With `given`, an advance takes the place of their `paid` hook. */
  addItems(source: string, given?: GivenCredits, earlier: readonly Advance[] = []): void {
    const catalogue = this.#catalogue
    const { sale, items } = this.#record
    const listed = sale.lines.flatMap((line): ItemData[] => {
      const found = productOfLine(catalogue, source, sale, line)
      if (found === undefined || items.some((item) => item.line === line.id)) return []
      return [itemOfLine(catalogue, sale, line, found)]
    })
    const fresh = withLateCredits(listed, sale.paidAt).map((item) =>
      given ? { ...item, byHand: true } : item,
    )
    const reference = items.length === 0 ? '' : String(items.length)
    items.push(...fresh)
    this.effects.push(...fresh.map((data) => ({ type: 'item', reference: data.line, data })))
    if (given === undefined) return this.#announcePaid(reference, fresh)
    const lines = fresh.map(({ line }) => line)
    const credits = creditsToTakeBack(this.#record, fresh, given, earlier)
    const data = { lines, hook: reference, credits }
    if (lines[0] !== undefined)
      this.effects.push({ type: advanceType, reference: advanceReference(lines[0]), data })
  }

  /** Returns the credits that were taken back, and announces the `paid` hook that was skipped. */
  reverseAdvance({ reference, lines, hook }: Advance): void {
    const { sale, items } = this.#record
    const granted = items.filter(({ line }) => lines.includes(line))
    this.effects.push({ type: advanceType, reference, reversal: true })
    this.#announcePaid(hook, presentItems(this.#catalogue, granted, sale.lines))
  }

  #announcePaid(reference: string, items: Announcement['items']): void {
    const { sale, total, currency } = this.#record
    const fact = { id: sale.id, amount: Number(total), currency, reason: sale.reason }
    if (!sale.imported) this.announcements.push({ hook: 'paid', reference, items, fact })
  }

  /** Each refund counts once, and a failure is final. `captured` is its payment's amount, if recorded. */
  addRefund(refund: Refund, captured: bigint | undefined): void {
    const { id, payment, money, status, lines, tax, via, canceled, createdMs } = refund
    const { refunds, splits } = this.#record
    const split = isSplit(refund) && !splits.has(id) ? { lines, tax } : undefined
    if (split !== undefined) splits.set(id, split)
    const known = refunds.get(id) ?? { amount: null, payment, failed: false }
    const counts = status === 'succeeded' && known.amount === null
    // A credit note can name the lines before or after its refund succeeds.
    if (split !== undefined && !counts)
      this.effects.push({ type: 'split', reference: id, data: split })
    if (status === 'failed' && !known.failed) {
      refunds.set(id, { ...known, failed: true })
      // A credit that fails was voided by the seller.
      const owed = canceled || via !== undefined ? '0' : String(money.amount)
      this.effects.push({
        type: 'refund',
        reference: id,
        reversal: true,
        data: { owed, createdMs },
      })
      this.#announce('refundFailed', id, { id, money, status })
    } else if (counts) {
      this.#requireCurrency(money)
      // What did not go back through the payment must not count against it.
      const through = via ?? payment
      refunds.set(id, { ...known, payment: through, amount: money.amount })
      let counted = 0n
      for (const each of refunds.values())
        if (each.payment === payment && !each.failed) counted += each.amount ?? 0n
      // A second attempt can arrive before the first one's failure. The ledger would refuse the sum.
      const fits = via === undefined && captured !== undefined && counted <= captured
      this.effects.push({
        type: 'refund',
        reference: id,
        amount: money,
        payment: fits ? payment : undefined,
        data: { payment: through, via, createdMs, ...split },
      })
      this.#announce('refunded', id, { id, money, status })
    }
  }

  /** The largest total counts. The hook reports the increase. */
  addCumulativeRefund({ payment, cumulative }: NonNullable<SaleFacts['refunded']>): void {
    const amount = cumulative.amount - (this.#record.cumulative.get(payment) ?? 0n)
    if (amount <= 0n) return
    this.#requireCurrency(cumulative)
    this.#record.cumulative.set(payment, cumulative.amount)
    const id = `${payment}:${cumulative.amount}`
    this.effects.push({
      type: 'refund',
      reference: id,
      amount: cumulative,
      data: { payment, cumulative: true },
    })
    this.#announce('refunded', id, { id, money: { ...cumulative, amount }, status: 'succeeded' })
  }

  /** No hook has reported the refunds that were recorded while the sale had no items, as with an unknown price. */
  announceRefunds(): void {
    const { refunds, cumulative, currency } = this.#record
    const amounts = [
      ...[...refunds].map(([id, { amount, failed }]) => [id, failed ? null : amount] as const),
      ...[...cumulative].map(([payment, amount]) => [`${payment}:${amount}`, amount] as const),
    ]
    for (const [id, amount] of amounts)
      if (amount !== null)
        this.#announce('refunded', id, { id, money: { amount, currency }, status: 'succeeded' })
  }

  /** Records the dispute's current status, if it has changed. */
  addDispute({ id, payment, money, status, dueMs }: Dispute): void {
    const { disputes, total, currency } = this.#record
    const known = disputes.get(id)
    if (known?.status === status) return
    const due = status === 'open' && dueMs !== undefined && { dueMs }
    const data = { id, payment, status, turn: (known?.turn ?? 0) + 1, ...due }
    // A bank can dispute in the card's currency. That counts as the whole sale.
    const amount = money.currency === currency ? money.amount : total
    disputes.set(id, { ...data, amount })
    const reference = known === undefined ? id : `${id}:${data.turn}`
    this.effects.push({ type: 'dispute', reference, amount: { amount, currency }, data })
    this.#announce('disputed', reference, { id, money, status })
  }

  #announce(
    hook: Hook,
    reference: string,
    { id, money, status }: { id: string; money: Money; status: string },
  ): void {
    const fact = { id, amount: Number(money.amount), currency: money.currency, status }
    const items = presentItems(this.#catalogue, this.#record.items, this.#record.sale.lines)
    this.announcements.push({ hook, reference, items, fact })
  }

  #requireCurrency({ currency }: Money): void {
    if (currency !== this.#record.currency)
      throw new PermanentError(
        `a refund in ${currency} cannot be compared with a sale in ${this.#record.currency}`,
      )
  }
}

/** What a line grants as this product. */
export function itemOfLine(
  { graceDays }: Catalogue,
  sale: SaleData,
  line: Line,
  found: CatalogueProduct,
): ItemData {
  const { paidAt, imported } = sale
  const { name: product, credits } = found
  const trial = isTrialLine(sale, line)
  const isNegative = (line.share ?? 1) < 0
  // The unused time of a trial was free, so it takes nothing back.
  const lots =
    imported || (trial && isNegative)
      ? []
      : lotsOfLine({ ...line, product, credits, trial, paidAt, graceDays })
  if (!lots.every(({ amount }) => Number.isSafeInteger(amount)))
    throw new PermanentError(`the credits of ${product} × ${line.quantity} are too large`)
  const quantity = isNegative ? -line.quantity : line.quantity
  const rates = Object.entries(credits).map(([credit, rule]) => {
    const { amount, every } = typeof rule === 'number' ? { amount: rule, every: undefined } : rule
    return [credit, { amount, ...(every && { every }) }] as const
  })
  return {
    line: line.id,
    product,
    quantity,
    entitlements: line.recurring ? {} : found.entitlements,
    lots,
    ...(rates.length > 0 && { rates: Object.fromEntries(rates) }),
  }
}
