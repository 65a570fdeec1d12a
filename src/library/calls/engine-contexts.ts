/** Builds what batches and sweeps work with from one configuration. */
import type { ReleaseContext } from '../../engine/worker/fetch/stranded-events.ts'
import { sourceLookup, versionedSources } from '../../providers/shared/source/configured-source.ts'
import type { Signals } from '../../base/core/signals.ts'
import type { Tracing } from '../../base/core/tracing.ts'
import { Ledger } from '../../engine/ledger/ledger.ts'
import { areNewest } from '../../engine/ledger/register.ts'
import { versionOf } from '../start/registration.ts'
import { operationAdder } from '../../engine/outbox/record/add.ts'
import { createOutboxPort } from '../../engine/outbox/record/outbox-port.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import type { Installation } from '../../base/postgres/schema/migrate.ts'
import { userFunctionsOf } from '../../base/runtime/user-functions.ts'
import { ApiVersions } from '../../engine/worker/write/api-versions.ts'
import { contentOf, type EventReading } from '../../engine/worker/shared/stored-events.ts'
import type { GatherContext } from '../../engine/worker/fetch/context.ts'
import type { SweepContext } from '../../engine/worker/upkeep/sweep.ts'
import type { WorkContext } from '../../engine/worker/batch.ts'
import type { AppConfig } from './app-config.ts'

/** The contexts of a worker. */
export interface WorkContexts {
  readonly work: WorkContext & ReleaseContext
  readonly sweep: SweepContext
}

interface ContextParts {
  readonly db: Database
  readonly installed: Installation
  readonly config: AppConfig
  readonly signals: Signals
  readonly tracing: Tracing | null
  readonly coveredWaits: SweepContext['coveredWaits']
  readonly restore: WorkContext['restore']
}

/** Creates them without a query. */
export function workContexts(parts: ContextParts): WorkContexts {
  const { db, installed, config, signals, tracing, coveredWaits } = parts
  const tellsEvents = config.entitlementChanges.to !== null
  const ledger = new Ledger(db, installed, config.findings, tellsEvents)
  const reading = readingOf(config)
  const worker = `worker:${process.pid}`
  const { limits, registry, environment, destinations } = config
  const version = versionOf(config)
  const work = {
    outbox: createOutboxPort(installed.id, destinations),
    destinations,
    addOperation: operationAdder(db.schema, installed.id, destinations, tracing),
    db,
    ledger,
    reading,
    versions: new ApiVersions(versionedSources(config.sources, registry)),
    registry,
    environment,
    mayIgnore: (tx: Executor) => areNewest(db.schema, tx, config.workflows, version),
    installationId: installed.id,
    limits,
    signals,
    inlineTable: config.inlineTable,
    client: config.client,
    functions: userFunctionsOf(parts),
    worker,
    tracing,
    restore: parts.restore,
  }
  const onDeadBatches = (leases: number): void => {
    signals.emit('worker.leases.expired', { role: 'work', leases })
  }
  return {
    work,
    sweep: { db, ledger, sources: reading.sources, limits, worker, coveredWaits, onDeadBatches },
  }
}

/** The context of a gatherer. */
export function gatherContextOf(
  db: Database,
  installed: Installation,
  config: AppConfig,
  signals: Signals,
): GatherContext {
  return {
    db,
    installationId: installed.id,
    workflows: config.registry.workflows,
    reading: readingOf(config),
    apiOf: (name) => config.sources.get(name)?.source.calls,
    settings: config.gather,
    policy: config.findings,
    signals,
    answerBytes: Math.max(config.limits.fetchedBytes, config.limits.bodyBytes),
    lockTimeoutMs: config.limits.lockTimeoutMs,
    random: Math.random,
  }
}

/** How stored events are matched to their sources and parsed. */
export function readingOf({ sources, limits }: AppConfig): EventReading {
  return {
    sources: sourceLookup(sources),
    parse: (bytes, via, provider) => contentOf(bytes, limits, via, provider),
  }
}
