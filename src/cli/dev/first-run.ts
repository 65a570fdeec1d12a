/** What `dev` does so that its first run ends in no warning and no unexplained error. */
import { HookledgerError } from '../../base/core/errors.ts'
import { sourceAt } from '../../testing/simulators/stripe/simulate-stripe.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import type { Closing } from '../closing.ts'
import { tellFailure } from '../failure.ts'
import type { Output } from '../format/output.ts'
import type { Project } from '../project.ts'

/**
 * Starts one reconciliation run against the simulated Stripe. Other sources are left out, because they
 * would bring a real account's events into the development database.
 *
 * @param isReload - It then only makes up for a run that did not complete, because a reload interrupts one.
 */
export function reconcileOnce(
  { parts, loaded }: Project,
  providerUrl: string,
  closing: Closing,
  out: Output,
  isReload: boolean,
): void {
  const source = sourceAt(loaded.hookledger, providerUrl)
  if (source === undefined || parts.config.reconcile === null) return
  const stopping = new AbortController()
  const { signal } = stopping
  const run = async (): Promise<void> => {
    if (isReload && (await isLastRunComplete(parts.database(), source))) return
    const reconciler = await parts.reconciler()
    await reconciler.run({ how: 'manual', actor: 'dev', sources: [source], signal })
  }
  const running = run().catch((error: unknown) => {
    if (!signal.aborted) out.warn(`reconciliation failed: ${tellFailure(error).line}`)
  })
  closing.add('reconciliation', async () => {
    stopping.abort()
    await running
  })
}

async function isLastRunComplete(db: Database, source: string): Promise<boolean> {
  const [last] = await db.query<{ state: string }>({
    text: `select state from ${db.schema}reconciliation_runs where source = $1 order by started_at desc limit 1`,
    values: [source],
  })
  return last?.state === 'complete'
}

/** Rethrows an error of startup, and adds the fix if one of the app's tables is missing. */
export function explainMissingTable(error: unknown): never {
  if (!(error instanceof HookledgerError) || sqlstateOf(error.cause) !== '42P01') throw error
  throw new HookledgerError(
    error.code,
    `${error.message}; export a setup(db) function from the configuration that creates the table, as "hookledger init --orders" does, or set DATABASE_URL in the shell to a database that has it`,
    { cause: error.cause },
  )
}
