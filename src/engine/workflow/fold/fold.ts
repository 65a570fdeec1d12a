/**
 * Applies one order's events in memory, in arrival order. Each event sees what the earlier ones changed, and
 * deferred events are retried until nothing changes. The same ledger and events always give the same outcomes.
 */
import { PermanentError } from '../../../base/core/errors.ts'
import { isPseudonym } from '../../../base/core/recorded-text.ts'
import { printable } from './checked-text.ts'
import { noOperations, viewEffects, type FoldContext } from './fold-context.ts'
import { contradictionOutcome, deferredOutcome, plainOutcome, type At } from './fold-outcomes.ts'
import { applyExtras, extrasOf } from '../define/extras.ts'
import { finding, type FindingKind } from '../finding-kinds.ts'
import { judge } from './judge.ts'
import { appliedBefore, judgeMirror, withEvidence } from './judge-mirror.ts'
import type { Order, OrderLedger } from '../order.ts'
import { checkedDecision } from './checked-decision.ts'
import type { AnyDecision, Figures } from '../decision.ts'
import { describeMissing } from '../route/describe-missing.ts'
import type { Outcome } from '../outcome.ts'
import { usesFetch, type Claim } from '../route/resolve-event.ts'
import type { DecideInput, Shortcut } from '../workflow.ts'

/** An event whose `decide` threw. It changed nothing, and is retried or becomes a dead letter. */
export interface FoldFailure {
  readonly claim: Claim
  readonly error: unknown
}

/** What folding changed. */
export interface FoldResult {
  readonly outcomes: readonly Outcome[]
  readonly failures: readonly FoldFailure[]
  /** Events that need a fetch, because the response is missing or stale. They changed nothing. */
  readonly asks: readonly Claim[]
}

/**
 * Decides the events of one order, changing `ledger` as it goes. Outcomes come in the order in which
 * they were decided, and so do their ids; what still waits is last.
 */
export function foldOrder(
  ledger: OrderLedger,
  claims: readonly Claim[],
  context: FoldContext,
): FoldResult {
  const failures: FoldFailure[] = []
  const asks: Claim[] = []
  // An event that throws changes nothing, and does not open its order either.
  const attempt = (claim: Claim, decisionId: bigint): Outcome | null => {
    const { stored, workflow, state, version, sourceId, provider, providerAccount } = ledger
    const before = { stored, workflow, state, version, sourceId, provider, providerAccount }
    try {
      return decideOne({ decisionId, claim, ledger }, context)
    } catch (error) {
      if (error === needsFetch) asks.push(claim)
      else failures.push({ claim, error })
      Object.assign(ledger, before)
      return null
    }
  }
  const [only] = claims
  if (only !== undefined && claims.length === 1) {
    const outcome = attempt(only, context.allocate(only.event))
    return { outcomes: outcome === null ? [] : [outcome], failures, asks }
  }
  const decided: Outcome[] = []
  const deferred = new Map<Claim, Deferral>()
  const ids = new Map<Claim, bigint>()
  for (let waiting = claims; waiting.length > 0;) {
    for (const claim of waiting) {
      const id = ids.get(claim) ?? context.allocate(claim.event)
      ids.set(claim, id)
      const outcome = attempt(claim, id)
      deferred.delete(claim)
      if (outcome?.kind === 'deferred') deferred.set(claim, { outcome, version: ledger.version })
      else if (outcome !== null) decided.push(outcome)
    }
    waiting = [...deferred].flatMap(([claim, { version }]) =>
      version === ledger.version ? [] : [claim],
    )
  }
  const waits = [...deferred.values()].map(({ outcome }) => outcome)
  return { outcomes: inOrder([...decided, ...waits], ledger), failures, asks }
}

/** A deferred outcome, and the order's version after it. The event is retried only if another changes that. */
interface Deferral {
  readonly outcome: Outcome
  readonly version: bigint
}

/** Reassigns the ids in the order of deciding, so that an order's decisions read as one chain of states. */
function inOrder(outcomes: readonly Outcome[], ledger: OrderLedger): Outcome[] {
  const ids = outcomes.map((outcome) => outcome.decisionId).sort((a, b) => (a < b ? -1 : 1))
  if (outcomes.every(({ decisionId }, index) => decisionId === ids[index])) return [...outcomes]
  const newIds = new Map(
    outcomes.map((outcome, index) => [outcome.decisionId, ids[index] ?? outcome.decisionId]),
  )
  ledger.entitlements = ledger.entitlements.map((row) => {
    const grantedBy = row.grantedBy === null ? undefined : newIds.get(row.grantedBy)
    return grantedBy === undefined || grantedBy === row.grantedBy ? row : { ...row, grantedBy }
  })
  return outcomes.map((outcome, index) => ({
    ...outcome,
    decisionId: ids[index] ?? outcome.decisionId,
  }))
}

