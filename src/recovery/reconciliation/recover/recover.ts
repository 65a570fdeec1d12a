/**
 * The recovery stage of reconciliation. It inserts the events that the inbox lacks, and waits until workers have
 * decided them. It never changes an order itself, so a recovered event has the same guarantees as a webhook.
 *
 * This file only connects the folder's parts. A reconciliation run calls them in this sequence:
 *
 * 1. `catchUp` prepares for events that were missed while a deploy was rolled back.
 * 2. `pagesOf` handles each page of the provider's lists of events and objects.
 * 3. `refreshStale` and `afterLists` fetch what no list shows.
 * 4. `settle` waits for the workers, and `reportUndecided` reports what they have not finished.
 *
 * `steps.mayList` turns false once the run may no longer call the provider. `steps.attempt` runs a step, and
 * records an expected failure as a problem of the run.
 */
import type { SourceRun } from '../schedule/source-run.ts'
import { accountSource } from '../provider/sources.ts'
import { retryTransient } from '../retry-transient.ts'
import type { PageHandler } from '../scan/page.ts'
import { CatchUp, type CatchUpDeps } from './catch-up.ts'
import { eventPages, type PageTarget } from './event-pages.ts'
import { objectPages } from './object-pages.ts'
import { RecoveredEvents, type RecoveryFilter, type RecoveredDeps } from './recovered-events.ts'
import { refreshStale, refreshSuspects, retryFailedFetches } from './refresh-stale.ts'
import type { RefreshDeps } from './queue-fetches.ts'
import { reportingUnhandledSales } from './unhandled-sales.ts'
import type { MadeEvent } from '../../../engine/workflow/provider-reads/records.ts'

export type RecoverDeps = CatchUpDeps & RecoveredDeps & RefreshDeps

/** What a feature, which is billing or `orders`, adds to the recovery of one run over one source. */
export interface FeatureRecovery {
  /** Removes the missing events that the feature must not recover. */
  readonly storable?: RecoveryFilter
  /** Returns the missing events that are stored without a finding, because no webhook was lost. */
  notLost?(missing: readonly MadeEvent[]): Promise<readonly MadeEvent[]>
  /** Runs before `refreshStale`, and can make some of its fetches unnecessary. */
  beforeRefresh?(): Promise<unknown>
  /** Runs after the provider's lists were read. */
  afterLists?(): Promise<unknown>
}

/** The recovery of one run over one source. The scan calls the {@link PageHandler} methods. */
export interface Recovery extends PageHandler {
  /** Replays the refunds and disputes that were ignored during a rollback. `afterLists` replays the payments. */
  catchUp(sources: readonly string[]): Promise<void>
  /** Has old objects, such as subscriptions, fetched again. `sourceIds` maps the scanned accounts to their ids. */
  refreshStale(sourceIds: ReadonlyMap<string, number> | null): Promise<void>
  /** Lets the features fetch what no list shows, and ends the catch-up. */
  afterLists(): Promise<void>
  /**
   * Fetches the subscriptions that a check has found suspicious, if they are this source's, and waits for the
   * decisions.
   */
  refreshSuspects(orderIds: readonly string[]): Promise<void>
  /** Waits, at most `settleMs`, until the recovered events are decided. */
  settle(account?: string): Promise<void>
  /** Makes the run incomplete if some of them are still undecided. */
  reportUndecided(): void
}

/** After one timeout, the workers are probably down, and a run does not wait in full for every list. */
const shortWaitMs = 1000

export function startRecovery(
  deps: RecoverDeps,
  run: SourceRun,
  featuresOf: (recovered: RecoveredEvents) => readonly FeatureRecovery[],
): Recovery {
  const { options, steps } = run
  const { settleMs } = deps.settings
  const recovered = new RecoveredEvents(deps, run)
  const features = featuresOf(recovered)

  // Combines the features' filters for the events that a page finds.
  const target: PageTarget = {
    recovered,
    async storable(list, missing, listed) {
      let kept = missing
      for (const each of features) kept = (await each.storable?.(list, kept, listed)) ?? kept
      return kept
    },
    notLost: async (missing) =>
      (await Promise.all(features.map(async (each) => each.notLost?.(missing) ?? []))).flat(),
  }

  const catchUp = new CatchUp(deps, recovered, run.now)
  // A run over some lists or a time range has not seen everything, so it neither refreshes objects nor ends a catch-up.
  const isPartial = options.kinds !== undefined || options.how === 'range'
  let hasTimedOut = false
  const ownId = async (): Promise<number> =>
    (await accountSource(deps.db, run.source, run.source.account)).sourceId

  const recovery: Recovery = {
    async catchUp(sources) {
      await retryTransient(() => catchUp.beforeLists(sources))
      await recovery.settle()
    },
    isCatchingUp: () => catchUp.isUnderWay,
    async beforeLists(sourceIds) {
      // An operator usually starts a run after fixing a fault, so such a run retries the failing fetches at once.
      if (options.how === 'scheduled') return
      await retryTransient(() => retryFailedFetches(deps, sourceIds))
    },
    pagesOf(list, postpone) {
      const pages = list.holds === 'events' ? eventPages : objectPages
      return reportingUnhandledSales(deps, run, list, pages(deps, run, list, target, postpone))
    },
    async refreshStale(sourceIds) {
      if (sourceIds === null || isPartial || !steps.mayList) return
      for (const feature of features) await feature.beforeRefresh?.()
      if (!steps.mayList) return
      await steps.attempt('looking again', () => refreshStale(deps, run, sourceIds, recovered))
    },
    async afterLists() {
      for (const feature of features) if (steps.mayList) await feature.afterLists?.()
      // Payments are replayed only once the workers have seen every refund. Otherwise the next run replays them.
      const hasSeenEveryRefund = steps.mayList && !isPartial && !recovered.isBehind
      if (hasSeenEveryRefund) await retryTransient(() => catchUp.afterLists())
    },
    async refreshSuspects(orderIds) {
      if (!steps.mayList) return
      await steps.attempt('fetching suspects', async () =>
        refreshSuspects(deps, run, { sourceId: await ownId(), orderIds }, recovered),
      )
      await recovery.settle()
      if (!recovered.hasUndecided) return
      // A time budget can end before a healthy fetch does, and that is no failure.
      if (options.listUntil !== undefined) run.continueLater()
      else run.leaveFetch('the workers have not yet fetched and decided a subscription')
    },
    async settle(account = '') {
      if (!recovered.hasUndecided || steps.isStopped) return
      run.progress({ account, step: 'settling' })
      const withinMs = Math.min(recovered.maxWaitMs, hasTimedOut ? shortWaitMs : Infinity)
      await steps.attempt('waiting', async () => {
        await retryTransient(() => recovered.waitUntilDecided(withinMs))
        // Events that only wait for a retry do not show that the workers are down.
        hasTimedOut ||= recovered.hasUndecided && recovered.backoffError === null
      })
    },
    reportUndecided() {
      if (!recovered.hasUndecided) return
      steps.report(
        recovered.backoffError !== null
          ? `recovered events are waiting for a retry: ${recovered.backoffError}; the next run compares the results`
          : `recovered events were not processed within ${settleMs / 1000} s: check that the work and gather roles are running (hookledger start); the next run compares the results`,
        'undecided',
      )
    },
  }
  return recovery
}
