/**
 * What is due, under the locks of its destination and of its rows: sorted by what is to be done with it.
 * Every time is the database's; a dispatcher's own clock decides nothing.
 */
import { codeSql } from '../../../base/core/failure-codes.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import type { DispatchContext } from '../dispatch/dispatch-context.ts'
import { traitsOf } from '../dispatch/dispatch-context.ts'
import { planOf, type OperationStanding } from './next-step.ts'
import { heldMs } from '../dispatch/due.ts'
import { isReturnedSql, returnedOperations } from '../slow-retries.ts'

/** An operation that is due. */
export interface Candidate {
  readonly operationId: string
  readonly standing: OperationStanding
  readonly orderId: string | null
  readonly whileStates: readonly string[] | null
  readonly attempts: number
  readonly flagged: boolean
  readonly ageMs: number
  /** When it was recorded, in milliseconds since 1970 by the database's clock. */
  readonly recordedMs: number
  /**
   * An earlier operation of its order is not finished, and this destination takes them in sequence. An operation that
   * a refund or dispute withholds blocks nothing. Otherwise `afterCommit.refunded` would wait for a `paid` that never runs.
   */
  readonly blocked: boolean
  /** It has failed, or waits for an outage or a failed call. False if an operator sends it despite a refund. */
  readonly isLate: boolean
  /** When it was due, exactly as the database writes it. */
  readonly dueAt: string
  /** When its ages were read at the earliest, by `performance.now()`. */
  readonly readAt: number
}

/** What is read of every operation that a round locks. */
export interface OperationRow
  extends OperationStanding, Pick<Candidate, 'operationId' | 'orderId' | 'flagged' | 'ageMs'> {}

/** The columns of an {@link OperationRow} of `o`, except `uncertain`. */
export const operationColumns: string = `o.operation_id::text as "operationId", o.order_id as "orderId", o.flagged,
  o.key_generation as generation, o.calls, o.lookups,
  extract(epoch from statement_timestamp() - o.first_attempt_at)::double precision * 1000 as "keyAgeMs",
  extract(epoch from statement_timestamp() - o.created_at)::double precision * 1000 as "ageMs"`

/** Locks up to `most` operations that are due since `from` or later, the longest due first. */
export async function lockDue(
  { db: { schema: s }, name, destination }: DispatchContext,
  tx: Executor,
  most: number,
  from: string,
): Promise<Candidate[]> {
  const isBehind = (condition: string): string =>
    destination.contract.sequence === 'order'
      ? // not EXISTS, which could be answered by reading everything that is open, once
        `coalesce(o.order_id is not null and (select true from ${s}outbox_operations e
          where e.order_id = o.order_id and e.destination = o.destination and e.sequence < o.sequence
            and e.state not in ('sent', 'canceled', 'discarded') and ${condition} limit 1), false)`
      : 'false'
  const blocked = isBehind(
    `case when e.state = 'dead' then not (${isReturnedSql(s, 'e')}) else true end`,
  )
  const readAt = performance.now()
  const rows = await tx.query<OperationRow & Omit<Candidate, 'standing' | 'readAt'>>({
    text: `select ${operationColumns}, o.state = 'uncertain' as uncertain, o.attempts,
        o.while_states as "whileStates", o.next_attempt_at::text as "dueAt", ${blocked} as blocked,
        (o.attempts > 0 or o.last_error is not null or o.created_at < (select blocked_until from ${s}outbox_destinations where destination = $1)
          or ${isBehind('e.last_error is not null')}) is true
          and ${codeSql('o.last_error', 'o.error_code')} is distinct from 'returned' as "isLate",
        extract(epoch from o.created_at)::double precision * 1000 as "recordedMs"
      from ${s}outbox_operations o
      where o.destination = $1 and o.next_attempt_at is not null and o.next_attempt_at <= statement_timestamp()
        and o.next_attempt_at >= $3::timestamptz
      order by o.next_attempt_at, o.sequence limit $2 for no key update skip locked`,
    repeated: true,
    values: [name, most, from],
  })
  return rows.map(({ uncertain, generation, keyAgeMs, calls, lookups, ...row }) => ({
    ...row,
    standing: { uncertain, generation, keyAgeMs, calls, lookups },
    readAt,
  }))
}

