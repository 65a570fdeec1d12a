/**
 * The engine in memory: the same resolving, waiting and folding as over a database, without one. What
 * it holds at the end of a call is what ledger and inbox would hold once nothing is left to do.
 */
import { isPermanent } from '../../../base/core/errors.ts'
import { fingerprint } from '../../../base/core/fingerprint.ts'
import { linkedOutcome } from '../events/caused-by.ts'
import type { Environment } from '../../../base/core/environment.ts'
import type { InboxEvent } from '../events/event.ts'
import { finding } from '../finding-kinds.ts'
import { openLedger, unopenedOrder, type Opening, type OpeningAnswer } from '../opening.ts'
import { inSource, nameKey, type Customer, type OrderLedger, type SourceName } from '../order.ts'
import type { OperationDraft, OutboxPort } from '../outbox-port.ts'
import { deadOutcome, orderlessOutcome, unclaimedOutcome } from '../route/orderless-outcome.ts'
import type { FindingDraft, Outcome } from '../outcome.ts'
import { foldBatch, idName, namesOf, routeByNames, type BoundNames } from '../route/plan-batch.ts'
import { customerKey, PlayAnswers, type PlayProvider } from './play-answers.ts'
import { PlayInbox, type HeldEvent, type PlayedEvent } from './play-inbox.ts'
import { isOf, type PlayedOperation } from './play-operations.ts'
import type { Registry } from '../define/registry.ts'
import { resolveEvent, type Claim, type NamedOrder } from '../route/resolve-event.ts'
import type { Workflow } from '../workflow.ts'

/** A discrepancy, and how often it was seen. */
export interface PlayedFinding extends FindingDraft {
  readonly orderId: string | null
  readonly eventId: string | null
  /** Closed when the wait that made it ended by itself, or a later look says that it is over. */
  readonly state: 'open' | 'closed'
  readonly timesSeen: number
}

/** What a run needs. */
export interface PlayRunOptions {
  readonly registry: Registry
  readonly environment: Environment
  /** How long a wait lasts where nothing says otherwise, in milliseconds. */
  readonly deferralMs: number
  readonly outbox: OutboxPort
  /** What mirrors and `gather` find out. */
  readonly provider: PlayProvider
}

/** One installation in memory. */
export class PlayRun {
  readonly #options: PlayRunOptions
  readonly #inbox = new PlayInbox()
  readonly #orders = new Map<string, OrderLedger>()
  readonly #names = new Map<string, NamedOrder>()
  readonly #answers: PlayAnswers
  readonly #payers = new Map<string, string>()
  readonly #findings = new Map<string, PlayedFinding>()
  readonly #decisions: Outcome[] = []
  /** By id. Where each stands is in the ledger of its order. */
  readonly #drafts = new Map<string, OperationDraft>()
  #lastDecision = 0n

  constructor(options: PlayRunOptions) {
    this.#options = options
    this.#answers = new PlayAnswers(options.provider)
  }

  /** Every event, in order of arrival. */
  get events(): readonly PlayedEvent[] {
    return this.#inbox.events
  }

  /** Every order that was opened, by id. */
  get orders(): ReadonlyMap<string, OrderLedger> {
    return this.#orders
  }

  /** Every finding. */
  get findings(): readonly PlayedFinding[] {
    return [...this.#findings.values()]
  }

  /** Every decision that would be recorded, in order. */
  get decisions(): readonly Outcome[] {
    return this.#decisions
  }

  /** Every operation that effects asked for, in order. */
  get operations(): readonly PlayedOperation[] {
    return [...this.#drafts.values()].map((draft) => {
      const order = this.#orders.get(draft.orderId)
      const isSent = order?.operations.some((each) => isOf(each, draft) && each.state === 'sent')
      const holds = draft.whileStates?.includes(order?.state ?? '') ?? true
      return { draft, state: isSent === true ? 'sent' : 'pending', holds }
    })
  }

  /** What the effects asked for, as it was recorded. */
  get drafts(): Iterable<OperationDraft> {
    return this.#drafts.values()
  }

  /** Ends an operation as sent, once, and works off what waited for it. */
  answer(operationId: string, receipt: Readonly<Record<string, unknown>>, now: Date): void {
    const draft = this.#drafts.get(operationId)
    const order = draft && this.#orders.get(draft.orderId)
    if (draft === undefined || order === undefined) return
    order.operations = order.operations.map((each) =>
      isOf(each, draft) && each.state === 'pending'
        ? Object.freeze({ ...each, state: 'sent', receipt })
        : each,
    )
    this.#work(new Set(this.#inbox.wake([orderKey(order.id)])), now)
  }

