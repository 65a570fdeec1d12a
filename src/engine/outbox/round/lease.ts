/**
 * The fenced lease: an operation is handed to one dispatcher under a number that is used once, and the row
 * of its attempt is written in the same commit, before anything is sent. Whoever lost a lease can never
 * write its result.
 */
import { codeSql, storedCodeSql } from '../../../base/core/failure-codes.ts'
import type { Executor, Value } from '../../../base/postgres/executor.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import { runParts, type WritePart } from '../../../base/postgres/write-parts.ts'
import { scheduleCalls } from '../slow-retries.ts'
import type { Candidate, Outlived, Postponed, SortedCandidates } from './candidates.ts'
import { figuresUpdate, figuresValues, type FiguresAfter } from './destination-row.ts'
import type { DispatchContext, LeasedOperation } from '../dispatch/dispatch-context.ts'
import { findingParts, type OperationFinding } from '../findings.ts'

interface LeaseRow {
  readonly operation_id: string
  readonly attempt_id: string
  readonly lease: string
  readonly request: Uint8Array | null
}

/**
 * Leases what is to be called or looked up, and writes with it what `after` says of the destination. Nothing
 * of it is written where there is nothing to lease.
 */
export async function leaseOperations(
  ctx: DispatchContext,
  tx: Executor,
  sorted: SortedCandidates,
  after: (leased: number) => FiguresAfter,
): Promise<LeasedOperation[]> {
  const { calls, lookups, newWindows } = sorted
  const chosen = [...calls, ...lookups]
  if (chosen.length === 0) return []
  const leasedAt = performance.now()
  const figures = figuresValues(ctx.name, after(chosen.length))
  const leases = await writeLeases(ctx, tx, sorted, figures)
  const restarted = new Set(newWindows)
  const looked = new Set(lookups)
  return chosen.flatMap((candidate) => {
    const { operationId, standing, attempts, orderId, flagged, ageMs, recordedMs } = candidate
    const row = leases.get(operationId)
    if (row === undefined) return []
    const isLookup = looked.has(candidate)
    const keyAgeMs = restarted.has(candidate)
      ? 0
      : (standing.keyAgeMs ?? 0) + leasedAt - candidate.readAt
    return {
      operationId,
      kind: isLookup ? ('lookup' as const) : ('call' as const),
      attemptId: row.attempt_id,
      lease: row.lease,
      number: attempts + 1,
      request: row.request,
      standing: isLookup
        ? { ...standing, lookups: standing.lookups + 1 }
        : { ...standing, calls: standing.calls + 1, keyAgeMs },
      orderId,
      flagged,
      ageMs,
      recordedAt: new Date(recordedMs),
      leasedAt,
    }
  })
}

/** The bytes come by a function that gives them to the holder of a lease alone; it sees what was just written. */
async function writeLeases(
  { db: { schema: s }, destination, dispatcher }: DispatchContext,
  tx: Executor,
  { calls, lookups, newWindows }: SortedCandidates,
  figures: readonly Value[],
): Promise<ReadonlyMap<string, LeaseRow>> {
  const ids = (candidates: readonly Candidate[]): string[] =>
    candidates.map((each) => each.operationId)
  const rows = await tx.query<LeaseRow>({
    text: `with taken as (
        update ${s}outbox_operations o set state = 'sending', next_attempt_at = null, attempts = o.attempts + 1,
          calls = o.calls + case when o.operation_id = any ($2::uuid[]) then 0 else 1 end,
          lookups = o.lookups + case when o.operation_id = any ($2::uuid[]) then 1 else 0 end,
          first_attempt_at = case
            when o.operation_id = any ($2::uuid[]) then o.first_attempt_at
            when o.operation_id = any ($3::uuid[]) then clock_timestamp()
            else coalesce(o.first_attempt_at, clock_timestamp()) end,
          lease = nextval('${s}outbox_lease_seq'), leased_by = $5,
          leased_until = clock_timestamp() + $4::double precision * interval '1 millisecond'
        where o.operation_id = any ($1::uuid[])
        returning o.operation_id, o.attempts, o.key_generation, o.lease),
      made as (
        insert into ${s}outbox_attempts (operation_id, number, kind, key_generation, lease, dispatcher)
        select operation_id, attempts, case when operation_id = any ($2::uuid[]) then 'lookup' else 'call' end,
          key_generation, lease, $5 from taken
        returning operation_id, attempt_id, lease),
      counted as (${figuresUpdate(s, 5)})
      select operation_id, attempt_id::text as attempt_id, lease::text as lease, request
      from ${s}leased_requests(array(select attempt_id from made))`,
    repeated: true,
    values: [
      ids([...calls, ...lookups]),
      ids(lookups),
      ids(newWindows),
      destination.contract.leaseMs,
      dispatcher,
      ...figures,
    ],
  })
  return new Map(rows.map((row) => [row.operation_id, row]))
}

