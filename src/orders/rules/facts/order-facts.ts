/**
 * The in-memory view of one order that all rules read and add to. It holds the order's payments and its *facts*,
 * which are what decisions have learned about it, such as a refund or a dispute. `fact-data.ts` has their types.
 *
 * A fact is stored as an effect in the ledger, and is identified by its type and a *reference*. That is either a
 * provider's id (`re_1`), so that a repeated event adds nothing, or a running number (`no.3`).
 */
import { fingerprint } from '../../../base/core/fingerprint.ts'
import type { AnyEffectClaim } from '../../../engine/workflow/decision.ts'
import { viewEffects } from '../../../engine/workflow/fold/fold-context.ts'
import type { Effect, LedgerPayment, OrderLedger } from '../../../engine/workflow/order.ts'
import { requestsOf, unrecordedRefunds, hasUnplannedRefundOrCancel } from '../requests/facts.ts'
import type { OrderStatus } from '../options/options.ts'
import { amountsOf, largestOrZero, type Amounts } from './amounts.ts'
import {
  type Fact,
  type FactData,
  type PaymentKey,
  type Sighting,
  type Snapshot,
  type SameSources,
} from './fact-data.ts'
import { inPresentForm } from './older-facts.ts'
import { firstSource, merged, recordedSameSources, repeatsOf } from './same-sources.ts'

/** A captured payment, and what is left of it. */
export interface Capture extends PaymentKey, Amounts {
  readonly amount: bigint
  readonly currency: string
}

/** The recorded facts, and those that one decision adds. */
export class OrderFacts {
  /** The facts that the present decision has added, which it writes at its commit. */
  readonly added: AnyEffectClaim[] = []
  readonly payments: LedgerPayment[]
  /** True if an earlier release has recorded one payment twice, under two sources. */
  readonly hasCopies: boolean
  #facts: Fact<unknown>[]
  /** The cache of `captures`, and how many added facts and payments it was computed from. */
  #captures: { readonly size: number; readonly all: readonly Capture[] } | undefined

  /** The payments and facts as they are stored, before any merging. */
  readonly #recorded: Parameters<typeof merged>[0]
  readonly #sameSources: SameSources

  /**
   * @param sameSources groups of sources that read one provider account. Each source of a group can report the
   * same payment, so their facts are merged here, and every rule sees each payment once.
   */
  constructor(
    payments: readonly LedgerPayment[],
    effects: readonly Effect[],
    sameSources: SameSources = [],
  ) {
    // A payment that is not `applied` was rejected, and does not count.
    this.#recorded = { payments: payments.filter(({ applied }) => applied), effects }
    this.#sameSources = [...recordedSameSources(effects), ...sameSources]
    const deduplicated = merged(this.#recorded, this.#sameSources, refundId)
    this.payments = [...deduplicated.payments]
    this.hasCopies = deduplicated.payments.length < this.#recorded.payments.length
    // Facts of earlier releases get the members that they lack.
    this.#facts = inPresentForm(deduplicated.effects, this.payments)
  }

  static of(order: OrderLedger | undefined): OrderFacts {
    return new OrderFacts(order?.payments ?? [], viewEffects(order?.effects ?? [], []))
  }

  /** The id under which this source's facts are read: the lowest in its group, or its own. */
  sourceOf(source: number): number {
    return firstSource(this.#sameSources, source)
  }

  get hasSameSources(): boolean {
    return this.#sameSources.length > 0
  }

  /**
   * Whether two sources have reported the same payment id, and no decision has recorded yet whether they read one
   * account. Only that tells if it is one payment or two.
   */
  get hasUnjudgedRepeats(): boolean {
    return this.lastChange?.sameSources === undefined && repeatsOf(this.#recorded).length > 0
  }

  /** The facts of one type, optionally only those about one payment. */
  all<Type extends keyof FactData>(type: Type, about?: PaymentKey): Fact<FactData[Type]>[] {
    return this.#facts.filter(
      (each) => each.type === type && (!about || isSame(each.data as PaymentKey, about)),
    ) as Fact<FactData[Type]>[]
  }

  /** Adds a fact, unless one has this type and reference. `money` is for the ledger's own sums. */
  add<Type extends keyof FactData>(
    type: Type,
    reference: string,
    data: FactData[Type],
    money: Pick<AnyEffectClaim, 'amount' | 'payment'> = {},
  ): void {
    if (this.all(type).some((each) => each.reference === reference)) return
    this.added.push({ type, reference, data, ...money })
    this.#facts.push({
      type,
      reference,
      data,
      amount: money.amount?.amount ?? null,
      reversed: false,
    })
  }

