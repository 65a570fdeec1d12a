/** Reconciliation in `hookledger status`: how far it has looked, what the last passes came to, what is late. */
import {
  frequentCheckpoints,
  newestRuns,
  type ReconciliationStatus,
  type RunView,
} from '../../operator/findings/reconciliation.ts'
import { columns, duration, plural, relative } from './table.ts'

/** The lines about it; none where nothing was ever reconciled. */
export function reconciliationText(report: ReconciliationStatus, isVerbose = true): string[] {
  const { runs, repairs } = report
  const checkpoints = frequentCheckpoints(report.checkpoints)
  if (!isVerbose)
    return newestRuns(runs)
      .filter((run, at) => at === 0 || run.state === 'failed')
      .map(runText)
  if (checkpoints.length === 0 && runs.length === 0) return []
  const rows = [...Map.groupBy(report.checkpoints, ({ source }) => source)].map(
    ([source, kinds]) => {
      // Lists that are read once a day would hide how far the frequent ones are.
      const frequent = kinds.filter((each) => checkpoints.includes(each))
      const oldest = (frequent.length > 0 ? frequent : kinds).reduce((a, b) =>
        a.age_ms >= b.age_ms ? a : b,
      )
      const inWork = kinds.filter((each) => each.in_work).length
      return [
        source,
        `up to ${duration(oldest.age_ms)} ago`,
        plural(kinds.length, 'kind'),
        inWork === 0 ? '' : `${inWork} running`,
      ]
    },
  )
  return [
    '',
    rows.length > 0 && columns([['reconciled', '', '', ''], ...rows]),
    ...newestRuns(runs).map(runText),
    repairs.applied > 0 &&
      `${plural(repairs.applied, 'repair')}${repairs.unverified === 0 ? ', all of them verified' : `, ${repairs.unverified} not verified yet`}`,
  ].filter((line) => line !== false)
}

function runText(run: RunView): string {
  const when =
    run.finished_at === null ? `since ${relative(run.started_at)}` : relative(run.finished_at)
  const did = [
    plural(run.calls, 'call'),
    `${run.injected} recovered`,
    `${plural(run.opened, 'problem')} opened`,
    `${run.closed} closed`,
    ...(run.repaired === 0 ? [] : [`${run.repaired} repaired`]),
  ]
  return `last run for ${run.source} (${run.how}) ${run.state} ${when}: ${did.join(', ')}`
}
