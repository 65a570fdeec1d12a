/**
 * A repaired finding ends only after another fetch confirms it. Until then it stays `repairing`, and each
 * reconciliation run checks it again.
 */
import type { PaymentFact } from '../../../engine/workflow/provider-reads/records.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { fetchRecord } from './ask.ts'
import { earlierRepairs, readFinding, type FindingRow } from './finding.ts'
import { endsWhenRecorded, freshPlan } from './fresh-plan.ts'
import { eachWhileAnswered } from './patience.ts'
import { readChoice } from './plan.ts'
import type { RepairContext } from './ports.ts'
import { endFinding, type RecordedRepair } from './record.ts'
import { reopenSql } from '../../../base/core/finding-states.ts'

/** A repair that has not been verified yet. */
export type UnverifiedRepair = Pick<RecordedRepair, 'findingId' | 'choice' | 'actor'>

/** A finding's state after verification. */
export type Verified = 'closed' | 'dismissed' | 'waiting'

/** Unverified repairs, the oldest first. They are picked at random, or those that keep waiting would block newer ones. */
export async function unverifiedRepairs(
  { db }: RepairContext,
  limit: number,
): Promise<UnverifiedRepair[]> {
  return db.query<UnverifiedRepair>({
    text: `select finding_id::text as "findingId", coalesce(plan ->> 'choice', '') as choice, actor
      from (select * from ${db.schema}repairs where verified_at is null order by random() limit $1::integer) picked
      order by applied_at`,
    values: [limit],
  })
}

/**
 * Checks a repaired finding again.
 *
 * @throws HookledgerError HKL_RECONCILE_UNAVAILABLE if the provider does not respond
 */
export async function verifyRepair(
  context: RepairContext,
  { findingId, choice, actor }: UnverifiedRepair,
): Promise<Verified> {
  const { db } = context
  const finding = await readFinding(db.schema, db, findingId, false)
  if (finding.state === 'closed' || finding.state === 'dismissed') {
    // Reconciliation or an operator has already ended it.
    await db.query({
      text: `update ${db.schema}repairs set verified_at = now() where finding_id = $1::uuid and verified_at is null`,
      values: [findingId],
    })
    return finding.state
  }
  const { name, about } = readChoice(choice)
  const isOver =
    (await isSettled(context, finding)) ??
    (name === 'refund'
      ? await isGivenBack(context, finding, about ?? '')
      : await isAgreed(context, finding))
  const isAccepted = accepting.has(name)
  if (!isOver && !isAccepted) {
    await reopenAfterRefund(context, findingId)
    return 'waiting'
  }
  // What an operator has accepted stays dismissed until its evidence changes, whatever the comparison says.
  const as = isOver && !lasting.has(name) ? 'closed' : 'dismissed'
  const because =
    as === 'closed' ? `repaired by ${actor}, and both sides agree` : `accepted by ${actor}`
  await endFinding(db.schema, db, { findingId, because, as })
  return as
}

/** One refund may not end a finding, as after three payments for one order. It then needs an operator again. */
export async function reopenAfterRefund(context: RepairContext, findingId: string): Promise<void> {
  const { db } = context
  const finding = await readFinding(db.schema, db, findingId, false)
  if (finding.state !== 'repairing') return
  const [latest] = await earlierRepairs(db.schema, db, finding.id)
  if (latest === undefined || !['refund', 'retry'].includes(readChoice(latest.choice).name)) return
  for (const feature of context.features)
    if ((await feature.hasRefundEnded?.(context, finding)) === true)
      // If another process has reopened and repaired the finding meanwhile, this repair is already verified.
      await db.query({
        text: `with verified as (update ${db.schema}repairs set verified_at = now()
            where repair_id = $1::uuid and verified_at is null returning finding_id)
          ${reopenSql(db.schema)}
          where finding_id in (select finding_id from verified) and state = 'repairing'`,
        values: [latest.repairId],
      })
}

/** The choices that end a finding even if the provider still disagrees. */
const accepting: ReadonlySet<string> = new Set(['target', 'accept', 'compensate', 'keep'])
/** Those of them that leave the difference in place. */
const lasting: ReadonlySet<string> = new Set(['compensate', 'keep'])

/** Null unless a feature judges the finding. */
async function isSettled(context: RepairContext, finding: FindingRow): Promise<boolean | null> {
  for (const feature of context.features) {
    const settled = (await feature.isSettled?.(context, finding)) ?? null
    if (settled !== null) return settled
  }
  return null
}

async function isAgreed(context: RepairContext, finding: FindingRow): Promise<boolean> {
  const isResolved = await context.isResolved(finding)
  if (isResolved !== null || !endsWhenRecorded(context, finding)) return isResolved === true
  try {
    return (await freshPlan(context, finding, {})).plan === null
  } catch (error) {
    if (error instanceof HookledgerError && error.code.startsWith('HKL_REPAIR_')) return false
    throw error
  }
}

/** Whether the provider shows the payment as fully refunded. */
async function isGivenBack(
  context: RepairContext,
  finding: FindingRow,
  payment: string,
): Promise<boolean> {
  const source = finding.source === null ? null : context.source(finding.source)
  const records = source?.records ?? null
  if (source === null || records === null) return false
  const reference = records.referenceOf('payment', payment, finding.source?.account ?? '')
  if (reference === null) return false
  const record = await fetchRecord(context, source, reference)
  const fact = (record === null ? [] : records.factsOf(record)).find(
    (each): each is PaymentFact => each.fact === 'payment' && each.id === payment,
  )
  return fact !== undefined && fact.refunded >= fact.amount
}

/** The most repairs that one run verifies. */
const atOnce = 200

/** Checks the unverified repairs. */
export async function verifyAll(context: RepairContext, signal?: AbortSignal): Promise<void> {
  for (const feature of context.features) await feature.beforeVerifying?.(context)
  await eachWhileAnswered(await unverifiedRepairs(context, atOnce), signal, async (repair) => {
    await verifyRepair(context, repair)
  })
}
