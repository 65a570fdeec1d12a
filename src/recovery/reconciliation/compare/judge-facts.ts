/**
 * Compares one record with the ledger, without I/O. The workflow's preview comes first: if it would absorb
 * the record's events, both sides agree. Amounts are compared with rows only where the workflow is silent.
 */
import { formatMoney, type Money } from '../../../base/core/money.ts'
import type { Figures } from '../../../engine/workflow/decision.ts'
import { finding, type FindingKind } from '../../../engine/workflow/finding-kinds.ts'
import { reversedSuffix, type OrderLedger, type Payment } from '../../../engine/workflow/order.ts'
import type {
  DisputeFact,
  Fact,
  PaymentFact,
  ProviderRecord,
  RefundFact,
} from '../../../engine/workflow/provider-reads/records.ts'
import { discrepancy, type Discrepancy } from '../findings/discrepancy.ts'
import type { PreviewOutcome } from '../preview/preview.ts'
import type { AccountSource } from '../provider/sources.ts'

/** A payment as the ledger has it. */
export interface RecordedPayment extends Payment {
  readonly orderId: string
}

/** A payment of a custom workflow. */
export interface CustomPayment extends RecordedPayment {
  /** Whether the order has changed its state since the payment. */
  readonly hasMoved: boolean
}

export interface LedgerView {
  readonly at: AccountSource
  /** Recorded payments of this source, by id. */
  readonly payments: ReadonlyMap<string, RecordedPayment>
  /** The payments of ignored refunds and disputes, by the id that those name. */
  readonly custom: ReadonlyMap<string, CustomPayment>
  /** Orders that the record leads to. */
  readonly orders: ReadonlyMap<string, OrderLedger>
  /** Whether the state that an order is in entitles. */
  readonly entitles: (order: OrderLedger) => boolean
  /** Whether any state of its workflow entitles. */
  readonly canEntitle: (order: OrderLedger) => boolean
  /** What the workflow would record now for the payments whose amounts differ. Null until it is previewed. */
  readonly renamed: ReadonlyMap<string, Money> | null
}

export interface JudgedRecord {
  readonly discrepancies: readonly Discrepancy[]
  /** Ids of the payments that the record confirms as paid. */
  readonly confirmed: readonly string[]
  /** Payments whose amount differs from the row's. The caller judges them again with `renamed`. */
  readonly differing: readonly string[]
}

/** Judges a record that is old enough. */
export function judgeFacts(
  record: ProviderRecord,
  facts: readonly Fact[],
  previews: readonly PreviewOutcome[],
  view: LedgerView,
): JudgedRecord {
  const judge = new FactsJudge(record, previews, view)
  for (const fact of facts) {
    if (fact.fact === 'payment') judge.payment(fact)
    else if (fact.fact === 'refund') judge.refund(fact)
    else judge.dispute(fact)
  }
  return judge
}

/** The ids under which a ledger may keep a payment. */
export function idsOf(fact: PaymentFact): readonly string[] {
  return [fact.id, ...(fact.aliases ?? [])]
}

class FactsJudge implements JudgedRecord {
  readonly discrepancies: Discrepancy[] = []
  readonly confirmed: string[] = []
  readonly differing: string[] = []
  readonly #record: ProviderRecord
  readonly #previews: readonly PreviewOutcome[]
  readonly #view: LedgerView
  /** True if an event of the record would still change the ledger, add a contradiction or throw. */
  readonly #isMissing: boolean

  constructor(record: ProviderRecord, previews: readonly PreviewOutcome[], view: LedgerView) {
    this.#record = record
    this.#previews = previews
    this.#view = view
    this.#isMissing = previews.some(wouldChange)
  }

  payment(fact: PaymentFact): void {
    const { payments } = this.#view
    const row = idsOf(fact)
      .map((id) => payments.get(id))
      .find((each) => each !== undefined)
    if (fact.standing === 'paid') this.confirmed.push(...idsOf(fact))
    if (row?.applied === true) this.#recorded(fact, row)
    else if (fact.standing === 'paid' && fact.judgedBy === undefined) this.#unrecorded(fact, row)
  }

