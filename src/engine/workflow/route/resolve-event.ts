/**
 * Finds which order an event belongs to. Waiting is no claim; two claims are a
 * contradiction; a name leads to an order only for the workflow that the order belongs to.
 */
import type { FailureCode } from '../../../base/core/failure-codes.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { anyEvent } from '../events/any-event.ts'
import type { Environment } from '../../../base/core/environment.ts'
import { withoutHandler, type InboxEvent } from '../events/event.ts'
import type { ClaimInputs } from '../provider-reads/gathering.ts'
import type { Name } from '../order.ts'
import { standingOf, type Precedence } from './precedence.ts'
import type { Candidate, PlainHandler, Registry } from '../define/registry.ts'
import { checkedNames, checkedResolution, present } from './resolution.ts'
import { readUnadmitted, type Unadmitted } from '../events/unadmitted.ts'
import { isBuiltIn, type AnyEvent } from '../workflow.ts'

/** What is known of an event before anything is read of its order. */
export type Resolved =
  | { readonly kind: 'left'; readonly event: InboxEvent }
  | {
      readonly kind: 'ignored'
      readonly event: InboxEvent
      readonly reason: string
      readonly companion?: Companion | undefined
    }
  | {
      readonly kind: 'dead'
      readonly event: InboxEvent
      readonly reason: string
      readonly errorCode?: FailureCode | undefined
    }
  | { readonly kind: 'failed'; readonly event: InboxEvent; readonly error: unknown }
  | Companion
  | {
      readonly kind: 'contradicted'
      readonly event: InboxEvent
      readonly reason: string
      readonly orderIds: readonly string[]
      readonly unadmitted?: Unadmitted
    }
  | Claim
  | Waiting

/** An event with its plain handler. As a `companion`, the handler runs in addition to billing's decision. */
export interface Companion {
  readonly kind: 'plain'
  readonly event: InboxEvent
  readonly body: AnyEvent
  readonly handler: PlainHandler
  /** The result of the handler's `gather`. */
  readonly evidence?: unknown
}

/** The event belongs to this order. */
export interface Claim {
  readonly kind: 'claim'
  readonly event: InboxEvent
  readonly body: AnyEvent
  readonly candidate: Candidate
  readonly orderId: string
  readonly learned: readonly Name[]
  /** What was read beside the order: answers of the provider, a linked customer. */
  readonly inputs?: ClaimInputs | undefined
  /** The claim only fetches for this handler. With `isShared`, a workflow decides the event afterwards. */
  readonly fetchesFor?: Companion & { readonly isShared: boolean }
  readonly companion?: Companion | undefined
}

/** No workflow claims it yet; each waits for names. */
export interface Waiting {
  readonly kind: 'waiting'
  readonly event: InboxEvent
  readonly body: AnyEvent
  readonly waits: readonly CandidateWait[]
  /** If some waits have a precedence: the result without them. */
  readonly otherwise?: Resolved
  readonly companion?: Companion | undefined
}

/** The names that one workflow waits for. */
export interface CandidateWait {
  readonly candidate: Candidate
  readonly names: readonly Name[]
  readonly learned: readonly Name[]
  readonly precedence?: Precedence | undefined
}

/** What resolving needs to know of the installation. */
export interface ResolveContext {
  readonly registry: Registry
  readonly environment: Environment
  /** Whether this process has the newest configuration: only then does it judge what it does not know. */
  readonly mayIgnore: boolean
}

/** Resolves one event as far as the event alone allows. */
export function resolveEvent(event: InboxEvent, context: ResolveContext): Resolved {
  if (event.source.environment !== context.environment) {
    const reason = `it is of the ${event.source.environment} environment; this schema holds ${context.environment}`
    return { kind: 'ignored', event, reason }
  }
  // a source, an account or a type that only a newer configuration knows is for a newer process
  const isUnknown = event.source.name === null || !event.accountAllowed
  if (isUnknown && !context.mayIgnore) return { kind: 'left', event }
  if (event.source.name === null) {
    return {
      kind: 'ignored',
      event,
      reason: `${phrases.unknownSource} has its provider and account`,
    }
  }
  if (!event.content.readable)
    return { kind: 'dead', event, reason: event.content.reason, errorCode: event.content.errorCode }
  const candidates = context.registry.candidates(event.source.name, event.eventType)
  if (candidates === null) {
    if (!context.mayIgnore) return { kind: 'left', event }
    return { kind: 'ignored', event, reason: `${phrases.unhandled} ${event.eventType}` }
  }
  const unadmitted = event.accountAllowed ? undefined : readUnadmitted(event.source.account)
  if (unadmitted !== undefined) {
    const reason = `account ${unadmitted.account} is not allowed by source ${unadmitted.source}`
    return { kind: 'contradicted', event, reason, orderIds: [], unadmitted }
  }
  const body = anyEvent(event, event.content.value)
  const isCopy = event.synthetic && event.eventId.endsWith(withoutHandler)
  return claimOf(event, body, candidates.workflows, isCopy ? null : candidates.plain)
}

