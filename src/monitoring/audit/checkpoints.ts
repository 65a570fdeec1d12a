/** P7: a checkpoint is never ahead of what a reconciliation run has scanned. */
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import { checksOf } from './checks-of.ts'

export const checkpointChecks: readonly AuditCheck[] = checksOf('P7', {
  checkpoint_ahead: {
    holds: 'no checkpoint is ahead of the records that were available',
    sql: (s) => `select n.provider || ':' || n.provider_account || ' ' || c.kind as key,
        case when c.through > c.moved_at then 'is at ' || c.through || ', and moved there at ' || c.moved_at
          else 'has a window to ' || c.window_to || ', opened at ' || c.moved_at end as detail
      from ${s}reconciliation_checkpoints c join ${s}sources n on n.source_id = c.source_id
      where c.through > c.moved_at or c.window_to > c.moved_at`,
  },
  checkpoint_unexplained: {
    holds: 'every moved checkpoint names its run, and no manual range moved one',
    sql: (s) => `select n.provider || ':' || n.provider_account || ' ' || c.kind as key,
        case when r.run_id is null then 'no run moved it to ' || c.through
          when r.how = 'range' then 'a manual range moved it'
          else 'moved at ' || c.moved_at || ', before its run ' || r.run_id || ' began' end as detail
      from ${s}reconciliation_checkpoints c
      join ${s}sources n on n.source_id = c.source_id
      cross join ${s}installation i
      left join ${s}reconciliation_runs r on r.run_id = c.run_id
      where r.how = 'range' or c.moved_at < r.started_at
        or (r.run_id is null and (c.through > i.created_at or c.window_from is not null))`,
  },
})