  /** Adds a fact with the next running number as its reference. */
  append<Type extends keyof FactData>(type: Type, data: FactData[Type]): void {
    this.add(type, numbered(this.all(type).length + 1), data)
  }

  /**
   * Marks a refund as failed, which the ledger stores as a reversed `refund` fact. That is final, even if a
   * report of its success arrives later. Returns false if the failure is already recorded.
   */
  failRefund(reference: string, data: FactData['refund']): boolean {
    const known = this.all('refund').find((each) => each.reference === reference)
    if (known?.reversed === true) return false

    this.added.push({ type: 'refund', reference, data, reversal: true })
    this.#facts = this.#facts.filter((each) => each !== known)
    // A refund that had succeeded keeps its data, with the time of that success, as it does in the database.
    const dataToKeep = known?.data ?? data
    this.#facts.push({ type: 'refund', reference, data: dataToKeep, amount: null, reversed: true })
    return true
  }

  /** Takes back the fulfillment, if it only records that a person has delivered the order. */
  reverseHandDelivery(): void {
    const known = this.all('fulfillment').find(({ data, reversed }) => data.byHand && !reversed)
    if (known === undefined) return
    this.added.push({ type: 'fulfillment', reference: known.reference, reversal: true })
    this.#facts = this.#facts.map((each) => (each === known ? { ...each, reversed: true } : each))
  }

  /** The payment, if it has been captured. */
  payment({ source, payment }: PaymentKey): LedgerPayment | undefined {
    return this.payments.find(({ id, sourceId }) => id === payment && sourceId === source)
  }

  get fulfillment(): FactData['fulfillment'] | undefined {
    return this.all('fulfillment').find(({ reversed }) => !reversed)?.data
  }

  get lastChange(): FactData['change'] | undefined {
    return this.last('change')
  }

  /** The data of the facts that `append` added, oldest first. */
  inOrder<Type extends keyof FactData>(type: Type, about?: PaymentKey): FactData[Type][] {
    return this.all(type, about)
      .sort((a, b) => a.reference.localeCompare(b.reference, 'en', { numeric: true }))
      .map(({ data }) => data)
  }

  /** The data of the newest fact that `append` added. */
  last<Type extends keyof FactData>(type: Type): FactData[Type] | undefined {
    const facts = this.all(type)
    return facts.find(({ reference }) => reference === numbered(facts.length))?.data
  }

  /** The present status of each of a payment's disputes. */
  disputes(key: PaymentKey): FactData['dispute'][] {
    const sorted = this.all('dispute', key).sort((a, b) => a.data.number - b.data.number)
    // A later fact overwrites an earlier one of the same dispute.
    return [...new Map(sorted.map(({ data }) => [data.dispute, data])).values()]
  }

  /** The payment, and then those that it replaces. On PayPal, a capture replaces an authorization with another id. */
  lineage(key: PaymentKey): PaymentKey[] {
    const replacedByThis = this.all('replacement')
      .map(({ data }) => data)
      .filter(({ source, by }) => isSame({ source, payment: by }, key))
    return [key, ...replacedByThis]
  }

  /** Where and when the payment was made, by each report of it and of the payments that it replaces. */
  sightings(key: PaymentKey): Sighting[] {
    const found: Sighting[] = []
    for (const each of this.lineage(key))
      for (const type of ['captured', 'attempt'] as const)
        for (const { data } of this.all(type, each)) found.push(data)
    return found
  }

  /** The connected account that has the payment. Undefined for the source's own account. */
  accountOf(key: PaymentKey): string | undefined {
    return this.sightings(key).find(({ account }) => account !== undefined)?.account
  }

  /** When the buyer agreed to the payment, which can be days before its capture. */
  madeMs(key: PaymentKey): number | undefined {
    const times = this.sightings(key).flatMap(({ madeMs }) => madeMs ?? [])
    return times.length === 0 ? undefined : Math.min(...times)
  }

