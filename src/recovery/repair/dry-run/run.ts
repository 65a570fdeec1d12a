/** Sets up a dry run. It registers nothing, because a process that only reads must not become the newest version. */
import { dryRun, type DryRunControl, type DryRunReport } from './dry-run.ts'
import { Ledger } from '../../../engine/ledger/ledger.ts'
import { createOutboxPort } from '../../../engine/outbox/record/outbox-port.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { installation } from '../../../base/postgres/schema/migrate.ts'
import { contentOf } from '../../../engine/worker/shared/stored-events.ts'
import { sourceLookup } from '../../../providers/shared/source/configured-source.ts'
import type { ReconcileConfig } from '../../reconciliation/settings.ts'

interface DryRunConfig extends ReconcileConfig {
  /** Decisions read the app's rows, so their columns must be known first. */
  readonly orders: { readonly rows: { shape(db: Database): Promise<unknown> } } | null
}

/** Re-evaluates history under this configuration, and reports the differences. */
export async function runConfiguredDryRun(
  db: Database,
  config: DryRunConfig,
  since: Date,
  control: DryRunControl,
): Promise<DryRunReport> {
  const installed = await installation(db)
  await config.orders?.rows.shape(db)
  const { environment, findings, limits, registry, sources, destinations } = config
  return dryRun(
    {
      db,
      ledger: new Ledger(db, installed, findings),
      reading: {
        sources: sourceLookup(sources),
        parse: (bytes, via, provider) => contentOf(bytes, limits, via, provider),
      },
      registry,
      environment,
      outbox: createOutboxPort(installed.id, destinations),
    },
    since,
    control,
  )
}
