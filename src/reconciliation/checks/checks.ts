/**
 * Stage 5: finds what the database alone shows, once per run.
 *
 * To add a check, declare its kind in `src/workflow/kinds`, write a {@link Check} in this
 * folder, and add it to the list below, or to its feature's `feature.ts`.
 * A rule about single orders goes into `checkOrders` in
 * `orders.ts` instead, which is called with batches of recent and older orders.
 */
import { reopenDismissed } from '../findings/actions.ts'
import type { WrittenFindings } from '../findings/write.ts'
import { checkApiVersions } from './api-versions.ts'
import type { Check, CheckDeps, CheckResult, CheckWindow } from './check.ts'
import { checkDuplicates } from './duplicates.ts'
import { checkOverdueWaits, closeDecidedEvents } from './events.ts'
import { checkOperations } from './operations.ts'
import { checkSelectedOrders } from './select-orders.ts'
import { trackRestores } from './restore.ts'
import { checkSilence } from './silence.ts'

const checks: readonly Check[] = [
  checkSelectedOrders,
  checkDuplicates,
  checkSilence,
  checkApiVersions,
  checkOverdueWaits,
  checkOperations,
]

export async function runChecks(
  deps: CheckDeps,
  window: CheckWindow,
): Promise<WrittenFindings & { readonly compared: number }> {
  const { db, findings } = deps
  const closedRestores = await trackRestores(deps)
  const reopened = await reopenDismissed(db, deps.dueMs)
  const closedEvents = await closeDecidedEvents(deps)
  const results: CheckResult[] = []
  const added = deps.featureChecks.flatMap(({ database = [] }) => database)
  for (const check of [...checks, ...added]) results.push(await check(deps, window))
  const found = results.flatMap((result) => result.found ?? [])
  // One check can leave an order to a later one, which then confirms its finding.
  const confirmed = new Set([
    ...found.map((each) => findings.idOf(each)),
    ...results.flatMap(({ unjudged = [] }) => unjudged),
  ])
  const { opened, closed } = await findings.write({
    found,
    resolved: results
      .flatMap(({ resolved = [] }) => resolved)
      .filter(({ id }) => !confirmed.has(id)),
  })
  const compared = results.reduce((sum, result) => sum + (result.compared ?? 0), 0)
  return { compared, opened: opened + reopened, closed: closed + closedEvents + closedRestores }
}