  /** The known times of the payment's succeeded refunds. */
  refundTimes(key: PaymentKey): number[] {
    return this.all('refund', key).flatMap(({ data, reversed }) =>
      reversed ? [] : (data.atMs ?? []),
    )
  }

  /** Whether the refund has succeeded or failed. */
  hasEnded(key: PaymentKey, refund: string): boolean {
    return this.all('refund', key).some(({ reference }) => refundId(key, reference) === refund)
  }

  /** The refunds that the provider made by itself because of a dispute, and has not taken back. */
  reversals(
    key: PaymentKey,
  ): { readonly reference: string; readonly amount: bigint; readonly currency: string }[] {
    const ids = this.all('reversal', key).map(({ data }) => data.refund)
    return this.all('refund', key)
      .filter(({ reference, reversed }) => !reversed && ids.includes(refundId(key, reference)))
      .map(({ reference, data }) => ({
        reference,
        amount: BigInt(data.amount),
        currency: data.currency,
      }))
  }

  /** The captured payments, each with how much of it is kept, pending and left (see `amounts.ts`). */
  get captures(): readonly Capture[] {
    const size = this.added.length + this.payments.length
    if (this.#captures?.size !== size) this.#captures = { size, all: this.#deriveCaptures() }
    return this.#captures.all
  }

  #deriveCaptures(): Capture[] {
    const requests = requestsOf(this)
    return this.payments.map(({ sourceId: source, id: payment, amount, currency }) => {
      const key = { source, payment }
      // The amounts by refund id, including those of the refunds that have ended since.
      const everPending = new Map(
        this.all('pendingRefund', key).map(({ data }) => [data.refund, data.amount]),
      )
      const amounts = amountsOf({
        amount,
        refunds: this.all('refund', key).map(amountOfRefund),
        pendingRefunds: [...everPending].flatMap(([id, refundAmount]) =>
          this.hasEnded(key, id) ? [] : BigInt(refundAmount),
        ),
        disputes: this.disputes(key).map((each) => ({
          status: each.status,
          // A sum in another currency cannot be subtracted, so it counts as the whole payment (null).
          amount: each.amount === null || each.currency !== currency ? null : BigInt(each.amount),
          refunded: BigInt(each.refunded ?? 0),
        })),
        // The refunds that Hookledger was asked to make, and that the provider has not reported yet.
        requested: unrecordedRefunds(requests, key, (id) => this.hasRefund(key, id)),
        hasUnplannedRefundOrCancel: hasUnplannedRefundOrCancel(requests),
        // The refunds that operators' repairs sent in older releases.
        repairedUpTo: largestOrZero(
          this.all('refundRequest', key).map(({ data }) => BigInt(data.upTo)),
        ),
      })
      return { source, payment, amount, currency, ...amounts }
    })
  }

  /** Whether the refund is recorded, in any status. */
  hasRefund(key: PaymentKey, id: string): boolean {
    const pending = this.all('pendingRefund', key)
    return this.hasEnded(key, id) || pending.some(({ data }) => data.refund === id)
  }
}

function amountOfRefund({ data, reversed }: Fact<FactData['refund']>): bigint {
  return reversed ? 0n : BigInt(data.amount)
}

export function isSame(a: PaymentKey, b: PaymentKey): boolean {
  return a.source === b.source && a.payment === b.payment
}

/**
 * Two providers can use the same refund id. If that happens within an order, the second refund's reference is
 * its id with this suffix.
 */
export function refundSuffix({ source, payment }: PaymentKey): string {
  return `:${fingerprint({ source, payment })}`
}

/** The provider's id of a refund, which is its reference without the suffixes of `refundSuffix`. */
export function refundId(key: PaymentKey, reference: string): string {
  // The hash is skipped for a reference without a colon, which cannot have a suffix.
  const suffix = reference.includes(':') ? refundSuffix(key) : ':'
  return reference.endsWith(suffix) ? refundId(key, reference.slice(0, -suffix.length)) : reference
}

/**
 * The reference for a running number. Without the prefix, a search for the order `3` would find the third fact
 * of every order.
 */
export function numbered(place: number): string {
  return `no.${place}`
}

export function statusOf(id: string, { state, fulfilled, kept, currency }: Snapshot): OrderStatus {
  return Object.freeze({
    id,
    state,
    fulfilled,
    kept: Object.freeze({ amount: BigInt(kept), currency }),
  })
}
