/** What the ledger holds of one order. Each fact is an effect with a key of its own, so their order does not matter. */
import { fingerprint } from '../../../core/fingerprint.ts'
import type { AnyEffectClaim } from '../../../workflow/decision.ts'
import { viewEffects } from '../../../workflow/fold-context.ts'
import type { Effect, LedgerPayment, OrderLedger } from '../../../workflow/order.ts'
import {
  requestsOf,
  unrecordedRefunds,
  hasUnplannedReturn,
  type RequestFacts,
} from '../requests/facts.ts'
import type { OrderState, OrderStatus } from '../options/options.ts'

/** A payment's id within its source. */
export type PaymentKey = { readonly source: number; readonly payment: string }

/** The order after a decision. Amounts in an effect's data are strings, so that they stay exact. */
export type Snapshot = {
  readonly state: OrderState
  readonly fulfilled: boolean
  readonly kept: string
  readonly currency: string
}

/** What follows from the row at a decision. `currency` is the row's, if it has a valid one. */
export type Standing = {
  readonly total: string | null
  readonly due: string
  readonly authorized: string
  readonly currency: string
  readonly reason: string | null
}

/** Where and when a payment was made. */
export type Sighting = {
  /** Absent for the source's own account. */
  readonly account?: string
  /** Absent if it is unknown, and for an attempt in which the buyer has agreed to nothing. */
  readonly madeMs?: number
  /** It was made in a period whose commits the database has lost. */
  readonly isFromLostPeriod?: true
}

/** What the provider reported of a refund. The effect's own amount is capped by the payment. */
type Refunded = { readonly amount: string; readonly currency: string; readonly atMs?: number }

/** The data of each type of effect. What 0.5.0 did not record is optional. */
export interface FactData extends RequestFacts {
  attempt: PaymentKey &
    Sighting & {
      readonly attempt: string
      readonly status: 'open' | 'processing' | 'failed'
      readonly authorized?: string
      readonly captured?: string
      readonly createdMs?: number
      readonly approved?: true
      readonly capturable?: string
      readonly currency?: string
      readonly canceled?: true
    }
  captured: PaymentKey & Sighting
  /** The payment `by` has ended this one, or has taken only `part` of it. */
  replacement: PaymentKey & { readonly by: string; readonly part?: string }
  expiry: PaymentKey & { readonly expiresMs: number }
  unrefundable: PaymentKey & { readonly amount: string }
  /** The provider will report the uncaptured rest as a refund. A second fact names that refund. */
  release: PaymentKey & { readonly amount: string; readonly atMs: number; readonly refund?: string }
  /** The sale that created the order: what it had to collect, and in how many payments. */
  sale: {
    readonly source: number
    readonly account?: string
    readonly total: string
    readonly currency: string
    readonly payments: number
    readonly checkout?: string | null
    readonly invoice?: string | null
    readonly subscription?: string | null
  }
  refund: PaymentKey & Partial<Refunded>
  /** A refund that arrived before its payment. It becomes a `refund` when the payment is recorded. */
  earlyRefund: PaymentKey & Refunded
  /** It counts until a `refund` with its id succeeds or fails. */
  pendingRefund: PaymentKey & {
    readonly refund: string
    readonly amount: string
    readonly currency?: string
    readonly receivedMs: number
  }
  /** The operation id in a refund's metadata. Not every report of the refund has it. */
  refundOperation: PaymentKey & { readonly refund: string; readonly operationId: string }
  /** The provider made this refund because of a dispute. */
  reversal: PaymentKey & { readonly refund: string }
  dispute: PaymentKey & {
    readonly dispute: string
    readonly status: 'open' | 'won' | 'lost'
    /** Its place among the order's dispute effects. A dispute's highest has its present status. */
    readonly number: number
    readonly atMs: number
    readonly receivedMs: number
    /** These are as in `ProviderDispute`, and null if the provider gave none. */
    readonly amount?: string | null
    readonly refunded?: string | null
    readonly restored?: string | null
    /** The deadline for a response, if the first report of an open dispute had one. */
    readonly dueMs?: number
    readonly currency?: string
  }
  /** A payment after the fulfillment, and the row and the order at that time. */
  latePayment: PaymentKey & {
    readonly total: string
    readonly isClosed: boolean
    readonly wasRefunded?: boolean
  }
  /** A payment that did not count at the fulfillment, or at its arrival after it. */
  exclusion: PaymentKey & { readonly reason: string }
  /** `fulfill` has refused this version of the row. A null reason ends the hold. */
  hold: {
    readonly reason: string | null
    readonly rowHash: string
    /** Set if a restore is its only reason. See `lost-periods.ts`. */
    readonly doubtedTimes?: readonly number[]
  }
  /** A refund repair that 0.5.0 planned. It is complete when the payment's refunds reach `upTo`. */
  refundRequest: PaymentKey & { readonly upTo: string }
  /** An operator has accepted the payment, despite the row. */
  acceptance: PaymentKey
  /** The database has lost nothing at these times, although payments made then are marked `isFromLostPeriod`. */
  notLost: { readonly times: readonly number[] }
  /** With `isShipped`, the app had shipped on an authorization, and `fulfill` does not run. */
  fulfillment: Snapshot & {
    readonly total: string
    readonly rowHash: string
    readonly isShipped?: true
  }
  /** `problems` is a hash of the order's findings, and `runsHook` says whether `changed` is called. */
  change: Snapshot & {
    readonly problems: string
    readonly runsHook: boolean
    readonly restoring?: true
    /** The order is due for its fulfillment, and waits for the fetch of its sale. */
    readonly awaitsSale?: true
    /** Set for a created order, unless a configuration without `creates` found no row for it. */
    readonly hadRow?: true
    /** A repair leaves it out, and its hooks read the row. */
    readonly standing?: Standing
    /** The reason of a hold in `changed`. Null in the `restore` that ends it. */
    readonly refused?: string | null
  }
}