/** Writes what became of the candidates that are not called: canceled, put off, left to a person. */
export async function writeUncalled(
  ctx: DispatchContext,
  tx: Executor,
  { outlived, returned, postponed }: SortedCandidates,
): Promise<void> {
  await stopReturned(ctx, tx, returned)
  if (outlived.length === 0 && postponed.length === 0) return
  const asked = postponed.filter((each) => each.nextInMs === null)
  const found: OperationFinding[] = asked.map(({ candidate, reason }) => {
    const { operationId, orderId, attempts } = candidate
    const figures = { operation: operationId, destination: ctx.name, attempts, reason }
    return { kind: 'operation_uncertain', operationId, orderId, figures }
  })
  const settled = outlived.flatMap(({ candidate }) =>
    candidate.flagged ? [candidate.operationId] : [],
  )
  await runParts(tx, [
    ...postponedParts(ctx.db.schema, postponed),
    ...canceledParts(ctx, outlived),
    ...findingParts(ctx, found, settled),
  ])
}

/**
 * They become dead, and are looked at again in an hour, because a refund can fail and a dispute can be won. One that may
 * have happened stays uncertain, and waits for an operator.
 */
async function stopReturned(
  ctx: DispatchContext,
  tx: Executor,
  returned: readonly Candidate[],
): Promise<void> {
  if (returned.length === 0) return
  const s = ctx.db.schema
  const found = returned.map(({ operationId, orderId, attempts, standing }): OperationFinding => {
    const figures = {
      operation: operationId,
      destination: ctx.name,
      attempts,
      cause_code: 'returned',
    }
    const kind = standing.uncertain ? 'operation_uncertain' : 'operation_dead'
    return { kind, operationId, orderId, figures }
  })
  const stopped = {
    name: 'stopped',
    sql: `stopped as (update ${s}outbox_operations set state = case state when 'uncertain' then state else 'dead' end, next_attempt_at = null, flagged = true,
        last_error = :2::text, error_code = ${storedCodeSql("'returned'", ':2::text')}
      where operation_id = any (:1::uuid[]) returning 1)`,
    values: [found.map(({ operationId }) => operationId), 'its payment was refunded or disputed'],
  }
  await runParts(tx, [stopped, ...findingParts(ctx, found, [])])
  await scheduleCalls(
    s,
    tx,
    found.flatMap(({ kind, operationId }) =>
      kind === 'operation_dead' ? { operationId, inMs: 3_600_000 } : [],
    ),
  )
}

function postponedParts(s: string, postponed: readonly Postponed[]): WritePart[] {
  if (postponed.length === 0) return []
  const byId = Object.fromEntries(
    postponed.map(({ candidate, nextInMs, reason }) => [
      candidate.operationId,
      { next_ms: nextInMs, reason: reason === null ? null : storable(reason) },
    ]),
  )
  return [
    {
      name: 'postponed',
      sql: `postponed_steps as materialized (select :1::text::jsonb as all_steps),
      postponed as (
        update ${s}outbox_operations o set (next_attempt_at, last_error, error_code, flagged) = (
          select clock_timestamp() + n.next_ms * interval '1 millisecond', e.error,
            ${storedCodeSql(codeSql('o.last_error', 'o.error_code'), 'e.error')},
            o.flagged or n.next_ms is null
          from jsonb_to_record((select all_steps from postponed_steps) -> o.operation_id::text) as n(next_ms double precision, reason text),
            lateral (select nullif(left(concat_ws(': ', n.reason, o.last_error), 500), '') as error) e)
        where o.operation_id = any (:2::uuid[]) returning 1)`,
      values: [JSON.stringify(byId), Object.keys(byId)],
    },
  ]
}

function canceledParts(
  { db, dispatcher }: DispatchContext,
  outlived: readonly Outlived[],
): WritePart[] {
  if (outlived.length === 0) return []
  const s = db.schema
  const ids = outlived.map(({ candidate }) => candidate.operationId)
  return [
    {
      name: 'canceled',
      sql: `canceled as (
        update ${s}outbox_operations o set state = 'canceled', next_attempt_at = null, finished_at = now(), flagged = false
        where o.operation_id = any (:1::uuid[]) returning 1)`,
      values: [ids],
    },
    {
      name: 'canceled_decisions',
      sql: `canceled_decisions as (
        insert into ${s}ledger_decisions (order_id, workflow, kind, final, from_state, to_state, reason, evidence, actor)
        select order_id, workflow, 'canceled', false, state, state,
          'operation canceled: it makes sense only while the order is ' || meant || ', and it is ' || state,
          jsonb_build_object('operation', operation_id), :6
        from unnest(:1::text[], :2::text[], :3::text[], :4::text[], :5::text[]) as n(operation_id, order_id, workflow, state, meant)
        order by operation_id returning 1)`,
      values: [
        ids,
        outlived.map(({ candidate }) => candidate.orderId),
        outlived.map(({ workflow }) => workflow),
        outlived.map(({ orderState }) => orderState),
        outlived.map(({ candidate }) => (candidate.whileStates ?? []).join(' or ')),
        dispatcher,
      ],
    },
    {
      name: 'canceled_wakes',
      sql: `canceled_wakes as (insert into ${s}outbox_wakes (order_id) select unnest(:1::text[]) returning 1)`,
      values: [outlived.map(({ candidate }) => candidate.orderId)],
    },
  ]
}
