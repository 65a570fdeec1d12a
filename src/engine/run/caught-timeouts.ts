/**
 * PL/pgSQL's `exception when others` catches the engine's lock timeout, and nothing shows that it has. But it
 * cannot have if the statement took less time than that. Any other run is undone, and repeated without the limit,
 * as on a connection of the app's own. The statement timeout still applies, and `others` does not catch it.
 */
import { HookledgerError } from '../../core/errors.ts'
import { markAsBusy } from '../../postgres/busy-lock.ts'
import type { Executor, Result, Statement } from '../../postgres/executor.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'

const savepoint = 'savepoint hookledger_caught'
const undo = `rollback to ${savepoint}`

/** Whether another connection waits for one of this transaction's locks. */
export const isAwaited = `exists (select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid)))`

const limit = (name: string): string =>
  `(select setting::float8 from pg_settings where name = '${name}')`
/** The other party of a caught deadlock is still waiting. */
const mayHaveCaughtMore = `$1::float8 >= ${limit('deadlock_timeout')} and ${isAwaited}
  or $1::float8 >= nullif(${limit('statement_timeout')}, 0)`

/** Runs a statement whose code can catch a lock timeout. One that is quick costs no further round trip. */
export async function runUncaught<R extends object>(
  execute: Executor['execute'],
  statement: Statement,
  lockTimeoutMs: number,
): Promise<Result<R>> {
  const giveWayIf = async (
    condition: string,
    values: number[],
    before: string[],
  ): Promise<void> => {
    const { rowCount } = await execute({ text: `select where ${condition}`, values, before })
    if (rowCount > 0)
      throw gaveWay('an exception handler in the database may have caught a timeout or a deadlock')
  }
  let run = await timed<R>(execute, statement, [...(statement.before ?? []), savepoint])
  if (run.ms >= lockTimeoutMs && !isEnginesOwn(run.error)) {
    // Waiting for longer could then end in a deadlock, whose victim would be the other connection.
    await giveWayIf(isAwaited, [], [undo])
    run = await timed<R>(execute, statement, ['set local lock_timeout = 0'])
    if (!isEnginesOwn(run.error)) {
      await giveWayIf(mayHaveCaughtMore, [run.ms], run.result ? [] : [undo])
      // The app's error must leave the transaction aborted, as it was before the check.
      if (run.result === undefined) await execute({ text: 'select 1 / 0' }).catch(() => {})
      else await execute({ text: `set local lock_timeout = ${Math.trunc(lockTimeoutMs)}`, later })
    }
  }
  if (run.result === undefined) throw run.error
  await execute({ text: `release ${savepoint}`, later })
  return run.result
}

const later = (error: unknown): unknown => error

/** These have reached the caller uncaught, or no statement can follow them. */
function isEnginesOwn(error: unknown): boolean {
  if (error === undefined) return false
  return ['55P03', '40P01', '57014', '25P02', undefined].includes(sqlstateOf(error))
}

/** The time is the server's if the statement succeeds, so that a slow network or a busy process repeats nothing. */
async function timed<R extends object>(
  execute: Executor['execute'],
  statement: Statement,
  before: NonNullable<Statement['before']>,
): Promise<{ ms: number; result?: Result<R>; error?: unknown }> {
  const { between = { text: 'select' } } = statement
  const text = `select b.*, (extract(epoch from clock_timestamp()) * 1000)::text as at_ms from (${between.text}) b`
  const startedAt = performance.now()
  try {
    const result = await execute<R>({
      ...statement,
      before,
      between: { ...between, text, repeated: true },
    })
    const [from = 0, to = Infinity] = (result.around ?? []).map(([row]) => Number(row?.['at_ms']))
    return { ms: to - from, result }
  } catch (error) {
    return { ms: performance.now() - startedAt, error }
  }
}

/** An error that postpones its event without an attempt. */
export function gaveWay(reason: string): Error {
  const message = `${reason}, so the event runs again later`
  const error = new HookledgerError('HKL_FUNCTION_BLOCKED', message)
  markAsBusy(error)
  return error
}