  /** Links a customer with a subject, and works off what waited for it. */
  link(customer: Customer, subject: string, now: Date): void {
    this.#answers.link(customer, subject)
    this.#work(new Set(this.#inbox.wake([customerKey(customer)])), now)
  }

  /** The subject that a customer is linked with; null: none. */
  linked(customer: Customer): string | null {
    return this.#answers.linked(customer)
  }

  /** Takes events in as one batch, and works until nothing is left to do. */
  deliver(batch: readonly InboxEvent[], now: Date): readonly PlayedEvent[] {
    const held = batch.map((event) => this.#inbox.receive(event))
    this.#work(new Set(held.filter((each) => each.state === 'pending')), now)
    return held
  }

  /** Opens an order as the app does in its checkout, and works off what waited for it. */
  open(workflow: Workflow, opening: Opening, now: Date): OpeningAnswer {
    const ledger = this.#orders.get(opening.id) ?? unopenedOrder(opening.id, workflow)
    const { answer, findings } = openLedger(ledger, workflow, opening)
    this.#orders.set(opening.id, ledger)
    this.#names.set(orderKey(opening.id), { orderId: opening.id, workflow: ledger.workflow })
    for (const draft of findings) this.#find(draft, opening.id, null)
    this.#work(new Set(this.#inbox.wake([orderKey(opening.id)])), now)
    return answer
  }

  /** Ends the waits whose deadline has passed: ignored where their type says so, else a finding. */
  passDeadlines(now: Date): void {
    for (const held of this.#inbox.events) {
      if (held.state !== 'deferred' || held.overdue) continue
      if (held.deadline === null || held.deadline > now) continue
      const { event, outcome } = held
      const waitsFor = outcome?.wait?.description ?? ''
      if (outcome?.wait?.atDeadline === 'ignore') {
        this.#settle(held, unclaimedOutcome(event, this.#allocate(), waitsFor), now)
      } else {
        held.overdue = true
        const figures = { event: event.eventId, type: event.eventType, waits_for: waitsFor }
        const draft = finding('wait_overdue', `event:${event.key}`, figures)
        this.#find(draft, outcome?.orderId ?? null, event)
      }
    }
  }

  #work(ready: ReadonlySet<HeldEvent>, now: Date): void {
    for (let batch = ready; batch.size > 0;) {
      const arrived = [...batch].sort((a, b) => (a.event.key < b.event.key ? -1 : 1))
      batch = this.#decideBatch(arrived, now)
    }
  }

