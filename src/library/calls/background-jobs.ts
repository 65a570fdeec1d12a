/**
 * The background jobs of the work role. A worker gives each a loop, and `runOnce` runs those that are
 * due. Events, fetches, dispatch and reconciliation have loops of their own, and declare their conditions there.
 */
import { manySuspectsCondition } from '../../engine/worker/upkeep/crashed-batches.ts'
import type { Signals } from '../../base/core/signals.ts'
import type { WorkContexts } from './engine-contexts.ts'
import { slowCallsJob } from '../../engine/outbox/slow-retries.ts'
import { slowRetryJobs } from '../../engine/worker/upkeep/slow-retries.ts'
import { stuckEventsJob } from '../../engine/worker/upkeep/stuck-events.ts'
import { entitlementNewsCondition } from '../../engine/ledger/entitlement-ends.ts'
import type { Registration } from '../start/registration.ts'
import { removedHandlersJob } from '../../engine/maintenance/removed-handlers.ts'
import { supportJob } from '../../engine/maintenance/support-work.ts'
import { runUpkeep } from '../../engine/maintenance/upkeep.ts'
import { shadowJob } from '../../recovery/repair/shadow/shadow-watch.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import type { AppConfig } from './app-config.ts'
import { tellEntitlementChanges } from '../../engine/worker/upkeep/entitlement-changes.ts'
import { releaseUnasked, rescueGathers } from '../../engine/worker/fetch/stranded-events.ts'
import { rescueWaits, sweepOnce } from '../../engine/worker/upkeep/sweep.ts'

/** What the jobs need of the composition root. */
export interface JobParts {
  readonly config: AppConfig
  readonly signals: Signals
  readonly registration: Registration
}

/** The jobs that this configuration needs. `added` are those of its features. */
export function backgroundJobs(
  parts: JobParts,
  { work, sweep }: WorkContexts,
  added: readonly Job[],
): Job[] {
  const { config, signals } = parts
  const { db, addOperation } = work
  const { to } = config.entitlementChanges
  const s = db.schema
  const jobs: (Job | false)[] = [
    {
      name: 'sweep',
      phase: 'sweep',
      condition: `exists (select from ${s}inbox_delayed where due_at <= now())
        or exists (select from ${s}inbox_redeliveries)
        or exists (select from ${s}inbox_batches where started_at < now() - interval '250 milliseconds')
        or ${manySuspectsCondition(s)}
        or exists (select from ${s}inbox_deferred where deadline_at <= now() and not overdue)`,
      turn: async () => (await sweepOnce(sweep)) > 0,
    },
    ...parts.registration.jobs(),
    removedHandlersJob(
      { db, installationId: work.installationId, policy: config.findings },
      config,
    ),
    {
      name: 'entitlements',
      condition: entitlementNewsCondition(s),
      turn: async () => (await tellEntitlementChanges({ db, to, signals, addOperation })) > 0,
    },
    supportJob(db, parts, parts.config.keepsBuyers),
    {
      name: 'upkeep',
      phase: 'periodic',
      condition: `not exists (select from ${s}retention where ran_at between now() - interval '30 minutes' and now())`,
      turn: () => upkeep(work),
    },
    ...slowRetryJobs(work),
    slowCallsJob(db, () => work.restore.require()),
    stuckEventsJob(db, work.installationId, config.findings),
    shadowJob(db, config, signals) ?? false,
    ...added,
  ]
  return jobs.filter((job) => job !== false)
}

/** Rescues events that nothing would wake, and runs retention. */
async function upkeep(work: WorkContexts['work']): Promise<boolean> {
  const { db, signals, limits } = work
  // Stored first, so that a run that outlasts an invocation is not started by every later one.
  await db.query({ text: `update ${db.schema}retention set ran_at = now()` })
  try {
    const events = (await rescueWaits(db)) + (await rescueGathers(db))
    if (events > 0) signals.emit('inbox.wait.rescued', { events })
    return events + (await releaseUnasked(work)) > 0
  } finally {
    await runUpkeep(db, limits, work.inlineTable)
  }
}
