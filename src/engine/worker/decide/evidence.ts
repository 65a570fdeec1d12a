/**
 * Gives each event the provider's data that its decision needs, if that has been fetched. The schema calls such
 * a response *evidence*. A *claim* is an event together with its order and its workflow's handler.
 *
 * The thing that is fetched is a *target*, which has a row in `looked_at`. There are two kinds:
 *
 * - A handler with `mirror` follows an object, such as a subscription. All events about it share that target.
 * - A handler with `gather` fetches data for one event, which has a target of its own.
 *
 * A target's requests are numbered, so that no event is decided from data that is older than itself. For
 * example, request 4 for a subscription is under way when its cancellation arrives. That event asks for request
 * 5, so it ignores response 4, which may still say "active". It is decided from response 5 or any later one.
 */
import { PermanentError } from '../../../base/core/errors.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { freezeJson } from '../../workflow/events/any-event.ts'
import type { FoldFailure } from '../../workflow/fold/fold.ts'
import {
  gatheredEvent,
  type Answered,
  type ClaimInputs,
} from '../../workflow/provider-reads/gathering.ts'
import { lookedObject } from '../../workflow/provider-reads/looked-object.ts'
import { usesFetch, type Claim } from '../../workflow/route/resolve-event.ts'
import { readResponseBytes, type BodyBudget } from '../shared/body-budget.ts'
import {
  maxRefetches,
  sameTarget,
  targetColumns,
  targetKey,
  targetOfRow,
} from '../shared/fetch-targets.ts'
import type { FetchState, FetchTarget, TargetRow } from '../shared/fetch-targets.ts'
import type { EventReading } from '../shared/stored-events.ts'

/** The claims of a batch, with the responses that they can use. */
export interface ClaimsWithEvidence {
  /** A claim with a usable response has it in `inputs`. Without one, deciding the claim asks for a fetch. */
  readonly claims: readonly Claim[]
  /** The claims whose target could not be named, or whose response is unreadable. */
  readonly failures: readonly FoldFailure[]
  /** The state of each event's fetch, by event key. */
  readonly fetches: ReadonlyMap<bigint, FetchState>
  /** The first event whose response did not fit into memory, and all after it, so that none overtakes it. */
  readonly unread: readonly bigint[]
}

/** What must be fetched for a claim. This throws if the workflow's function `mirror.object` does. */
export function targetOfClaim({ event, body, candidate, orderId }: Claim): FetchTarget {
  const { mirror } = candidate.handler
  const { kind, value } =
    mirror === undefined
      ? { kind: gatheredEvent, value: event.key.toString() }
      : lookedObject(mirror.object({ event: body }))
  return { orderId, sourceId: event.sourceId, kind, objectId: value }
}

/**
 * Locks the claims' existing targets, and gives each claim its response if that is usable. The orders must be
 * locked first, unless each event has a target of its own (see `lock-orders.ts`).
 *
 * @param evidenceMs - How long a response stays fresh.
 * @param budget - Limits the memory of the parsed responses. Default: no limit.
 */
export async function readEvidence(
  db: Database,
  tx: Executor,
  claims: readonly Claim[],
  reading: Pick<EventReading, 'parse'>,
  evidenceMs: number,
  budget?: BodyBudget,
): Promise<ClaimsWithEvidence> {
  // 1. Find the target of each claim that needs a fetch, and lock and read those targets.
  const failures: FoldFailure[] = []
  const targets = new Map<Claim, FetchTarget>()
  for (const claim of claims) {
    if (!usesFetch(claim)) continue
    try {
      targets.set(claim, targetOfClaim(claim))
    } catch (error) {
      failures.push({ claim, error })
    }
  }
  const rowsByTarget = await lockTargets(db, tx, targets, evidenceMs)

  // 2. Give each claim its response. Claims can share one, which is parsed only once.
  const parsedById = new Map<string, ParsedResponse>()
  const fetches = new Map<bigint, FetchState>()
  const failedClaims = new Set(failures.map((each) => each.claim))
  const keptClaims: Claim[] = []
  const unread: bigint[] = []
  for (const claim of claims) {
    if (failedClaims.has(claim)) continue
    const target = targets.get(claim)
    const row = target && rowsByTarget.get(targetKey(target))

    // Once a response does not fit into the batch's memory, this claim and all later ones go to another batch.
    if (unread.length > 0 || !reserveMemory(row, parsedById, budget)) {
      unread.push(claim.event.key)
      continue
    }

    // This claim needs no fetch.
    if (target === undefined) {
      keptClaims.push(claim)
      continue
    }

    // Without a usable response, the claim stays as it is, and deciding it asks for a fetch.
    const fetch = { ...target, ...requestNumbers(row, claim.event.key) }
    fetches.set(claim.event.key, fetch)
    const hasResponse = row?.number != null
    const response = hasResponse ? (row as ResponseRow) : undefined
    if (response === undefined || !isUsable(fetch, response, claim)) {
      keptClaims.push(claim)
      continue
    }

    const parsed = parsedById.get(response.evidence_id) ?? parseResponse(response, reading)
    parsedById.set(response.evidence_id, parsed)
    if ('reason' in parsed) {
      const error = new PermanentError(`the provider's response is ${parsed.reason}`)
      failures.push({ claim, error })
    } else
      keptClaims.push({
        ...claim,
        inputs: inputsWithResponse(claim, fetch, response, parsed.value),
      })
  }
  return { claims: keptClaims, failures, fetches, unread }
}