function claimOf(
  event: InboxEvent,
  body: AnyEvent,
  candidates: readonly Candidate[],
  plain: PlainHandler | null,
): Resolved {
  const bids: Bids = { claims: [], waits: [], refusals: [], errors: [] }
  const ranked: CandidateWait[] = []
  for (const { workflow, handler } of candidates) {
    try {
      const resolution = checkedResolution(handler.order({ event: body }))
      if (resolution.kind === 'not_ours') {
        bids.refusals.push(`${workflow.name}: ${resolution.reason}`)
        continue
      }
      const skips = handler.skipsGather?.(body) === true
      const candidate = { workflow, handler: skips ? { ...handler, gather: undefined } : handler }
      const learned = checkedNames(candidate.handler.learn?.({ event: body }) ?? [])
      if (resolution.kind === 'order')
        bids.claims.push({ kind: 'claim', event, body, candidate, orderId: resolution.id, learned })
      else if (resolution.precedence === undefined || candidate.workflow.opens === 'app')
        bids.waits.push({ candidate, names: resolution.names, learned })
      // Generated workflows are registered last, and choose first.
      else ranked.unshift({ ...resolution, candidate, learned })
    } catch (error) {
      // What billing cannot read may still be fine for the app's workflow that claims it.
      if (!isBuiltIn(workflow) || bids.claims.length === 0) bids.errors.push(error)
    }
  }
  if (ranked.length === 0) return winnerOf(event, body, bids, plain)
  const isForBuiltIn = isBuiltIn(ranked[0]?.candidate.workflow)
  const otherwise = winnerOf(event, body, bids, isForBuiltIn ? null : plain)
  // An event made from an object repeats one of the provider's own, for which the handler runs.
  const isRepeat = event.synthetic && event.eventId.startsWith('object:')
  const companion =
    isForBuiltIn && plain !== null && !isRepeat
      ? ({ kind: 'plain', event, body, handler: plain } as const)
      : undefined
  return { kind: 'waiting', event, body, waits: [...ranked, ...bids.waits], otherwise, companion }
}

/** What the workflows without a precedence want with an event. */
interface Bids {
  readonly claims: Claim[]
  readonly waits: CandidateWait[]
  readonly refusals: string[]
  readonly errors: unknown[]
}

function winnerOf(
  event: InboxEvent,
  body: AnyEvent,
  { claims, waits, refusals, errors }: Bids,
  plain: PlainHandler | null,
): Resolved {
  if (errors.length > 0) return { kind: 'failed', event, error: errors[0] }
  const claimants = claims.map((claim) => claim.candidate.workflow.name)
  if (plain !== null) claimants.push('a plain handler')
  const [claim] = claims
  if (claimants.length > 1) {
    const reason = `claimed by ${claimants.join(' and ')}; at most one may claim an event`
    return { kind: 'contradicted', event, reason, orderIds: claims.map((each) => each.orderId) }
  }
  if (plain !== null) return { kind: 'plain', event, body, handler: plain }
  if (claim !== undefined) return claim
  if (waits.length > 0) return { kind: 'waiting', event, body, waits }
  return { kind: 'ignored', event, reason: refusals.join('; ') || 'not ours' }
}

/** An order that a name leads to. */
export interface NamedOrder {
  readonly orderId: string
  readonly workflow: string
}

/** Looks a name of the event's source up. */
export type NameLookup = (sourceId: number, name: Name) => NamedOrder | null

/** Turns a waiting event into a claim, where a name leads to an order of a workflow that waits. */
export function settleWaiting(waiting: Waiting, lookup: NameLookup): Resolved {
  const { event, body, otherwise, companion } = waiting
  if (otherwise !== undefined) {
    const settled = settleRanked(waiting, otherwise, lookup)
    return settled.kind === 'claim' || settled.kind === 'ignored'
      ? { ...settled, companion }
      : settled
  }
  const claims = new Map<string, Claim>()
  let foreign: NamedOrder | null = null
  let isEveryNameBound = true
  for (const { candidate, names, learned: own } of waiting.waits) {
    for (const name of names) {
      const found = lookup(event.sourceId, name)
      if (found === null) isEveryNameBound = false
      else if (found.workflow === candidate.workflow.name) {
        const { orderId } = found
        const learned = present([...own, ...names])
        claims.set(orderId, { kind: 'claim', event, body, candidate, orderId, learned })
      } else foreign = found
    }
  }
  const [claim] = claims.values()
  if (claims.size > 1) {
    const orderIds = [...claims.keys()].sort()
    return {
      kind: 'contradicted',
      event,
      reason: `its names lead to different orders: ${orderIds.join(', ')}`,
      orderIds,
    }
  }
  if (claim !== undefined) return claim
  if (foreign !== null && isEveryNameBound) {
    const reason = `it belongs to order ${foreign.orderId} of workflow ${foreign.workflow}, which does not handle ${event.eventType}`
    return { kind: 'ignored', event, reason }
  }
  return waiting
}

function settleRanked(waiting: Waiting, otherwise: Resolved, lookup: NameLookup): Resolved {
  const { event, body } = waiting
  let fallback: Resolved | undefined
  let reason = 'it belongs to an order of another workflow'
  for (const { candidate, names, learned, precedence } of waiting.waits) {
    if (precedence === undefined) continue
    const { verdict, orderId } = standingOf(candidate.workflow.name, precedence, names, (name) =>
      lookup(event.sourceId, name),
    )
    reason = precedence.ignore ?? reason
    const won: Resolved =
      orderId === undefined || precedence.ignore !== undefined
        ? { kind: 'ignored', event, reason }
        : { kind: 'claim', event, body, candidate, orderId, learned }
    if (verdict === 'wins') return won
    if (verdict !== 'loses') fallback ??= verdict === 'waits' ? waiting : won
  }
  const others = otherwise.kind === 'waiting' ? settleWaiting(otherwise, lookup) : otherwise
  if (others.kind === 'waiting') return fallback ?? waiting
  return others.kind === 'ignored' ? (fallback ?? { ...others, reason }) : others
}

/** Whether the event is decided from data that is fetched from its provider. */
export function usesFetch({ candidate: { handler } }: Claim): boolean {
  return handler.mirror !== undefined || handler.gather !== undefined
}
