/** The inbox's parts of the write: it deletes the ready rows, and moves each unfinished event to its next table. */
import { storedCodeSql } from '../../../base/core/failure-codes.ts'
import type { Limits } from '../../../base/core/limits.ts'
import { customerName } from '../../ledger/link-customer.ts'
import { columnsOf } from '../../../base/postgres/columns.ts'
import type { WritePart } from '../../../base/postgres/write-parts.ts'
import { diesAgain, lockMark, waitedCustomers } from '../shared/batch-data.ts'
import type { ClaimedRow, DecidedBatch, Retried, Selection, Settled } from '../shared/batch-data.ts'
import { failuresPart } from './failure-parts.ts'

/** What the inbox writes for one batch. */
export interface InboxWrites extends Pick<DecidedBatch, 'settled' | 'retried'> {
  readonly selection: Selection
  /** Every ready row that leaves the list. */
  readonly taken: readonly ClaimedRow[]
  readonly limits: Pick<Limits, 'deferralMs' | 'slowRetryMs'>
}

/** The parts, in no particular order: they all see the same snapshot. */
export function inboxParts(schema: string, writes: InboxWrites): WritePart[] {
  const of = (kind: string): Settled[] =>
    writes.settled.filter((each) => each.outcome.kind === kind)
  return [
    takenPart(schema, writes),
    deferredPart(schema, of('deferred'), writes.limits.deferralMs),
    waitsPart(schema, of('deferred')),
    ignoredPart(schema, of('ignored')),
    deadPart(schema, of('dead')),
    delayedPart(schema, writes.retried),
    failuresPart(schema, of('dead'), writes.retried, writes.limits.slowRetryMs),
  ].filter((part): part is WritePart => part !== null)
}

function takenPart(s: string, writes: InboxWrites): WritePart | null {
  if (writes.taken.length === 0) return null
  const table = writes.selection.kind === 'suspect' ? 'inbox_suspects' : 'inbox_ready'
  return {
    name: 'taken',
    sql: `taken as (delete from ${s}${table} where event_key = any (:1::bigint[]) returning 1)`,
    values: [writes.taken.map((row) => row.key.toString())],
    expected: writes.taken.length,
  }
}

function deferredPart(s: string, settled: readonly Settled[], defaultMs: number): WritePart | null {
  if (settled.length === 0) return null
  // An event that waited before keeps its deadline: waiting again must not prolong it. Both this moment
  // and that of an order's change are taken under the order's lock, so that `rescueWaits` can compare them.
  return {
    name: 'deferred',
    sql: `deferred as (
      insert into ${s}inbox_deferred (event_key, received_on, attempts, deferred_at, deadline_at, waits_for, at_deadline, overdue)
      select event_key, received_on, attempts, clock_timestamp(), coalesce(deadline_at, now() + for_ms * interval '1 millisecond'), waits_for, at_deadline, overdue
      from unnest(:1::bigint[], :2::date[], :3::smallint[], :4::timestamptz[], :5::bigint[], :6::text[], :7::text[], :8::boolean[])
        as n(event_key, received_on, attempts, deadline_at, for_ms, waits_for, at_deadline, overdue)
      returning 1)`,
    values: [
      settled.map((each) => each.row.key.toString()),
      settled.map((each) => each.row.receivedOn),
      settled.map((each) => each.row.attempts),
      settled.map((each) => each.row.deadlineAt?.toISOString() ?? null),
      settled.map((each) => each.outcome.wait?.forMs ?? defaultMs),
      settled.map((each) => each.outcome.wait?.description ?? ''),
      settled.map((each) => each.outcome.wait?.atDeadline ?? 'finding'),
      settled.map((each) => staysOverdue(each)),
    ],
    expected: settled.length,
  }
}

/** An overdue wait stays overdue. A dead event that is revived gets a new deadline. */
export function staysOverdue({ row }: Settled): boolean {
  return row.overdue && row.deadlineAt !== null
}

function waitsPart(s: string, settled: readonly Settled[]): WritePart | null {
  const rows = settled.flatMap((each) =>
    [...each.waits, ...waitedCustomers(each.outcome).map(customerName)].map((name) => ({
      ...name,
      key: each.row.key.toString(),
    })),
  )
  if (rows.length === 0) return null
  return {
    name: 'waits',
    sql: `waits as (
      insert into ${s}inbox_waits (kind, source_id, name, event_key)
      select distinct * from unnest(:1::text[], :2::integer[], :3::text[], :4::bigint[])
      on conflict (kind, source_id, name, event_key) do nothing returning 1)`,
    values: columnsOf(rows, 'kind', 'sourceId', 'value', 'key'),
  }
}