/** Takes the memory for a target's response from the budget. Returns false if the response does not fit. */
function reserveMemory(
  row: LockedTargetRow | undefined,
  parsedById: ReadonlyMap<string, ParsedResponse>,
  budget: BodyBudget | undefined,
): boolean {
  if (row?.is_withheld === true) return false
  // A missing body needs no memory, and neither does one that another claim has parsed already.
  if (row?.body == null || parsedById.has(row.evidence_id)) return true
  return budget?.takeResponse(row.body) !== false
}

/** Whether a claim may be decided from its target's newest response. */
function isUsable(
  { asked, answered: newestNumber, applied: appliedNumber }: FetchState,
  response: ResponseRow,
  claim: Claim,
): boolean {
  // The event has not asked for a fetch yet.
  if (asked === null) return false
  const isOlderThanEvent = newestNumber < asked.wanted
  const isRemovedByRetention = response.is_found && response.body === null
  if (isOlderThanEvent || isRemovedByRetention) return false
  if (response.is_fresh) return true

  // A stale response is fetched again. Only a mirror accepts one, and only in these two cases.
  const isMirror = claim.candidate.handler.mirror !== undefined
  const wasUsedByDecision = newestNumber <= appliedNumber
  const hasRefetchedTooOften = asked.tries >= maxRefetches
  return isMirror && (wasUsedByDecision || hasRefetchedTooOften)
}

/** The response's value, or the reason why it is unreadable. */
type ParsedResponse = { readonly value: unknown } | { readonly reason: string }

/** The value is null if the provider has no such object. */
function parseResponse(
  response: ResponseRow,
  { parse }: Pick<EventReading, 'parse'>,
): ParsedResponse {
  if (!response.is_found || response.body === null) return { value: null }
  const content = parse(response.body, 'fetch')
  return content.readable ? { value: freezeJson(content.value['value']) } : content
}

/** The claim's inputs, with the response under `gather` or `mirror`. */
function inputsWithResponse(
  claim: Claim,
  fetch: FetchState,
  response: ResponseRow,
  value: unknown,
): ClaimInputs {
  // A decision records this, to show which response it was made from.
  const identity: Answered = {
    evidenceId: BigInt(response.evidence_id),
    number: BigInt(response.number),
    fetchedAt: response.fetched_at,
    sha256: Buffer.from(response.body_sha256).toString('hex'),
  }
  if (claim.candidate.handler.mirror === undefined) {
    const orderVersion = response.order_version === null ? null : BigInt(response.order_version)
    return { ...claim.inputs, gather: { ...identity, evidence: value, orderVersion } }
  }
  const object = { kind: fetch.kind, value: fetch.objectId }
  return {
    ...claim.inputs,
    mirror: { ...identity, object, current: value ?? null, applied: fetch.applied },
  }
}

/**
 * One locked target. The columns of its response are null unless one of these events has asked for it, and it
 * has arrived.
 */
interface LockedTargetRow extends TargetRow, Omit<ResponseRow, 'number'> {
  /** The numbers of the last request, of the newest response, and of the newest one that a decision has used. */
  sent: string
  answered: string
  applied: string
  /** By event key: the number of the request that the event has asked for, and how often it has asked again. */
  asked: Record<string, [wanted: string, tries: number]> | null
  number: string | null
  /** True if the body was left out, because the earlier responses have reached the batch's limit of bytes. */
  is_withheld: boolean | null
}