/** An operation that its order has left behind. */
export interface Outlived {
  readonly candidate: Candidate
  readonly workflow: string
  readonly orderState: string
}

/** An operation that is not called now. */
export interface Postponed {
  readonly candidate: Candidate
  /** Milliseconds; null: only a person can say more. */
  readonly nextInMs: number | null
  /** Why a person is asked. */
  readonly reason: string | null
  /** Set if it waits only because another transaction has locked its order. */
  readonly isLocked?: true
}

/** What is due, sorted. */
export interface SortedCandidates {
  readonly calls: readonly Candidate[]
  /** Those among `calls` whose key's window begins with this call. */
  readonly newWindows: readonly Candidate[]
  readonly lookups: readonly Candidate[]
  readonly outlived: readonly Outlived[]
  /** Retries that would deliver what has been refunded or disputed. */
  readonly returned: readonly Candidate[]
  readonly postponed: readonly Postponed[]
}

/** The net under operations that wait for an earlier one: its end makes them due at once. */
const blockedMs = 30_000

/** Sorts what is due; locks the orders of those that make sense only in some states of them. */
export async function sortCandidates(
  ctx: DispatchContext,
  tx: Executor,
  due: readonly Candidate[],
): Promise<SortedCandidates> {
  const calls: Candidate[] = []
  const newWindows: Candidate[] = []
  const lookups: Candidate[] = []
  const outlived: Outlived[] = []
  const postponed: Postponed[] = []
  const traits = traitsOf(ctx.destination)
  const orders = await lockOrders(ctx.db.schema, tx, due)
  // A lookup delivers nothing. An uncertain call that moves money may itself have made the refund.
  // In a sequence it may have granted access, and stopping it would also block the call that revokes that.
  const stopsUncertain = !traits.isUnrepeatable && ctx.destination.contract.sequence !== 'order'
  const mayDeliver = (standing: OperationStanding): boolean =>
    !standing.uncertain || (stopsUncertain && planOf(standing, traits).act === 'call')
  const retries = due.filter((each) => each.isLate && mayDeliver(each.standing))
  const ids = retries.map(({ operationId }) => operationId)
  const returnedIds = await returnedOperations(ctx.db.schema, tx, ids)
  const returned = due.filter(({ operationId }) => returnedIds.has(operationId))
  for (const candidate of due) {
    if (returnedIds.has(candidate.operationId)) continue
    const { standing, orderId, whileStates } = candidate
    if (candidate.blocked) {
      postponed.push({ candidate, nextInMs: blockedMs, reason: null })
      continue
    }
    // what may have been done already is never given up for what became of the order
    if (whileStates !== null && orderId !== null && !standing.uncertain) {
      const order = orders.get(orderId)
      if (order === undefined) {
        postponed.push({ candidate, nextInMs: heldMs, reason: null, isLocked: true })
        continue
      }
      if (!whileStates.includes(order.state)) {
        outlived.push({ candidate, workflow: order.workflow, orderState: order.state })
        continue
      }
    }
    const plan = planOf(standing, traits)
    if (plan.act === 'ask') postponed.push({ candidate, nextInMs: null, reason: plan.reason })
    else if (plan.act === 'wait') postponed.push({ candidate, nextInMs: plan.forMs, reason: null })
    else if (plan.act === 'lookup') lookups.push(candidate)
    else {
      calls.push(candidate)
      if (plan.newWindow) newWindows.push(candidate)
    }
  }
  return { calls, newWindows, lookups, outlived, returned, postponed }
}

interface OrderRow {
  readonly order_id: string
  readonly workflow: string
  readonly state: string
}

/** Never waits: who holds an order may be waiting for this destination's row. */
async function lockOrders(
  s: string,
  tx: Executor,
  due: readonly Candidate[],
): Promise<ReadonlyMap<string, OrderRow>> {
  const ids = due.flatMap(({ orderId, whileStates, standing, blocked }) =>
    orderId === null || whileStates === null || standing.uncertain || blocked ? [] : [orderId],
  )
  if (ids.length === 0) return new Map()
  const rows = await tx.query<OrderRow>({
    text: `select order_id, workflow, state from ${s}orders where order_id = any ($1::text[])
      order by order_id for no key update skip locked`,
    repeated: true,
    values: [[...new Set(ids)]],
  })
  return new Map(rows.map((row) => [row.order_id, row]))
}
