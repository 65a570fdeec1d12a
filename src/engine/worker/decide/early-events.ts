/**
 * Moves a renewal's payment to the back of the queue if its invoice has not been processed yet.
 *
 * A payment's event finds its order through the invoice. In a backlog, a worker often takes the payment while
 * the invoice is still queued. Deferring the payment would write a decision and a wait, and the invoice would
 * then have to wake it. Lowering its priority is cheaper.
 */
import { priority } from '../../../base/core/priority.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import type { Resolved } from '../../workflow/route/resolve-event.ts'
import { isBilling } from '../../workflow/workflow.ts'
import type { Selection } from '../shared/batch-data.ts'

/**
 * Gives the priority `background` to each renewal event that waits for an order of billing, and returns their keys.
 * An event moves only once: if it still has no order at its next claim, it is deferred as usual.
 */
export async function moveEarlyRenewals(
  schema: string,
  tx: Executor,
  selection: Selection,
  resolved: readonly Resolved[],
): Promise<ReadonlySet<bigint>> {
  // Only a full batch that was claimed by priority shows that there is a backlog.
  if (selection.kind !== 'ranked' || resolved.length < selection.limit) return new Set()

  const waitingKeys = resolved.flatMap((each) =>
    each.kind === 'waiting' && each.waits.every(({ candidate }) => isBilling(candidate.workflow))
      ? String(each.event.key)
      : [],
  )
  if (waitingKeys.length === 0) return new Set()

  // $1: the keys of the waiting events.
  // `+ 0` keeps the planner from using the index on `priority`, which would read every renewal.
  const movedRows = await tx.query<{ event_key: string }>({
    text: `update ${schema}inbox_ready
      set priority = ${priority.background}
      where event_key = any ($1::bigint[])
        and priority + 0 = ${priority.renewal}
      returning event_key`,
    repeated: true,
    values: [waitingKeys],
  })
  return new Set(movedRows.map((row) => BigInt(row.event_key)))
}