/** The state of one event's fetch. A target without a row has never been fetched. */
function requestNumbers(
  row: LockedTargetRow | undefined,
  eventKey: bigint,
): Omit<FetchState, keyof FetchTarget> {
  const asked = row?.asked?.[eventKey.toString()]
  return {
    known: row !== undefined,
    sent: BigInt(row?.sent ?? 0),
    answered: BigInt(row?.answered ?? 0),
    applied: BigInt(row?.applied ?? 0),
    asked: asked === undefined ? null : { wanted: BigInt(asked[0]), tries: asked[1] },
  }
}

/**
 * Locks the targets in sorted order, and returns a `LockedTargetRow` for each one that exists.
 *
 * - $1 to $4: the targets' order ids, source ids, kinds and object ids, as parallel arrays
 * - $5: for each target, the keys of its events, as the text of an array such as `{7,9}`
 * - $6: how many milliseconds a response stays fresh
 *
 * A response may commit while this statement waits for a lock, and a plain join would not see it. So it is read by
 * the function `newest_answers`, which is volatile and therefore takes a new snapshot. A plain read is enough for
 * `inbox_gathers`, because only the batch that holds an event changes what the event has asked for.
 */
function lockTargetsSql(schema: string): string {
  // The limit of bytes for one batch applies in the order in which the targets were given (`place`).
  const bytesOfEarlierBodies =
    'sum(octet_length(response.body)) over up_to_here - octet_length(response.body)'
  const isWithheld = `${bytesOfEarlierBodies} >= ${readResponseBytes}`
  return `with locked as materialized (
      select target.order_id, target.source_id, target.kind, target.object_id,
        target.sent, target.answered, target.applied, target.evidence_id as newest_id,
        given.event_keys, given.place
      from unnest($1::text[], $2::integer[], $3::text[], $4::text[], $5::text[])
        with ordinality as given(order_id, source_id, kind, object_id, event_keys, place)
      join ${schema}looked_at target on ${sameTarget('target', 'given')}
      order by target.order_id, target.source_id, target.kind, target.object_id
      for update of target
    )
    select target.*, requests.asked,
      response.evidence_id, response.number, response.order_version,
      response.is_found, response.is_fresh, response.fetched_at, response.body_sha256,
      ${isWithheld} as is_withheld,
      case when (${isWithheld}) is not true then response.body end as body
    from locked target
    -- The request number that each event of this target has asked for.
    cross join lateral (
      select jsonb_object_agg(event_key, jsonb_build_array(wanted::text, tries)) as asked
      from ${schema}inbox_gathers
      where event_key = any (target.event_keys::bigint[])
    ) requests
    -- The newest response, if any of them has asked.
    left join lateral (
      select *
      from ${schema}newest_answers(array[target.newest_id], $6::bigint)
      where requests.asked is not null
      offset 0
    ) response on true
    window up_to_here as (order by target.place)`
}

/** Returns the rows by `targetKey`. */
async function lockTargets(
  db: Database,
  tx: Executor,
  targets: ReadonlyMap<Claim, FetchTarget>,
  evidenceMs: number,
): Promise<Map<string, LockedTargetRow>> {
  // Several events can have the same target.
  const grouped = new Map<string, FetchTarget & { readonly eventKeys: bigint[] }>()
  for (const [{ event }, target] of targets) {
    const key = targetKey(target)
    const group = grouped.get(key) ?? { ...target, eventKeys: [] }
    group.eventKeys.push(event.key)
    grouped.set(key, group)
  }
  const distinct = [...grouped.values()]
  if (distinct.length === 0) return new Map()

  const rows = await tx.query<LockedTargetRow>({
    text: lockTargetsSql(db.schema),
    repeated: true,
    values: [
      ...targetColumns(distinct),
      distinct.map((each) => `{${each.eventKeys.join()}}`),
      evidenceMs,
    ],
  })
  return new Map(rows.map((row) => [targetKey(targetOfRow(row)), row]))
}

/** A target's newest response, from the table `evidence`. */
interface ResponseRow {
  evidence_id: string
  /** The number of its request. */
  number: string
  /** The order's version when the request was made. Null if there was no order. */
  order_version: string | null
  /** False if the provider has no such object. */
  is_found: boolean
  is_fresh: boolean
  fetched_at: Date
  body_sha256: Uint8Array
  /** Null once its retention is over. */
  body: Uint8Array | null
}