/** The outcome of an event that may not touch this order, or not yet. */
function notAdmitted(at: At, context: FoldContext): Outcome | null {
  const { claim, ledger } = at
  const { event, candidate } = claim
  const { workflow } = candidate
  // an order that does not exist belongs to no workflow yet, whichever event named it first
  if (ledger.stored && ledger.workflow !== workflow.name) {
    const reason = `order ${ledger.id} belongs to workflow ${ledger.workflow}`
    const figures = { workflow: ledger.workflow, claimed_by: workflow.name }
    return contradicted(at, 'workflow_differs', reason, figures)
  }
  const foreign = foreignAccount(ledger, claim)
  if (foreign !== null) {
    const figures = { account: event.source.account, order_account: ledger.providerAccount }
    return contradicted(at, 'foreign_account', foreign, figures)
  }
  if (!ledger.stored && workflow.opens !== 'event') {
    return deferredOutcome(at, { description: `order ${ledger.id} to be opened` })
  }
  for (const name of claim.learned) {
    const owner = context.ownerOf(event.sourceId, name)
    if (owner === null || owner === ledger.id) continue
    const reason = `its ${name.kind} belongs to order ${owner}`
    const figures = { name_kind: name.kind, name: name.value, other_order: owner }
    return contradicted(at, 'name_of_other_order', reason, figures)
  }
  return null
}

/** A contradiction with one finding about the event. */
function contradicted(at: At, kind: FindingKind, reason: string, figures: Figures): Outcome {
  const found = finding(kind, `event:${at.claim.event.key}`, { order: at.ledger.id, ...figures })
  return contradictionOutcome(at, reason, [found])
}

function decideOne(at: At, context: FoldContext): Outcome {
  const refusal = notAdmitted(at, context)
  if (refusal !== null) return refusal
  const { claim, ledger } = at
  const { version, stored } = ledger
  open(ledger, claim)
  const outcome = decideWithEvidence(at, context, stored ? version : null)
  if (outcome.rebinds && ledger.sourceId !== claim.event.sourceId)
    open(Object.assign(ledger, { sourceId: null }), claim)
  if (stored || outcome.unopened !== true) return outcome
  Object.assign(ledger, { stored, version, sourceId: null, provider: null, providerAccount: null })
  return { ...outcome, workflow: null, from: null, to: null, entitles: null, learned: [] }
}

/** Binds the order to the account of its first event, and counts opening as a change. */
function open(ledger: OrderLedger, claim: Claim): void {
  if (!ledger.stored) {
    const { workflow } = claim.candidate
    Object.assign(ledger, { stored: true, workflow: workflow.name, state: workflow.initial })
    ledger.version += 1n
  }
  if (ledger.sourceId === null) {
    ledger.sourceId = claim.event.sourceId
    ledger.provider = claim.event.source.provider
    ledger.providerAccount = claim.event.source.account
    ledger.version += 1n
  }
}

function foreignAccount(ledger: OrderLedger, claim: Claim): string | null {
  const { event } = claim
  // A workflow that shares names admits its accounts itself, and may take an order's payments from several.
  if (
    ledger.provider === event.source.provider &&
    claim.candidate.workflow.builtIn?.sharedNames === undefined
  ) {
    return ledger.providerAccount === event.source.account
      ? null
      : `order ${ledger.id} belongs to account ${ledger.providerAccount}, the event to ${event.source.account}`
  }
  return event.accountAllowed
    ? null
    : `account ${event.source.account} is not allowed by source ${event.source.name}`
}

/** Decides from the fetched response, if the handler needs one. */
function decideWithEvidence(at: At, context: FoldContext, versionBefore: bigint | null): Outcome {
  const { claim } = at
  const { handler } = claim.candidate
  const { mirror, gather } = claim.inputs ?? {}
  const isUnfetched = mirror === undefined && gather === undefined
  if (isUnfetched && usesFetch(claim) && handler.shortcut?.applies(claim.body) === true)
    return callDecide(at, context, handler.shortcut)
  if (handler.mirror !== undefined) {
    if (mirror === undefined) throw needsFetch
    const { kind, value } = mirror.object
    const outcome =
      mirror.number < mirror.applied ? appliedBefore(at, mirror) : callDecide(at, context)
    return withEvidence(outcome, `${kind} ${value}`, mirror)
  }
  if (handler.gather !== undefined) {
    // If the order has changed since the fetch began, the response may no longer fit.
    if (gather === undefined || gather.orderVersion !== versionBefore) throw needsFetch
    return withEvidence(callDecide(at, context), `event ${claim.event.eventId}`, gather)
  }
  return callDecide(at, context)
}