  /**
   * Decides a batch, and returns what waited for the names and orders that it changed, and what the provider
   * has answered meanwhile.
   */
  #decideBatch(batch: readonly HeldEvent[], now: Date): ReadonlySet<HeldEvent> {
    const { registry, environment } = this.#options
    const heldOf = new Map(batch.map((held) => [held.event, held]))
    const settle = (outcome: Outcome): void => {
      const held = heldOf.get(outcome.event)
      if (held !== undefined) this.#settle(held, outcome, now)
    }
    const fail = (event: InboxEvent, error: unknown): void => {
      settle(deadOutcome(event, this.#allocate(), { reason: failureText(error) }))
      const held = heldOf.get(event)
      if (held !== undefined) held.error = error
    }
    const context = { registry, environment, mayIgnore: true }
    const first = batch.map(({ event }) => resolveEvent(event, context))
    const { resolved, names } = routeByNames(first, this.#lookupNames(namesOf(first)))
    const woken = new Set<HeldEvent>()
    const wake = (keys: readonly string[]): void =>
      this.#inbox.wake(keys).forEach((held) => woken.add(held))
    const claims: Claim[] = []
    for (const each of resolved) {
      if (each.kind === 'claim') this.#give(each, claims, fail)
      else if (each.kind === 'failed') fail(each.event, each.error)
      else settle(orderlessOutcome(each, this.#allocate()))
    }
    const ledgers = new Map<string, OrderLedger>()
    for (const { orderId, candidate } of claims)
      ledgers.set(orderId, this.#orders.get(orderId) ?? unopenedOrder(orderId, candidate.workflow))
    const { outcomes, failures, asks, after } = foldBatch({
      claims,
      ledgers,
      names,
      payers: this.#payers,
      decisionId: () => this.#allocate(),
      derive,
      outbox: this.#options.outbox,
    })
    for (const ledger of after.values()) {
      if (ledger.stored) this.#orders.set(ledger.id, ledger)
      // before its own outcomes: what the fold deferred has seen the change already
      if (ledger.version !== ledgers.get(ledger.id)?.version) wake([orderKey(ledger.id)])
      for (const each of ledger.payments)
        this.#payers.set(`${each.sourceId}\n${each.id}`, ledger.id)
    }
    for (const { claim, error } of failures) fail(claim.event, error)
    for (const claim of asks) this.#answers.ask(claim)
    for (const outcome of outcomes) settle(outcome)
    wake(outcomes.flatMap((outcome) => this.#learn(outcome)))
    for (const event of this.#answers.request(this.#orders, now, fail)) {
      const held = heldOf.get(event)
      if (held !== undefined) woken.add(held)
    }
    return woken
  }

  #give(claim: Claim, claims: Claim[], fail: (event: InboxEvent, error: unknown) => void): void {
    try {
      claims.push(this.#answers.given(claim))
    } catch (error) {
      fail(claim.event, error)
    }
  }

  #lookupNames(names: readonly SourceName[]): BoundNames {
    const bound = new Map<string, NamedOrder>()
    for (const key of names.map(nameKey)) {
      const order = this.#names.get(key)
      if (order !== undefined) bound.set(key, order)
    }
    return bound
  }

  /** Binds the names that a decision learned and returns the new keys. A name is never rebound. */
  #learn({ orderId, workflow, event, learned }: Outcome): string[] {
    if (orderId === null || workflow === null) return []
    const fresh = inSource(event, learned)
      .map(nameKey)
      .filter((key) => !this.#names.has(key))
    for (const key of fresh) this.#names.set(key, { orderId, workflow })
    return fresh
  }

  #allocate(): bigint {
    this.#lastDecision += 1n
    return this.#lastDecision
  }

  #settle(held: HeldEvent, decided: Outcome, now: Date): void {
    const outcome = linkedOutcome(decided)
    const { event } = outcome
    for (const draft of outcome.operations) this.#drafts.set(draft.operationId, draft)
    this.#answers.settle(outcome)
    const before = held.outcome?.wait?.description
    if (held.overdue && outcome.kind !== 'deferred')
      this.#close('wait_overdue', `event:${event.key}`)
    for (const kind of outcome.settles ?? []) this.#close(kind, `order:${outcome.orderId}`)
    const lastsMs = outcome.wait?.forMs ?? this.#options.deferralMs
    const names = inSource(event, outcome.wait?.names ?? []).map(nameKey)
    const customers = (outcome.wait?.customers ?? []).map((id) =>
      customerKey({ sourceId: event.sourceId, id }),
    )
    const order = outcome.wait?.orderId ?? null
    const keys = [...names, ...customers, ...(order === null ? [] : [orderKey(order)])]
    this.#inbox.settle(held, outcome, keys, new Date(now.getTime() + lastsMs))
    // waiting again for the same is nothing new to record
    if (outcome.kind !== 'deferred' || outcome.wait?.description !== before)
      this.#decisions.push(outcome)
    for (const draft of outcome.findings) this.#find(draft, outcome.orderId, event)
  }

  #find(draft: FindingDraft, orderId: string | null, event: InboxEvent | null): void {
    const key = `${draft.kind}\n${draft.about}`
    const timesSeen = (this.#findings.get(key)?.timesSeen ?? 0) + 1
    const eventId = event?.eventId ?? null
    this.#findings.set(key, { ...draft, orderId, eventId, state: 'open', timesSeen })
  }

  #close(kind: string, about: string): void {
    const key = `${kind}\n${about}`
    const found = this.#findings.get(key)
    if (found !== undefined) this.#findings.set(key, { ...found, state: 'closed' })
  }
}

/** Without a database there is no second chance: what would be tried again ends here. */
function failureText(error: unknown): string {
  const text = error instanceof Error ? `${error.name}: ${error.message}` : String(error)
  return isPermanent(error) && error instanceof Error
    ? error.message
    : `it failed each time: ${text}`
}

function orderKey(orderId: string): string {
  return nameKey(idName(orderId))
}

function derive(orderId: string, name: string): string {
  return [0, 1, 2, 3].map((part) => fingerprint([orderId, name, part])).join('')
}
