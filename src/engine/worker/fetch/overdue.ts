/** Opens one finding for each fetch that has not succeeded in time. */
import { fetchCodeIn } from '../../../base/core/codes-in-text.ts'
import { codeSql, type FailureCode } from '../../../base/core/failure-codes.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { runParts } from '../../../base/postgres/write-parts.ts'
import { sameTarget, targetColumns, targetOfRow, type TargetRow } from '../shared/fetch-targets.ts'
import { identifyRow, type SourceColumns } from '../shared/stored-events.ts'
import type { GatherContext } from './context.ts'
import { openOverdue } from './findings.ts'
import { gatherSetup } from './lease.ts'

interface OverdueRow extends TargetRow, SourceColumns {
  readonly attempts: number
  readonly asked_at: Date | string
  readonly last_error: string | null
  readonly error_code: FailureCode | null
}

/** Returns how many findings it opened. */
export function reportOverdue(ctx: GatherContext): Promise<number> {
  return ctx.db.transaction((tx) => report(ctx, tx), { setup: gatherSetup(ctx.lockTimeoutMs) })
}

async function report(ctx: GatherContext, tx: Executor): Promise<number> {
  const s = ctx.db.schema
  // The targets are locked, so a response that arrives meanwhile is written later and closes the finding.
  const rows = await tx.query<OverdueRow>({
    text: `select f.order_id, f.source_id, f.kind, f.object_id, f.attempts, f.asked_at, f.last_error,
        ${codeSql('f.last_error', 'f.error_code')} as error_code,
        s.provider, s.provider_account, s.environment
      from ${s}fetches f join ${s}sources s on s.source_id = f.source_id join ${s}looked_at l on ${sameTarget('l', 'f')}
      where not f.told and f.asked_at <= statement_timestamp() - $1::double precision * interval '1 millisecond'
      order by f.asked_at limit 200 for update of f, l skip locked`,
    repeated: true,
    values: [ctx.settings.overdueMs],
  })
  if (rows.length === 0) return 0
  const overdue = rows.map((row) => ({
    target: targetOfRow(row),
    account: identifyRow(ctx.reading.sources, row).identity.account,
    attempts: row.attempts,
    waitingSince: new Date(row.asked_at).toISOString(),
    error:
      row.last_error ??
      (row.attempts === 0 ? 'nothing was asked yet: is a gatherer running?' : 'no answer'),
    errorCode: row.error_code ?? fetchCodeIn(row.last_error ?? ''),
  }))
  const marked = {
    name: 'told_fetches',
    sql: `told_fetches as (
      update ${s}fetches f set told = true from unnest(:1::text[], :2::integer[], :3::text[], :4::text[]) as n(order_id, source_id, kind, object_id)
      where ${sameTarget('f', 'n')} returning 1)`,
    values: targetColumns(rows.map(targetOfRow)),
  }
  await runParts(tx, [marked, ...openOverdue(ctx, overdue)])
  return rows.length
}