/** Thrown if an event needs a fetch first. It is no failure, so one instance serves all. */
const needsFetch = new Error('the event needs a fetch')

function callDecide(at: At, context: FoldContext, shortcut?: Shortcut): Outcome {
  const { claim } = at
  const { workflow, handler } = claim.candidate
  const input = inputOf(at, context)
  const returned: unknown = (shortcut ?? handler).decide(input as never)
  if (returned === undefined && shortcut !== undefined) throw needsFetch
  const mirrors = handler.mirror !== undefined
  const { outbox } = context
  const { eventType } = claim.event
  const decision = checkedDecision(returned, workflow, { eventType, outbox, mirrors })
  const outcome = outcomeOf(at, decision, context)
  const extras = extrasOf(decision)
  return extras === undefined
    ? outcome
    : applyExtras(outcome, extras, workflow.builtIn?.findingKinds)
}

function outcomeOf(at: At, decision: AnyDecision, context: FoldContext): Outcome {
  const { claim, ledger, decisionId } = at
  switch (decision.kind) {
    case 'skip':
      return plainOutcome(at, 'skipped', decision.reason)
    case 'contradict': {
      const { reason, figures } = decision
      return contradicted(at, 'contradicted', reason, { reason, ...figures })
    }
    case 'defer':
      return deferral(at, decision)
    case 'mirror':
      return judgeMirror({ decisionId, claim, ledger, decision, context })
    default:
      return judge({ decisionId, claim, ledger, decision, context })
  }
}

function deferral(at: At, decision: Extract<AnyDecision, { kind: 'defer' }>): Outcome {
  const missing = [decision.missing].flat()
  const names = missing.flatMap((each) => (each.kind === 'name' ? [each.name] : []))
  const customers = missing.flatMap((each) => (each.kind === 'customer' ? [each.id] : []))
  for (const id of customers) requireNamed(at.claim, id)
  const description = missing.map(describeMissing).join(' or ')
  return deferredOutcome(at, {
    description: decision.reason === undefined ? description : `${description}: ${decision.reason}`,
    names,
    customers,
    forMs: decision.forMs ?? null,
  })
}

/** Only the link of the customer that the handler names is read, so that nothing else could end such a wait. */
function requireNamed({ candidate, event, inputs }: Claim, id: string): void {
  const named = inputs?.customer
  if (named?.id === id && (named.subject === null || isPseudonym(named.subject))) return
  const where = `workflow ${candidate.workflow.name}, ${printable(event.eventType)}`
  throw new PermanentError(
    named?.id === id
      ? `${where}: decide waits for customer ${printable(id)} to be linked, but it already is: use customer.subject`
      : `${where}: decide waits for customer ${printable(id)} to be linked, which the handler's \`customer\` does not name`,
  )
}

type AnyDecideInput = Omit<DecideInput, 'evidence'> & {
  readonly evidence: unknown
  readonly current?: unknown
}

function inputOf({ claim, ledger }: At, context: FoldContext): AnyDecideInput {
  const order: Order = Object.freeze({
    id: ledger.id,
    workflow: ledger.workflow,
    state: ledger.state,
    subject: ledger.subject,
    expected: ledger.expected === null ? null : Object.freeze({ ...ledger.expected }),
  })
  const entitlements = ledger.entitlements
    .filter((row) => row.stated)
    .map((row) => Object.freeze({ ...row }))
  return Object.freeze({
    event: claim.body,
    order,
    payments: Object.freeze(ledger.payments.map((payment) => Object.freeze({ ...payment }))),
    effects: viewEffects(ledger.effects, ledger.operations),
    operations:
      ledger.operations.length === 0 ? noOperations : Object.freeze([...ledger.operations]),
    entitlements: Object.freeze(entitlements),
    derive: (name: string) => context.derive(ledger.id, name),
    evidence: claim.inputs?.gather?.evidence,
    customer: claim.inputs?.customer ?? null,
    ...(claim.inputs?.context !== undefined && { context: claim.inputs.context }),
    ...(claim.inputs?.retry !== undefined && { retry: claim.inputs.retry }),
    ...(claim.inputs?.mirror !== undefined && { current: claim.inputs.mirror.current }),
  })
}