/** A captured payment, and what is left of it. */
export interface Capture extends PaymentKey {
  readonly amount: bigint
  readonly currency: string
  readonly refunded: bigint
  readonly kept: bigint
  /** The part of `kept` that requests are about to return. While there is one, it includes `pending`. */
  readonly leaving: bigint
  /** What a new refund may take. */
  readonly left: bigint
  /** The part of `kept` that the provider has begun to refund. */
  readonly pending: bigint
  /** A dispute of it is lost, wholly or in part. */
  readonly isLost: boolean
  readonly isDisputed: boolean
}

type Fact<Data> = Pick<Effect, 'type' | 'reference' | 'amount' | 'reversed'> & {
  readonly data: Data
}

/** The recorded facts, and those that one decision adds. */
export class OrderFacts {
  readonly added: AnyEffectClaim[] = []
  readonly payments: LedgerPayment[]
  #facts: Fact<unknown>[]
  #captures: { readonly size: number; readonly all: readonly Capture[] } | undefined

  constructor(payments: readonly LedgerPayment[], effects: readonly Effect[]) {
    this.payments = payments.filter(({ applied }) => applied)
    this.#facts = [...effects]
  }

  static of(order: OrderLedger | undefined): OrderFacts {
    return new OrderFacts(order?.payments ?? [], viewEffects(order?.effects ?? [], []))
  }