function ignoredPart(s: string, settled: readonly Settled[]): WritePart | null {
  if (settled.length === 0) return null
  return {
    name: 'ignored',
    sql: `ignored as (
      insert into ${s}inbox_ignored (event_key, received_on, reason, event_type)
      select * from unnest(:1::bigint[], :2::date[], :3::text[], :4::text[]) returning 1)`,
    values: [
      settled.map((each) => each.row.key.toString()),
      settled.map((each) => each.row.receivedOn),
      settled.map((each) => each.outcome.reason),
      settled.map((each) => each.outcome.event.eventType),
    ],
    expected: settled.length,
  }
}

function deadPart(s: string, settled: readonly Settled[]): WritePart | null {
  if (settled.length === 0) return null
  return {
    name: 'died',
    sql: `died as (
      insert into ${s}inbox_dead (event_key, received_on, reason, attempts, rearmed_by, order_id, workflow, hook, amount, currency, error_code, died_at)
      select event_key, received_on, reason, attempts, rearmed_by, order_id, workflow, hook, amount, currency, ${storedCodeSql('code', 'reason')},
        coalesce((select died_at from ${s}event_failures f where is_again and f.event_key = n.event_key), now())
      from unnest(:1::bigint[], :2::date[], :3::text[], :4::smallint[], :5::text[], :6::text[], :7::text[], :8::text[], :9::bigint[], :10::text[], :11::text[], :12::boolean[])
        as n(event_key, received_on, reason, attempts, rearmed_by, order_id, workflow, hook, amount, currency, code, is_again)
      returning 1)`,
    values: [
      settled.map((each) => each.row.key.toString()),
      settled.map((each) => each.row.receivedOn),
      settled.map((each) => each.outcome.reason),
      settled.map((each) => Math.min(each.row.attempts + 1, 32767)),
      settled.map(({ poison, outcome }) =>
        poison === true || !outcome.event.content.readable ? 'operator' : 'redelivery',
      ),
      ...failureColumns(settled),
      settled.map((each) => each.outcome.errorCode ?? 'unknown'),
      settled.map(diesAgain),
    ],
    expected: settled.length,
  }
}

function delayedPart(s: string, retried: readonly Retried[]): WritePart | null {
  if (retried.length === 0) return null
  return {
    name: 'delayed',
    sql: `delayed as (
      insert into ${s}inbox_delayed (event_key, received_on, attempts, due_at, last_error, deadline_at, waits_for, overdue, order_id, workflow, hook, amount, currency, error_code)
      select event_key, received_on, attempts, now() + delay_ms * interval '1 millisecond', last_error, deadline_at, waits_for, overdue, order_id, workflow, hook, amount, currency,
        ${storedCodeSql('code', 'last_error')}
      from unnest(:1::bigint[], :2::date[], :3::smallint[], :4::bigint[], :5::text[], :6::timestamptz[], :7::text[], :8::boolean[], :9::text[], :10::text[], :11::text[], :12::bigint[], :13::text[], :14::text[])
        as n(event_key, received_on, attempts, delay_ms, last_error, deadline_at, waits_for, overdue, order_id, workflow, hook, amount, currency, code)
      returning 1)`,
    values: [
      retried.map((each) => each.row.key.toString()),
      retried.map((each) => each.row.receivedOn),
      retried.map((each) => each.row.attempts + (each.isWait || each.isLocked ? 0 : 1)),
      retried.map((each) => Math.round(each.delayMs)),
      retried.map((each) => each.error),
      retried.map((each) => each.row.deadlineAt?.toISOString() ?? null),
      retried.map((each) => each.row.waitsFor ?? (each.isLocked ? lockMark : null)),
      retried.map((each) => each.row.overdue),
      ...failureColumns(retried),
      retried.map((each) => each.errorCode),
    ],
    expected: retried.length,
  }
}

function failureColumns(failures: readonly (Settled | Retried)[]): (string | null)[][] {
  return [
    failures.map(({ undone }) => undone?.orderId ?? null),
    failures.map(({ undone }) => undone?.workflow ?? null),
    failures.map(({ hook }) => hook ?? null),
    failures.map(({ undone }) => undone?.payment?.amount.toString() ?? null),
    failures.map(({ undone }) => undone?.payment?.currency ?? null),
  ]
}
