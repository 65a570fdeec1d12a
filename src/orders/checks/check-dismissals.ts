/**
 * Keeps a dismissed `request_failed` ready for the end of its dismissal. Decisions close only open findings, and close
 * them although a dismissed failure is left. The end would then report a retried failure, or miss an owed one.
 */
import type { ResolvedOrders } from '../../config/orders.ts'
import type { Database } from '../../postgres/executor.ts'
import { inspectNow } from '../rules/inspect.ts'
import { openFailures } from '../rules/requests/failures.ts'
import { noHistory, readHistories } from '../rules/requests/history.ts'

export interface SeenFinding extends Readonly<Record<'id' | 'order_id' | 'state', string>> {
  readonly times_seen: string
}

/** `findings` are the rules' own, with a temporary dismissal. One that a decision has found again since is left alone. */
export async function checkDismissals(
  db: Database,
  orders: ResolvedOrders,
  findings: readonly SeenFinding[],
): Promise<void> {
  for (const { id, order_id: order, state, times_seen: timesSeen } of findings) {
    const [inspected] = await inspectNow(db, orders.rows, [order])
    if (inspected === undefined) continue
    const history = (await readHistories(db, orders, [order])).get(order) ?? noHistory
    const lasting = { ...history, dismissed: history.dismissed.filter(({ isKept }) => isKept) }
    const failures = openFailures(inspected.facts, inspected.row, lasting)
    // A finding that 0.6.0 has closed stays closed.
    const isOwed = failures.some(({ needsRetry }) => needsRetry || state !== 'closed')
    if (isOwed !== (state === 'closed')) continue
    const change = isOwed
      ? `state = 'dismissed', evidence = dismissed_evidence, closed_at = null, closed_because = null`
      : `state = 'closed', closed_at = now(), closed_because = 'the condition has cleared'`
    await db.query({
      text: `update ${db.schema}findings set ${change} where finding_id = $1::uuid and state = $2 and times_seen = $3::bigint`,
      values: [id, state, timesSeen],
    })
  }
}