  /** The facts of one type, optionally only those about one payment. */
  all<Type extends keyof FactData>(type: Type, about?: PaymentKey): Fact<FactData[Type]>[] {
    return this.#facts.filter(
      (each) => each.type === type && (!about || isSame(each.data as PaymentKey, about)),
    ) as Fact<FactData[Type]>[]
  }

  /** Adds a fact, unless its reference is recorded. */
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

  /** Adds a fact whose reference is its number. */
  append<Type extends keyof FactData>(type: Type, data: FactData[Type]): void {
    this.add(type, numbered(this.all(type).length + 1), data)
  }

  /** A failure is final, even if the refund's earlier success arrives after it. */
  failRefund(reference: string, data: FactData['refund']): void {
    const known = this.all('refund').find((each) => each.reference === reference)
    if (known?.reversed === true) return
    this.added.push({ type: 'refund', reference, data, reversal: true })
    this.#facts = this.#facts.filter((each) => each !== known)
    this.#facts.push({ type: 'refund', reference, data, amount: null, reversed: true })
  }

  payment({ source, payment }: PaymentKey): LedgerPayment | undefined {
    return this.payments.find(({ id, sourceId }) => id === payment && sourceId === source)
  }

  get fulfillment(): FactData['fulfillment'] | undefined {
    return this.all('fulfillment')[0]?.data
  }

  get lastChange(): FactData['change'] | undefined {
    return this.last('change')
  }

  /** The newest of the facts that `append` added. */
  last<Type extends keyof FactData>(type: Type): FactData[Type] | undefined {
    const facts = this.all(type)
    return facts.find(({ reference }) => reference === numbered(facts.length))?.data
  }

  /** The present status of each of a payment's disputes. */
  disputes(key: PaymentKey): FactData['dispute'][] {
    const sorted = this.all('dispute', key).sort((a, b) => a.data.number - b.data.number)
    return [...new Map(sorted.map(({ data }) => [data.dispute, data])).values()]
  }

  /** The payment, and those that it replaces. */
  lineage(key: PaymentKey): PaymentKey[] {
    const replaced = this.all('replacement').map(({ data }) => data)
    return [key, ...replaced.filter(({ source, by }) => isSame({ source, payment: by }, key))]
  }

  sightings(key: PaymentKey): Sighting[] {
    const found: Sighting[] = []
    for (const each of this.lineage(key))
      for (const type of ['captured', 'attempt'] as const)
        for (const { data } of this.all(type, each)) found.push(data)
    return found
  }

  /** Undefined for the source's own account. */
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

  /** The payment's reversals that count as refunds now, with the reported amounts. */
  reversals(key: PaymentKey): { readonly reference: string; readonly amount: bigint }[] {
    const ids = this.all('reversal', key).map(({ data }) => data.refund)
    return this.all('refund', key)
      .filter(({ reference, reversed }) => !reversed && ids.includes(refundId(key, reference)))
      .map((each) => ({ reference: each.reference, amount: amountOfRefund(each) }))
  }

  /** The rules ask for them often, so they are derived again only after a new fact. */
  get captures(): readonly Capture[] {
    const size = this.added.length + this.payments.length
    if (this.#captures?.size !== size) this.#captures = { size, all: this.#deriveCaptures() }
    return this.#captures.all
  }

  #deriveCaptures(): Capture[] {
    const asked = requestsOf(this)
    return this.payments.map(({ sourceId: source, id: payment, amount, currency }) => {
      const key = { source, payment }
      const refunded = least(amount, sum(this.all('refund', key).map(amountOfRefund)))
      const disputes = this.disputes(key)
      const losses = disputes.filter(({ status }) => status === 'lost')
      const lost = losses.map((each) =>
        each.amount == null || each.currency !== currency ? amount : BigInt(each.amount),
      )
      // A verdict and a refund can report the same money, and either can arrive first.
      const returned = largest([refunded, sum(losses.map((each) => BigInt(each.refunded ?? 0)))])
      const kept = largest([amount - returned - sum(lost)])
      const requests = this.all('refundRequest', key)
      const repaired = largest(requests.map(({ data }) => BigInt(data.upTo) - refunded))
      const pending = sum(
        this.all('pendingRefund', key).map(({ data }) =>
          this.hasEnded(key, data.refund) ? 0n : BigInt(data.amount),
        ),
      )
      const unrecorded = unrecordedRefunds(asked, key, (id) => this.hasRefund(key, id))
      const promised = largest([repaired, pending]) + (unrecorded ?? 0n)
      const leaving = hasUnplannedReturn(asked) ? kept : unrecorded === null ? repaired : promised
      const isDisputed = disputes.some(({ status }) => status === 'open')
      return {
        source,
        payment,
        amount,
        currency,
        refunded,
        kept,
        leaving: least(leaving, kept),
        pending: least(pending, kept),
        isLost: losses.length > 0,
        isDisputed,
        left: isDisputed ? 0n : largest([kept - promised]),
      }
    })
  }

  hasRefund(key: PaymentKey, id: string): boolean {
    const pending = this.all('pendingRefund', key)
    return this.hasEnded(key, id) || pending.some(({ data }) => data.refund === id)
  }
}

function amountOfRefund({ data, amount, reversed }: Fact<FactData['refund']>): bigint {
  return reversed ? 0n : BigInt(data.amount ?? amount ?? 0)
}

export function isSame(a: PaymentKey, b: PaymentKey): boolean {
  return a.source === b.source && a.payment === b.payment
}

/** The suffix of a refund's reference if another payment's refund has its id. */
export function refundSuffix({ source, payment }: PaymentKey): string {
  return `:${fingerprint({ source, payment })}`
}

export function refundId(key: PaymentKey, reference: string): string {
  const suffix = reference.includes(':') ? refundSuffix(key) : ':'
  return reference.endsWith(suffix) ? refundId(key, reference.slice(0, -suffix.length)) : reference
}

/** A bare number would be found by a search for the order with that id. */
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

export function sum(amounts: readonly bigint[]): bigint {
  return amounts.reduce((total, each) => total + each, 0n)
}

export function least(a: bigint, b: bigint): bigint {
  return a < b ? a : b
}

/** At least zero. */
export function largest(amounts: readonly bigint[]): bigint {
  return amounts.reduce((most, each) => (each > most ? each : most), 0n)
}
