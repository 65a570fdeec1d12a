/**
 * Does the daily check of billing's subscriptions with the provider's list, a hundred to a request.
 * An entry changes nothing: it either confirms the stored state or causes a fetch. A subscription
 * that is missing from the list, or whose access depends on its bills, is left to its own fetch.
 */
import type { BillingAdapter } from '../rules/adapter.ts'
import { findOpening, unlessMalformed } from '../rules/openings.ts'
import { billingOrderId, workflowName } from '../rules/routing.ts'
import { isSettledSql, memoSql, type Memo } from '../rules/subscription/memo.ts'
import { isUnchanged } from '../rules/subscription/renewal.ts'
import type { ProviderRecord } from '../../engine/workflow/provider-reads/records.ts'
import { accountSource } from '../../recovery/reconciliation/provider/sources.ts'
import type { RecoveredEvents } from '../../recovery/reconciliation/recover/recovered-events.ts'
import { queueFetches, staleColumns } from '../../recovery/reconciliation/recover/queue-fetches.ts'
import type { RefreshDeps, Stale } from '../../recovery/reconciliation/recover/queue-fetches.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'

/** A list must replace at least so many fetches, and two for each page. */
const fewestDue = 20

/** Subscriptions that a list entry can confirm. After a change of the catalogue, each needs one fetch. */
function comparableSql(s: string, rows: string): string {
  return `(${rows}) l cross join lateral (select ${memoSql(s, 'l.order_id')} as memo offset 0) m
    where m.memo ->> 'terms' is not null and m.memo ->> 'catalogue' = $3 and ${isSettledSql(s)}`
}

function rowsSql(s: string, condition = 'true'): string {
  return `select * from ${s}looked_at l
    where l.kind <> 'event' and l.source_id = $1 and l.workflow = $2 and ${condition}`
}

/** `$4` is `relookMs`. */
function olderThan(share: number): string {
  return `greatest(l.answered_at, l.checked_at) < now() - $4::bigint * interval '1 millisecond' * ${share}`
}

/** Once one subscription is stale, all that are half way there are checked, so that they share a list. */
function dueSql(s: string): string {
  const oldest = `${rowsSql(s, olderThan(1))} order by greatest(l.answered_at, l.checked_at) limit 100`
  return `select count(*)::integer as due, min(m.memo ->> 'createdAt') as first, max(m.memo ->> 'createdAt') as last
    from ${comparableSql(s, rowsSql(s, olderThan(0.5)))} and exists (select from ${comparableSql(s, oldest)})
    having case when count(*) >= ${fewestDue} then count(*) * 50 >= (select count(*) from (${rowsSql(s)}) every) end`
}

/** The list covers the creation times of those that are due, so an interrupted one continues where it ended. */
export async function checkListedSubscriptions(
  deps: RefreshDeps,
  run: SourceRun,
  recovered: RecoveredEvents,
): Promise<void> {
  const { db, workflows, settings } = deps
  const { account, source } = run.source
  const { provider, billing: adapter } = source
  const workflow = workflows.find(({ name }) => name === workflowName(provider, 'subscription'))
  if (workflow === undefined || adapter?.subscriptions.snapshot === undefined) return
  const { sourceId } = await accountSource(db, run.source, account)
  const values = [sourceId, workflow.name, workflow.version, settings.relookMs]
  const [range] = await db.query<{ due: number; first: string | null; last: string | null }>({
    text: dueSql(db.schema),
    values,
  })
  if (range?.first == null || range.last === null) return
  const window = { from: new Date(range.first), to: new Date(Date.parse(range.last) + 1000) }
  const listed = rowsSql(db.schema, `l.order_id = any ($5::text[]) and l.kind = 'subscription'`)
  let cursor: string | null = null
  for (let pages = 0; pages < range.due / 2; pages++) {
    const kind = adapter.records.subscription
    const { records, next } = await run.client.list({ ...window, account, kind, cursor })
    const byOrder = new Map(
      records.map((record) => [billingOrderId(provider, 'subscription', record.id), record]),
    )
    type Row = Omit<Stale, 'account' | 'isSkipped'> & { memo: Memo; is_due: boolean }
    const rows = await db.query<Row>({
      text: `select ${staleColumns}, m.memo, ${olderThan(0.5)} as is_due
        from ${comparableSql(db.schema, listed)}`,
      values: [...values, [...byOrder.keys()]],
    })
    const checked = rows.flatMap((row) => {
      const isSame = confirms(adapter, run, byOrder.get(row.orderId), row.memo)
      return isSame || row.is_due ? { ...row, account, isSkipped: isSame } : []
    })
    await queueFetches(deps, run, checked, recovered, 'checked_at')
    if (next === null) return
    cursor = next
  }
}

function confirms(
  { subscriptions }: BillingAdapter,
  { source }: SourceRun,
  record: ProviderRecord | undefined,
  memo: Memo,
): boolean {
  if (record === undefined) return false
  const { provider, records } = source.source
  const isSame = unlessMalformed(() => {
    const found = findOpening([subscriptions], { ...source, provider }, records.eventsOf(record))
    return found !== undefined && isUnchanged(memo, subscriptions.read(record.object, found.event))
  })
  return isSame === true
}
