/** The type of `db` in handlers, effects and billing hooks. */
import type { FieldDef, PoolClient } from 'pg'

export type { Pool, PoolClient, QueryConfig } from 'pg'

/**
 * A node-postgres client inside the event's transaction. BEGIN, COMMIT and ROLLBACK act on a
 * savepoint. Cursors, streams and COPY are not supported.
 *
 * It runs one statement per query, and stops working when your function returns.
 *
 * @example await drizzle({ client: db }).insert(licenses).values({ orderId: order.id })
 */
export type TransactionClient = {
  query<R = Record<string, unknown>>(
    text: string,
    values?: readonly unknown[],
  ): Promise<{ rows: R[]; rowCount: number; command: string; fields: FieldDef[] }>
} & PoolClient

/**
 * Registers a function to run in this process after the event's commit, at most once. It does not run
 * after a rollback, and a crash can lose it, so use the outbox for whatever must happen.
 *
 * It also runs in repairs, but not after a preview, a commit whose outcome is unknown, or a
 * rollback of the nested transaction that registered it. One event's callbacks run in order, and
 * delay no other event. Their errors are logged. `runOnce`, `confirm` and `stop` wait for them
 * within their budgets.
 *
 * `db` no longer works in the callback, so use your own pool there.
 */
export type OnCommit = (callback: () => unknown) => void

/** `unknown` means that COMMIT was sent, and no confirmation came. */
export type TransactionOutcome = 'committed' | 'rolled_back' | 'unknown'

/** Called once, when a transaction has ended. */
export type EndListener = (outcome: TransactionOutcome) => unknown
