/**
 * Stores the results of requests. A response becomes the newest only if none with a higher number exists. A late
 * one is kept as evidence and changes nothing.
 */
import { storedCodeSql, type FailureCode } from '../../../base/core/failure-codes.ts'
import { createHash } from 'node:crypto'
import { backoffMs } from '../../../base/core/backoff.ts'
import { reach } from '../../../base/core/failpoints.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { keyedSettings } from '../../../base/postgres/keyed-plans.ts'
import { withLiterals } from '../../../base/postgres/literal.ts'
import { sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import { checkedWrite, runParts, type WritePart } from '../../../base/postgres/write-parts.ts'
import { gatheredEvent, type GatherSettings } from '../../workflow/provider-reads/gathering.ts'
import { sameTarget, targetColumns, targetKey } from '../shared/fetch-targets.ts'
import { targetOfRow, type TargetRow } from '../shared/fetch-targets.ts'
import { budgetNames, returnTokens, updateBreakers, type BreakerChange } from './breakers.ts'
import type { FinishedFetch, GatherContext, LeasedFetch } from './context.ts'
import { closeOverdue, openOverdue } from './findings.ts'
import { gatherSetup } from './lease.ts'

/** A failed request, and when it is retried. */
export interface FailedFetch {
  readonly fetch: LeasedFetch
  readonly kind: 'later' | 'refused' | 'unknown'
  readonly text: string
  readonly errorCode: FailureCode
  readonly nextInMs: number
  /** A person must act, so its finding opens at once. */
  readonly needsAction: boolean
}

/** What one transaction has stored. */
export interface SettleReport {
  /** Events that are ready to be decided. */
  readonly readied: number
  readonly answered: number
  readonly failed: readonly FailedFetch[]
  readonly breakers: readonly BreakerChange[]
}

/** A request that counts as no attempt, and is due again at once. */
type ReleasedFetch = Omit<FailedFetch, 'kind' | 'text' | 'errorCode'> & { readonly text: null }

type Answered = FinishedFetch & { readonly outcome: { readonly kind: 'answered' } }

/**
 * Writes finished requests, at most one of each object, in one transaction. With `isHurried`, responses to the events'
 * own fetches take one round trip, and each is assumed to have made its event ready.
 */
export async function settleFetches(
  ctx: GatherContext,
  finished: readonly FinishedFetch[],
  isHurried = false,
): Promise<SettleReport> {
  const areOwnResponses = finished.every(
    ({ fetch, outcome }) => fetch.kind === gatheredEvent && outcome.kind === 'answered',
  )
  const report = await (isHurried && areOwnResponses ? settleAtOnce : settleInSteps)(ctx, finished)
  const shared = finished.filter(({ outcome }) => outcome.kind === 'answered' && outcome.isShared)
  // If this fails, the next fetches only start a little later.
  if (shared.length > 0) await returnTokens(ctx.db, budgetNames(shared)).catch(() => {})
  return report
}

const failpoints = { beforeCommit: async () => reach('G4'), afterCommit: async () => reach('G5') }

function settleInSteps(
  ctx: GatherContext,
  finished: readonly FinishedFetch[],
): Promise<SettleReport> {
  let isLocked = false
  return ctx.db.transaction((tx) => settleIn(ctx, tx, finished, { isLocked, isHurried: false }), {
    ...failpoints,
    setup: `${gatherSetup(ctx.lockTimeoutMs)}; ${lockIfHealthy(ctx.db.schema, finished)}`,
    onSetup: (rows) => void (isLocked = rows.length > 0),
  })
}

/** Sends the locks, the write and the commit together. If a budget has failures to reset, nothing is written that way. */
async function settleAtOnce(
  ctx: GatherContext,
  finished: readonly FinishedFetch[],
): Promise<SettleReport> {
  const s = ctx.db.schema
  const text = `select from ${s}require_same_row((select count(*) > 0 from (${lockIfHealthy(s, finished)}) h))`
  const settings = { lock_timeout: Math.trunc(ctx.lockTimeoutMs), ...keyedSettings }
  try {
    return await ctx.db.transaction(
      (tx) => settleIn(ctx, tx, finished, { isLocked: true, isHurried: true }),
      { ...failpoints, opening: [{ settings, statement: { text, later: (error) => error } }] },
    )
  } catch (error) {
    if (sqlstateOf(error) !== '40001') throw error
    return settleInSteps(ctx, finished)
  }
}

/**
 * Successes change no budget that has no failures, so they need not lock one. In that case this locks
 * the objects instead, and returns a row for each.
 */
function lockIfHealthy(s: string, finished: readonly FinishedFetch[]): string {
  if (finished.some(({ outcome }) => outcome.kind !== 'answered')) return ''
  return withLiterals(
    `select from (${lockTargets(s)}) l
      where not exists (select from ${s}fetch_budgets where budget = any ($5::text[]) and failures > 0)`,
    [...targetColumns(finished.map(({ fetch }) => fetch)), budgetNames(finished)],
  )
}

/** The responses that one transaction writes may exceed this many bytes by one response. Encoding copies them. */
export const bytesAtOnce: number = 4 * 2 ** 20

export const bytesOf = ({ outcome }: FinishedFetch): number =>
  outcome.kind === 'answered' ? outcome.body.length : 0

/** Takes at most `most` results for one transaction, each for another target. */
export function oneOfEach(
  finished: readonly FinishedFetch[],
  most: number,
): readonly [now: FinishedFetch[], later: FinishedFetch[]] {
  const seen = new Set<string>()
  const now: FinishedFetch[] = []
  const rest: FinishedFetch[] = []
  let bytes = 0
  for (const each of finished) {
    const key = targetKey(each.fetch)
    if (now.length < most && bytes < bytesAtOnce && !seen.has(key)) now.push(each)
    else rest.push(each)
    bytes += bytesOf(each)
    seen.add(key)
  }
  return [now, rest]
}

async function settleIn(
  ctx: GatherContext,
  tx: Executor,
  finished: readonly FinishedFetch[],
  { isLocked, isHurried }: Record<'isLocked' | 'isHurried', boolean>,
): Promise<SettleReport> {
  const s = ctx.db.schema
  const breakers = isLocked ? [] : await updateBreakers(ctx, tx, finished)
  // Targets are locked before their fetches, in the same order as by a worker.
  const fetches = finished.map((each) => each.fetch)
  const locked = isLocked
    ? []
    : await tx.query<TargetRow & { readonly sent: string }>({
        text: lockTargets(s),
        repeated: true,
        values: targetColumns(fetches),
      })
  const sent = new Map(locked.map((row) => [targetKey(targetOfRow(row)), BigInt(row.sent)]))
  const answered = finished.filter((each): each is Answered => each.outcome.kind === 'answered')
  const failed = finished.flatMap((each) => failedFetch(each, ctx))
  const released = finished.flatMap(({ fetch, outcome }) =>
    outcome.kind === 'released' ? [{ fetch, text: null, nextInMs: 0, needsAction: false }] : [],
  )
  // A refusal is outdated if a newer request has been sent.
  const refused = failed.filter(
    ({ needsAction, fetch }) => needsAction && sent.get(targetKey(fetch)) === fetch.number,
  )
  const overdue = refused.map(({ fetch, text, errorCode }) => ({
    target: fetch,
    account: fetch.source.account,
    attempts: fetch.attempts + 1,
    waitingSince: fetch.askedAt,
    error: text,
    errorCode,
  }))
  const reported = answered.flatMap(({ fetch }) =>
    mayBeReported(fetch, ctx.settings) ? fetch : [],
  )
  const parts = [
    ...(answered.length === 0 ? [] : [answeredPart(s, answered)]),
    ...(failed.length + released.length === 0 ? [] : [failedPart(s, [...failed, ...released])]),
    ...openOverdue(ctx, overdue),
    ...closeOverdue(ctx, reported, 'the fetch succeeded'),
  ]
  if (isHurried) {
    await tx.query({
      ...checkedWrite(s, parts),
      repeated: finished.length <= 4,
      later: (error) => error,
    })
    return { readied: answered.length, answered: answered.length, failed, breakers }
  }
  const counts = await runParts(tx, parts, finished.length <= 4)
  return { readied: counts.get('readied') ?? 0, answered: answered.length, failed, breakers }
}

/** Whether it may have a finding, also one that opened while its result could not be written. */
function mayBeReported(
  { attempts, ageMs, leasedAt }: LeasedFetch,
  settings: GatherSettings,
): boolean {
  const heldMs = performance.now() - leasedAt
  return attempts > 0 || ageMs + heldMs + settings.leaseMs >= settings.overdueMs
}

function lockTargets(s: string): string {
  return `select l.order_id, l.source_id, l.kind, l.object_id, l.sent from unnest($1::text[], $2::integer[], $3::text[], $4::text[]) as k(order_id, source_id, kind, object_id)
    join ${s}looked_at l on ${sameTarget('l', 'k')}
    order by l.order_id, l.source_id, l.kind, l.object_id for update of l`
}

/**
 * Stores responses under their targets' locks. A fetch ends unless an event has required it after the request
 * was sent. It is then due again at once, unless a newer request is running.
 *
 * A newer response that no event will read is dropped, because reconciliation treats the newest as applied.
 */
function answeredPart(s: string, answered: readonly Answered[]): WritePart {
  const fetches = answered.map((each) => each.fetch)
  const bodies = answered.map(({ outcome }) => Buffer.from(outcome.body))
  return {
    name: 'readied',
    sql: `answers as materialized (
        select * from unnest(:1::text[], :2::integer[], :3::text[], :4::text[], :5::bigint[], :6::text[], :7::bigint[], :8::bigint[],
          :9::boolean[], :10::timestamptz[], :11::text[], :12::integer[], :13::text[])
          as n(order_id, source_id, kind, object_id, number, workflow, event_key, order_version, is_found, requested_at, sha256, bytes, body)),
      stored as (
        insert into ${s}evidence (order_id, source_id, kind, object_id, number, workflow, event_key, order_version, is_found, is_late,
          requested_at, body_sha256, body_bytes, body)
        select n.order_id, n.source_id, n.kind, n.object_id, n.number, n.workflow, n.event_key, n.order_version, n.is_found,
          coalesce(l.answered >= n.number, true), n.requested_at, decode(n.sha256, 'hex'), n.bytes, decode(n.body, 'base64')
        from answers n left join ${s}looked_at l on ${sameTarget('l', 'n')}
        where (l.answered < n.number and l.applied = l.answered) is not true
          or exists (select from ${s}fetches f where ${sameTarget('f', 'n')} offset 0)
        order by n.order_id, n.source_id, n.kind, n.object_id, n.number
        on conflict on constraint evidence_number_key do nothing
        returning evidence_id, order_id, source_id, kind, object_id, number, fetched_at),
      fenced as (
        update ${s}looked_at l set answered = s.number, evidence_id = s.evidence_id, answered_at = s.fetched_at
        from stored s where ${sameTarget('l', 's')} and l.answered < s.number
        returning 1),
      fetched as (
        delete from ${s}fetches f using answers n where ${sameTarget('f', 'n')} and f.wanted <= n.number returning 1),
      again as (
        update ${s}fetches f set asked_at = statement_timestamp(), attempts = 0, last_error = null, told = false,
          leased_until = case when l.sent = n.number then null else f.leased_until end,
          due_at = case when l.sent = n.number then statement_timestamp() else f.due_at end
        from answers n join ${s}looked_at l on ${sameTarget('l', 'n')}
        where ${sameTarget('f', 'n')} and f.wanted > n.number
        returning 1),
      answered_waits as (
        update ${s}inbox_gathers g set waiting = false from answers n
        where ${sameTarget('g', 'n')} and g.waiting and g.wanted <= n.number
        returning g.event_key, g.received_on, g.attempts, g.deadline_at, g.waits_for, g.overdue,
          (select f.priority from ${s}fetches f where ${sameTarget('f', 'n')}) as priority),
      readied as (
        insert into ${s}inbox_ready (event_key, received_on, attempts, deadline_at, waits_for, overdue, priority)
        select * from answered_waits order by event_key
        on conflict (event_key) do nothing returning 1)`,
    values: [
      ...targetColumns(fetches),
      fetches.map(({ number }) => number.toString()),
      fetches.map(({ workflow }) => workflow),
      fetches.map(({ eventKey }) => eventKey),
      fetches.map(({ orderVersion }) => orderVersion),
      answered.map(({ outcome }) => outcome.isFound),
      fetches.map(({ requestedAt }) => requestedAt),
      bodies.map((body) => createHash('sha256').update(body).digest('hex')),
      bodies.map((body) => body.length),
      bodies.map((body) => body.toString('base64')),
    ],
  }
}

/** Only the newest request sets the time of the retry, because another gatherer may have taken over an expired lease. */
function failedPart(s: string, rows: readonly (FailedFetch | ReleasedFetch)[]): WritePart {
  return {
    name: 'failed_fetches',
    sql: `failed_fetches as (
      update ${s}fetches f set leased_until = null, attempts = f.attempts + case when n.is_failure then 1 else 0 end,
        due_at = statement_timestamp() + n.next_ms * interval '1 millisecond', last_error = coalesce(n.error, f.last_error),
        error_code = coalesce(${storedCodeSql('n.code', 'n.error')}, f.error_code), told = f.told or n.tells
      from unnest(:1::text[], :2::integer[], :3::text[], :4::text[], :5::bigint[], :6::boolean[], :7::double precision[], :8::text[], :9::boolean[], :10::text[])
        as n(order_id, source_id, kind, object_id, number, is_failure, next_ms, error, tells, code)
      join ${s}looked_at l on ${sameTarget('l', 'n')}
      where ${sameTarget('f', 'n')} and l.sent = n.number
      returning 1)`,
    values: [
      ...targetColumns(rows.map(({ fetch }) => fetch)),
      rows.map(({ fetch }) => fetch.number.toString()),
      rows.map(({ text }) => text !== null),
      rows.map(({ nextInMs }) => nextInMs),
      rows.map(({ text }) => (text === null ? null : storable(text))),
      rows.map(({ needsAction }) => needsAction),
      rows.map((row) => (row.text === null ? null : row.errorCode)),
    ],
  }
}

function failedFetch(
  { fetch, outcome }: FinishedFetch,
  { settings, random }: GatherContext,
): FailedFetch[] {
  if (outcome.kind !== 'failed') return []
  const { failure, text, errorCode, isTooLarge = false } = outcome
  const pauses = { firstMs: settings.firstRetryMs, maxMs: settings.maxRetryMs }
  const pauseMs = backoffMs(fetch.attempts + 1, random(), pauses)
  const asked = failure.kind === 'later' ? (failure.retryAfterMs ?? 0) : 0
  // A missing object may never appear, nor a large one shrink, so its retries slow down: hourly after a day, daily in the end.
  const isMissing = failure.kind === 'refused' && failure.isObjectMissing === true
  const agedMs = isMissing || isTooLarge ? Math.min(Math.round(fetch.ageMs / 24), 86_400_000) : 0
  const nextInMs = Math.max(pauseMs, Math.min(asked, settings.maxRetryMs), agedMs)
  const needsAction = failure.kind === 'refused' || isTooLarge
  return [{ fetch, kind: failure.kind, text, errorCode, nextInMs, needsAction }]
}