  /** Judges a payment that the ledger has applied. */
  #recorded(fact: PaymentFact, row: RecordedPayment): void {
    const figures = { order: row.orderId, payment: row.id }
    const about = this.#about('payment', row.id)
    if (fact.standing !== 'paid') {
      if (row.amount > 0n)
        this.#found('paid_here', about, row.orderId, {
          ...figures,
          here: formatMoney(row),
          there: fact.standing,
        })
      return
    }
    if (this.#isMissing) {
      this.#found('paid_there', about, row.orderId, { ...figures, ...this.#there(fact) })
      return
    }
    const isSame = row.amount === fact.amount && row.currency === fact.currency
    if (isSame || fact.amount === 0n) return
    this.differing.push(row.id)
    const named = this.#previews.length === 0 ? fact : this.#view.renamed?.get(row.id)
    if (named === undefined) return
    if (named.amount === row.amount && named.currency === row.currency) return
    this.#found('amount_differs', about, row.orderId, {
      ...figures,
      recorded: formatMoney(row),
      named: formatMoney(named),
    })
  }

  /** Judges a payment that succeeded at the provider, and that the ledger has not applied. */
  #unrecorded(fact: PaymentFact, row: RecordedPayment | undefined): void {
    const about = this.#about('payment', fact.id)
    const orderId = row?.orderId ?? this.#orderId()
    const figures = { order: orderId, payment: fact.id, ...this.#there(fact) }
    if (this.#isMissing) return this.#found('paid_there', about, orderId, figures)
    if (row !== undefined || fact.amount === 0n || fact.refunded >= fact.amount) return
    if (this.#isOrderless()) {
      const waits = this.#previews.find(isOrderless)?.outcome?.wait?.description ?? ''
      const said = { payment: fact.id, ...this.#there(fact), waits_for: waits }
      return this.#found('payment_without_order', about, null, said)
    }
    const order = this.#skippedOrder()
    if (order === undefined || this.#view.entitles(order)) return
    // Such an order expects no payment.
    if (!this.#view.canEntitle(order) && !order.expected) return
    if (order.effects.length > 0 || order.payments.some(({ applied }) => applied)) return
    this.#found('paid_there', about, order.id, { ...figures, order: order.id, state: order.state })
  }

  refund(fact: RefundFact): void {
    const about = this.#about('refund', fact.id)
    const row = this.#paymentOf(fact)
    const orderId = row?.orderId ?? this.#orderId()
    const figures = {
      order: orderId,
      refund: fact.id,
      payment: fact.payment,
      there: `${formatMoney(fact)} ${fact.standing}`,
    }
    if (this.#isMissing) {
      const kind = fact.standing === 'failed' ? 'over_refunded' : 'refunded_there'
      return this.#found(kind, about, orderId, figures)
    }
    if (fact.standing === 'failed' && this.#stillRevokes(fact.id, orderId))
      return this.#found('over_refunded', about, orderId, figures)
    if (fact.standing !== 'succeeded') return
    const order = this.#unawareOrder(fact, row)
    if (order === undefined || row === undefined || fact.amount < row.amount) return
    this.#found('refunded_there', about, order.id, { ...figures, state: order.state })
  }

  dispute(fact: DisputeFact): void {
    const about = this.#about('dispute', fact.id)
    const row = this.#paymentOf(fact)
    const orderId = row?.orderId ?? this.#orderId()
    const { id: dispute, payment, standing: there } = fact
    const figures = { order: orderId, dispute, payment, there }
    if (this.#isMissing || this.#hasTurned(fact, orderId))
      return this.#found('dispute_unseen', about, orderId, figures)
    if (fact.standing === 'won' || fact.isInquiry === true) return
    const order = this.#unawareOrder(fact, row)
    if (order === undefined) return
    this.#found('dispute_unseen', about, order.id, { ...figures, state: order.state })
  }

  /** The seller kept the money, but the workflow ignores that, and access ended with the recorded loss. */
  #stillRevokes(id: string, orderId: string | null): boolean {
    const order = this.#view.orders.get(orderId ?? '')
    if (order === undefined || !this.#view.canEntitle(order) || this.#view.entitles(order))
      return false
    const effects = order.effects.filter(({ reference }) => reference === id)
    const isReversed = effects.some(({ type }) => type.endsWith(reversedSuffix))
    return this.#isIgnored() && effects.length > 0 && !isReversed
  }

  /** A closed dispute changed its outcome, and the order still follows the earlier one. */
  #hasTurned({ id, standing }: DisputeFact, orderId: string | null): boolean {
    const order = this.#view.orders.get(orderId ?? '')
    if (order === undefined || standing === 'open') return false
    // a workflow that fetches the dispute has its current status
    if (this.#previews.some(({ look, needsFacts }) => look !== null || needsFacts)) return false
    const recorded = order.effects
      .filter(({ reference }) => reference.includes(id))
      .flatMap(({ data }) => Object.values(data))
    if (recorded.includes(standing) || this.#view.entitles(order) === (standing === 'won'))
      return false
    if (standing === 'lost') return recorded.includes('won')
    return recorded.includes('lost') || this.#stillRevokes(id, orderId)
  }

  #paymentOf({ payment }: RefundFact | DisputeFact): RecordedPayment | undefined {
    return this.#view.payments.get(payment ?? '') ?? this.#view.custom.get(payment ?? '')
  }

  /** The payment's order, if it still counts as paid and has no record of this refund or dispute. */
  #unawareOrder(
    fact: RefundFact | DisputeFact,
    row: RecordedPayment | undefined,
  ): OrderLedger | undefined {
    const payment = this.#view.custom.get(fact.payment ?? '')
    const isIgnored = payment ? isUnclaimed(this.#previews) : this.#isIgnored()
    if (row?.applied !== true || !isIgnored) return undefined
    const order = this.#view.orders.get(row.orderId)
    if (order === undefined || order.effects.some(({ reference }) => reference === fact.id))
      return undefined
    if (this.#view.canEntitle(order)) return this.#view.entitles(order) ? order : undefined
    if (payment === undefined) return undefined
    // No state shows whether the order counts as paid. A workflow that skips the loss may have acted on it already.
    const isSkipped = this.#previews.some(({ outcome }) => outcome?.kind === 'skipped')
    const hasActed =
      payment.hasMoved || order.effects.some(({ reference }) => reference.includes(fact.id))
    return isSkipped && hasActed ? undefined : order
  }

  /** True if the workflow skips or ignores every event of the record. */
  #isIgnored(): boolean {
    return this.#previews.every(({ outcome }) =>
      ['skipped', 'ignored'].includes(outcome?.kind ?? ''),
    )
  }

  #skippedOrder(): OrderLedger | undefined {
    if (!this.#isIgnored()) return undefined
    const skipped = this.#previews.find(({ outcome }) => outcome?.kind === 'skipped')
    return this.#view.orders.get(skipped?.orderId ?? '')
  }

  /** True if every handled event waits for an order that does not exist. */
  #isOrderless(): boolean {
    const handled = this.#previews.filter((each) => !isForeign(each))
    return handled.length > 0 && handled.every(isOrderless)
  }

  #orderId(): string | null {
    const existing = this.#previews.find(({ orderExists }) => orderExists)
    const any = this.#previews.find(({ orderId }) => orderId !== null)
    return (existing ?? any)?.orderId ?? null
  }

  #there(fact: PaymentFact): Figures {
    const paid = `${formatMoney(fact)} paid`
    if (fact.refunded === 0n) return { there: paid }
    const { refunded: amount, currency } = fact
    return { there: `${paid}, ${formatMoney({ amount, currency })} given back` }
  }

  #about(what: string, id: string): string {
    return `${what}:${this.#view.at.sourceId}:${id}`
  }

  #found(kind: FindingKind, about: string, orderId: string | null, figures: Figures): void {
    const { kind: of, id, account } = this.#record
    const { text: source, sourceId } = this.#view.at
    const links = { source, orderId, sourceId, reference: { kind: of, id, account } }
    this.discrepancies.push(discrepancy(finding(kind, about, figures), links))
  }
}

