/**
 * What a person decides about an operation that cannot go on by itself. The act, who and why are recorded
 * in the commit of what it changes; an operation in a dispatcher's hands is never touched.
 */
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { recordAction } from '../ledger/operator-actions.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { runParts } from '../../base/postgres/write-parts.ts'
import type { Receipt } from './destination.ts'
import { dispatchSetup, lockFigures } from './round/destination-row.ts'
import type { OutboxParts } from './dispatch/dispatch-context.ts'
import { findingParts } from './findings.ts'
import { receiptJson } from './receipt-json.ts'
import { unparkOrders } from './round/unpark.ts'

/** What an act did. */
export interface ActReport {
  readonly operationId: string
  readonly destination: string
  readonly orderId: string | null
  /** `pending` and `sending` only of what was discarded since nothing here sends it any more. */
  readonly from: 'dead' | 'uncertain' | 'pending' | 'sending'
  readonly to: 'pending' | 'uncertain' | 'sent' | 'discarded'
  /** A new key, where the destination would answer the old one with what it stored. */
  readonly keyGeneration: number
  readonly attempts: number
  /** Set if a repeated retry was skipped, so that nothing was changed or recorded. */
  readonly isUnchanged?: true
}

export interface Standing {
  readonly operation_id: string
  readonly destination: string
  readonly order_id: string | null
  readonly state: string
  readonly key_generation: number
  readonly attempts: number
  readonly key_age_ms: number | null
  readonly is_due: boolean | null
}

/** How the operation's row changes. */
export interface Change {
  readonly to: ActReport['to']
  readonly newGeneration?: boolean
  readonly receipt?: Receipt
  /** Has the dispatcher check again for a refund or dispute that has stopped the operation. */
  readonly rechecks?: boolean
}

/** `decide` returns null for a repeat that changes nothing. */
export async function act(
  context: OutboxParts,
  operationId: string,
  name: string,
  by: ActReason,
  decide: (standing: Standing) => Change | null,
  details: Readonly<Record<string, string>> = {},
): Promise<ActReport> {
  const { db, limits } = context
  const destinationName = await destinationOf(db, operationId)
  return db.transaction(
    async (tx) => {
      const isLeft = name === 'outbox discard' && !context.destinations.has(destinationName)
      if (!isLeft) await lockFigures(db.schema, tx, destinationName)
      const standing = await lockOperation(db.schema, tx, operationId, isLeft)
      const change = decide(standing)
      const report: ActReport = {
        operationId,
        destination: destinationName,
        orderId: standing.order_id,
        from: standing.state as ActReport['from'],
        to: change?.to ?? 'uncertain',
        keyGeneration: standing.key_generation + (change?.newGeneration ? 1 : 0),
        attempts: standing.attempts,
      }
      if (change === null) return { ...report, isUnchanged: true }
      await writeChange(context, tx, standing, change)
      await recordAction(db.schema, tx, {
        action: name,
        target: `operation:${operationId}`,
        by,
        details: {
          ...details,
          from: report.from,
          to: report.to,
          key_generation: report.keyGeneration,
        },
      })
      return report
    },
    { setup: dispatchSetup(limits.lockTimeoutMs) },
  )
}

/** Makes the retries of a destination's pending operations due now, and returns their number. */
export function endBackoff(db: Database, destination: string, by: ActReason): Promise<number> {
  return db.transaction(async (tx) => {
    const { length: count } = await tx.query({
      text: `update ${db.schema}outbox_operations set next_attempt_at = now() where operation_id = any (array(
          select operation_id from ${db.schema}outbox_operations
          where destination = $1 and state = 'pending' and attempts > 0 and next_attempt_at > now()
          for no key update skip locked)) returning 1`,
      values: [destination],
    })
    const target = `destination:${destination}`
    if (count > 0)
      await recordAction(db.schema, tx, { action: 'outbox retry', target, by, details: { count } })
    return count
  })
}

async function destinationOf(db: Database, operationId: string): Promise<string> {
  const [row] = await db.query<{ destination: string }>({
    text: `select destination from ${db.schema}outbox_operations where operation_id = $1::uuid`,
    values: [operationId],
  })
  if (row !== undefined) return row.destination
  throw new HookledgerError(
    'HKL_OUTBOX_OPERATION_UNKNOWN',
    `there is no operation ${operationId}: see "hookledger outbox list"`,
  )
}

/**
 * `isLeft`: nothing that is configured here sends it. Its destination's row is locked first then, too: somebody
 * else may still send it.
 */
async function lockOperation(
  s: string,
  tx: Executor,
  operationId: string,
  isLeft: boolean,
): Promise<Standing> {
  if (isLeft) {
    await tx.query({
      text: `select 1 from ${s}outbox_destinations where destination =
          (select destination from ${s}outbox_operations where operation_id = $1::uuid) for no key update`,
      values: [operationId],
    })
  }
  const [row] = await tx.query<Standing & { is_free: boolean }>({
    text: `select operation_id::text as operation_id, destination, order_id, state, key_generation, attempts,
        (state = 'pending' or (state = 'sending' and leased_until < statement_timestamp())) as is_free,
        next_attempt_at <= statement_timestamp() as is_due,
        extract(epoch from statement_timestamp() - first_attempt_at)::double precision * 1000 as key_age_ms
      from ${s}outbox_operations where operation_id = $1::uuid for no key update`,
    values: [operationId],
  })
  if (row?.state === 'dead' || row?.state === 'uncertain' || (isLeft && row?.is_free === true))
    return row
  throw new HookledgerError(
    'HKL_OUTBOX_NOT_OPEN',
    `operation ${operationId} is ${row?.state ?? 'gone'}: this action applies only to dead or uncertain operations`,
  )
}

async function writeChange(
  ctx: OutboxParts,
  tx: Executor,
  standing: Standing,
  change: Change,
): Promise<void> {
  const s = ctx.db.schema
  const { to, newGeneration = false, receipt = null, rechecks = false } = change
  const newWindow = to === 'pending'
  const ends = to === 'sent' || to === 'discarded'
  await tx.query({
    text: `update ${s}outbox_operations set state = $2, next_attempt_at = case when $3::boolean then null else now() end,
        finished_at = case when $3::boolean then now() end, calls = 0, lookups = 0, flagged = false,
        receipt = coalesce($4::text::jsonb, receipt),
        uncertain_since = case when $2 = 'uncertain' then uncertain_since end,
        first_attempt_at = case when $5::boolean then null else first_attempt_at end,
        error_code = case when $7::boolean and error_code like 'returned:%' then null else error_code end,
        key_generation = key_generation + $6::integer, lease = null, leased_until = null, leased_by = null
      where operation_id = $1::uuid`,
    values: [
      standing.operation_id,
      to,
      ends,
      receipt === null ? null : receiptJson(receipt),
      newWindow,
      newGeneration ? 1 : 0,
      rechecks,
    ],
  })
  if (standing.state === 'sending') {
    await tx.query({
      text: `update ${s}outbox_destinations set under_way = greatest(0, under_way - 1) where destination = $1`,
      values: [standing.destination],
    })
  }
  await runParts(tx, findingParts(ctx, [], [standing.operation_id]))
  if (!ends || standing.order_id === null) return
  await tx.query({
    text: `insert into ${s}outbox_wakes (order_id) values ($1)`,
    values: [standing.order_id],
  })
  await unparkOrders(s, tx, standing.destination, [standing.order_id])
}
