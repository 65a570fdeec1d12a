/**
 * Stage 3: inserts what the inbox lacks, and waits until workers have decided it. Reconciliation never
 * changes an order itself, so a recovered event has the same guarantees as a webhook.
 */
import type { ReconcileSettings } from '../../config/reconcile-settings.ts'
import type { Steps } from '../provider/steps.ts'
import type { RunOptions, StageProgress } from '../report.ts'
import { retryTransient } from '../retry-transient.ts'
import type { PageHandler } from '../scan/page.ts'
import { createCutoverFilter, type CutoverDeps } from './cutover.ts'
import { eventPages, type EventPagesDeps } from './event-pages.ts'
import { objectPages, type ObjectPagesRun } from './object-pages.ts'
import { RecoveredEvents, type RecoveredDeps, type RecoveredRun } from './recovered-events.ts'
import { refreshStale, retryFailedFetches } from './refresh-stale.ts'
import type { RefreshDeps, RefreshRun } from './refresh-stale.ts'
import type { CompareDeps } from '../compare/judge-records.ts'

export type RecoverDeps = CutoverDeps &
  EventPagesDeps &
  CompareDeps &
  RecoveredDeps &
  RefreshDeps & { readonly settings: ReconcileSettings }

type RecoverRun = ObjectPagesRun &
  RecoveredRun &
  RefreshRun & {
    readonly options: RunOptions
    readonly steps: Steps
    progress(stage: StageProgress): void
  }

/** The recovery of one run over one source. The scan calls the {@link PageHandler} methods. */
export interface Recovery extends PageHandler {
  /** Queues a fetch of mirrored objects, such as subscriptions, that no list shows any more. */
  refreshStale(sourceIds: ReadonlyMap<string, number> | null): Promise<void>
  /** Waits, at most `settleMs`, until the recovered events are decided. */
  settle(account?: string): Promise<void>
  /** Makes the run incomplete if some of them are still undecided. */
  reportUndecided(): void
}

/** After one timeout, the workers are probably down, and a run does not wait in full for every list. */
const shortWaitMs = 1000

export function startRecovery(deps: RecoverDeps, run: RecoverRun): Recovery {
  const { options, steps } = run
  const { settleMs } = deps.settings
  const recovered = new RecoveredEvents(deps, run)
  const target = { recovered, afterCutover: createCutoverFilter(deps, run) }
  let hasTimedOut = false
  return {
    async beforeLists(sourceIds) {
      // An operator starts a run after fixing the cause of a failing fetch.
      if (options.how === 'scheduled') return
      await retryTransient(() => retryFailedFetches(deps, sourceIds))
    },
    pagesOf: (list, postpone) =>
      list.holds === 'events'
        ? eventPages(deps, run, list, target)
        : objectPages(deps, run, list, { ...target, postpone }),
    async refreshStale(sourceIds) {
      const isPartial = options.kinds !== undefined || options.how === 'range'
      if (sourceIds === null || isPartial || !steps.mayList) return
      await steps.attempt('looking again', () => refreshStale(deps, run, sourceIds, recovered))
    },
    async settle(account = '') {
      if (!recovered.hasUndecided || steps.isStopped) return
      run.progress({ account, step: 'settling' })
      const leftMs = (options.listUntil ?? Infinity) - performance.now()
      const withinMs = Math.min(settleMs, leftMs, hasTimedOut ? shortWaitMs : Infinity)
      await steps.attempt('waiting', async () => {
        await retryTransient(() => recovered.waitUntilDecided(withinMs))
        hasTimedOut ||= recovered.hasUndecided
      })
    },
    reportUndecided() {
      if (!recovered.hasUndecided) return
      steps.problems.push(
        `recovered events were not processed within ${settleMs / 1000} s: check that the work and gather roles are running (hookledger start); the next run compares the results`,
      )
    },
  }
}
