/** Runs the query of one check. It only reads, and holds its snapshot no longer than it runs. */
import { deadlines } from '../../base/core/deadlines.ts'
import type { Database } from '../../base/postgres/executor.ts'
import type { AuditCheck, AuditLimits } from '../../library/calls/audit-check.ts'

export interface Violations {
  readonly count: number
  /** Further rows, which a finding covers. */
  readonly known: number
  /** Further rows, which the app may have just changed. */
  readonly recent: number
  /** The first ten by key. */
  readonly examples: { readonly key: string; readonly detail: string }[]
}

type ViolationRow = Record<'key' | 'detail' | 'total' | 'known' | 'recent', string> & {
  is_spared: boolean
}

const shownExamples = 10

export async function findViolations(
  db: Database,
  check: AuditCheck,
  limits: AuditLimits,
  timeoutMs: number,
): Promise<Violations> {
  const isRecent = check.marksRecent === true ? 'v.is_recent' : 'false'
  const rows = await db.transaction(
    async (tx) =>
      tx.query<ViolationRow>({
        text: `with v as materialized (${check.sql(db.schema, db.schemaName)}),
          w as materialized (select v.key, v.detail, ${isKnown(check, db.schema)} as is_known, ${isRecent} as is_recent from v)
          select key, detail, is_known or is_recent as is_spared, (select count(*) from w where not (is_known or is_recent)) as total,
            (select count(*) from w where is_known) as known, (select count(*) from w where is_recent) as recent
          from w order by is_spared, key collate "C" limit ${shownExamples}`,
        values: (await check.values?.(limits, db.schemaName, tx)) ?? [],
        withinMs: timeoutMs + deadlines.silentConnection,
      }),
    { setup: settingsOf(check, timeoutMs) },
  )
  const [{ total = 0, known = 0, recent = 0 } = {}] = rows
  return {
    count: Number(total),
    known: Number(known),
    recent: Number(recent),
    examples: rows.flatMap(({ key, detail, is_spared }) => (is_spared ? [] : { key, detail })),
  }
}

/** Whether a row `v` is one that a person answers for: it is being dealt with, or accepted until a day. */
function isKnown(check: AuditCheck, s: string): string {
  if (check.knownByFinding !== true) return 'false'
  return `exists (select 1 from ${s}findings f where f.order_id = v.order_id
    and f.kind in ('tampered', 'entitlement_without_state')
    and ((f.state in ('open', 'repairing') and f.due_at > now())
      or (f.state = 'dismissed' and f.dismissed_until > now())))`
}

/** Whole tables are read: the statement timeout of a request would be wrong here. */
function settingsOf(check: AuditCheck, timeoutMs: number): string {
  const heap =
    'set local enable_indexscan = off; set local enable_indexonlyscan = off; set local enable_bitmapscan = off'
  return [
    'set transaction read only',
    `set local statement_timeout = ${timeoutMs}`,
    `set local work_mem = '64MB'`,
    'set local jit = off',
    ...(check.onHeap === true ? [heap] : []),
  ].join('; ')
}
