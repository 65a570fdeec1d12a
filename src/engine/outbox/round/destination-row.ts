/**
 * The row of a destination: locked while its operations are leased or settled, so that concurrency, rate
 * and breaker hold over all dispatchers, and so that they take turns for moments only.
 */
import { deadlines } from '../../../base/core/deadlines.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import type { Database, Executor, Value } from '../../../base/postgres/executor.ts'
import { keyedPlans } from '../../../base/postgres/keyed-plans.ts'
import type { DestinationFigures } from '../dispatch/budget.ts'
import type { Destinations } from '../record/outbox-port.ts'
import { marginMsOf, promiseOf, windowMsOf } from '../promise.ts'

/** Settings of a dispatching transaction, sent together with BEGIN. */
export function dispatchSetup(lockTimeoutMs: number): string {
  return [
    `set local idle_in_transaction_session_timeout = ${deadlines.idleDestinationLock}`,
    `set local lock_timeout = ${Math.ceil(lockTimeoutMs)}`,
    keyedPlans,
  ].join('; ')
}

/**
 * Locks a destination and reads its figures. What others wrote in their turn is in them, times too: whoever
 * waited for the lock finds the row changed, and then all of it is read anew.
 */
export async function lockFigures(
  schema: string,
  tx: Executor,
  name: string,
): Promise<DestinationFigures> {
  const [row] = await tx.query<DestinationFigures>({
    text: `select under_way as "underWay", failures, tokens, paused_at is not null as paused,
        extract(epoch from closed_until - clock_timestamp())::double precision * 1000 as "closedForMs",
        extract(epoch from clock_timestamp() - refilled_at)::double precision * 1000 as "sinceRefillMs"
      from ${schema}outbox_destinations where destination = $1 for no key update`,
    repeated: true,
    values: [name],
  })
  if (row === undefined) {
    throw new HookledgerError(
      'HKL_CONFIG_UNKNOWN_NAME',
      `destination "${name}" is not registered in the database: start again`,
    )
  }
  // a pause has no end: check again soon
  return row.paused ? { ...row, closedForMs: 1000 } : row
}

/** What a transaction leaves in the row. */
export type FiguresAfter = Omit<DestinationFigures, 'sinceRefillMs' | 'paused'>

/** The update of a locked destination's figures; its values follow `offset` others. */
export function figuresUpdate(schema: string, offset: number): string {
  const value = (n: number): string => `$${offset + n}`
  return `update ${schema}outbox_destinations set under_way = ${value(2)}, failures = ${value(3)},
      closed_until = clock_timestamp() + ${value(4)}::double precision * interval '1 millisecond',
      tokens = ${value(5)}, refilled_at = clock_timestamp()
    where destination = ${value(1)}`
}

/** The values of {@link figuresUpdate}. */
export function figuresValues(name: string, after: FiguresAfter): Value[] {
  return [name, after.underWay, after.failures, after.closedForMs, after.tokens]
}

/**
 * Registers what is configured; answers with warnings about operations whose destination is not. Their
 * destination may be configured elsewhere, so that they are no error here. Those of billing's actions
 * are registered on demand, and `doctor` checks them.
 */
export async function registerDestinations(
  db: Pick<Database, 'schema' | 'query'>,
  destinations: Destinations,
): Promise<readonly string[]> {
  const s = db.schema
  const rows = [...destinations].sort(([a], [b]) => (a < b ? -1 : 1))
  if (rows.length > 0) {
    await db.query({
      text: `insert into ${s}outbox_destinations as d (destination, promise, window_ms)
        select * from unnest($1::text[], $2::text[], $3::bigint[]) as n(destination, promise, window_ms) order by 1
        on conflict (destination) do update set promise = excluded.promise, window_ms = excluded.window_ms
          where d.promise <> excluded.promise or d.window_ms <> excluded.window_ms`,
      values: [
        rows.map(([name]) => name),
        rows.map(([, destination]) => promiseOf(destination)),
        rows.map(([, { contract }]) => windowMsOf(contract)),
      ],
    })
  }
  const unknown = await db.query<{ destination: string }>({
    text: `select d.destination from ${s}outbox_destinations d
      where d.destination <> all ($1::text[]) and d.destination !~ '^(billing|orders):' and exists (
        select 1 from ${s}outbox_operations o where o.destination = d.destination and o.next_attempt_at is not null)
      order by 1`,
    values: [rows.map(([name]) => name)],
  })
  const raised = rows
    .filter(([, { contract }]) => contract.idempotency === 'key')
    .filter(([, { contract }]) => marginMsOf(contract) > contract.marginMs)
    .map(
      ([name, { contract }]) =>
        `destination "${name}" has a margin below its lease, so a late retry could repeat an operation. Retries with one key therefore end after ${windowMsOf(contract)} ms: raise contract.marginMs above contract.leaseMs, or lower contract.callMs and contract.leaseMs`,
    )
  const waiting = unknown.map(
    ({ destination }) =>
      `operations wait for destination "${destination}", which this configuration does not have: add it to destinations, or start a process that has it`,
  )
  return [...raised, ...waiting]
}