/** Whether deciding the event now would record something new. */
export function wouldChange(preview: PreviewOutcome): boolean {
  const { outcome, failure, known, look, orderExists } = preview
  if (outcome === null) return failure !== null && !known
  if (outcome.kind === 'contradicted') return !known
  // A mirrored object in the workflow's initial state still needs its order.
  if (outcome.kind === 'absorbed')
    return preview.hasNews || (look !== null && outcome.orderId !== null && !orderExists)
  return ['fulfilled', 'moved', 'reversed'].includes(outcome.kind)
}

/** True if no workflow acts on these events. `billing` and `orders` wait a while for every unknown payment. */
export function isUnclaimed(previews: readonly PreviewOutcome[]): boolean {
  return previews.every((each) => each.outcome?.kind === 'skipped' || isForeign(each))
}

/** True if the event is ignored, or will be ignored when its wait ends: it probably belongs to another app. */
function isForeign({ outcome }: PreviewOutcome): boolean {
  if (outcome?.kind !== 'deferred') return outcome?.kind === 'ignored'
  const { wait } = outcome
  return wait !== null && wait.atDeadline === 'ignore' && wait.forMs !== null
}

function isOrderless({ outcome, orderExists }: PreviewOutcome): boolean {
  return outcome?.kind === 'deferred' && !orderExists
}
