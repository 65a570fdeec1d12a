/** Stores and reads repairs, with their audit entries and the state of their findings. */
import { toJson } from '../../../base/core/json.ts'
import { insertActions } from '../../../engine/ledger/operator-actions.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import { activePairs } from './draft.ts'
import type { RepairDecision } from './repair-decision.ts'
import { acceptSql, closeSql, startRepairSql } from '../../../base/core/finding-states.ts'

/** A stored repair. */
export interface RecordedRepair {
  /** The plan's id. */
  readonly repairId: string
  readonly findingId: string
  readonly kind: string
  readonly choice: string
  readonly orderId: string | null
  readonly decisionId: bigint | null
  readonly reason: string
  readonly actor: string
  /** The order's state before and after. Null without an order. */
  readonly from: string | null
  readonly to: string | null
  readonly appliedAt: Date
  readonly verifiedAt: Date | null
}

interface RepairRow extends Omit<RecordedRepair, 'decisionId' | 'appliedAt' | 'verifiedAt'> {
  readonly decision_id: string | null
  readonly applied_at: Date | string
  readonly verified_at: Date | string | null
}

/** Reads a repair by its plan's id. */
export async function recordedRepair(
  schema: string,
  tx: Pick<Executor, 'query'>,
  repairId: string,
): Promise<RecordedRepair | null> {
  const [row] = await tx.query<RepairRow>({
    text: `select r.repair_id::text as "repairId", r.finding_id::text as "findingId", f.kind, coalesce(r.plan ->> 'choice', '') as choice,
        r.order_id as "orderId", r.decision_id, r.reason, r.actor, r.previous_state ->> 'state' as "from", r.new_state ->> 'state' as "to",
        r.applied_at, r.verified_at
      from ${schema}repairs r join ${schema}findings f on f.finding_id = r.finding_id where r.repair_id = $1::uuid`,
    values: [repairId],
  })
  if (row === undefined) return null
  const { decision_id: decision, applied_at: applied, verified_at: verified, ...rest } = row
  return {
    ...rest,
    decisionId: decision === null ? null : BigInt(decision),
    appliedAt: new Date(applied),
    verifiedAt: verified === null ? null : new Date(verified),
  }
}

/** Writes the audit entry and the finding's state. The caller has locked the finding. */
export async function startRepair(
  schema: string,
  tx: Executor,
  { draft: { plan }, by, decisionId }: RepairDecision,
): Promise<void> {
  const order = plan.order?.id ?? null
  await tx.query({
    text: `with act as (
        ${insertActions(schema)}
        values ('repair apply', 'finding:' || $1::uuid::text, $2, $3, $4::text::jsonb))
      ${startRepairSql(schema)} where finding_id = $1::uuid`,
    values: [
      plan.findingId,
      storable(by.reason),
      by.actor,
      storable(toJson({ repair: plan.id, choice: plan.choice, order, decision: decisionId })),
    ],
  })
}

/** Writes the repair. Call it after the hooks, because only then is the new state of the app's row known. */
export async function recordRepair(
  schema: string,
  tx: Executor,
  { draft: { plan, change }, by, decisionId }: RepairDecision,
  outside: Readonly<Record<'before' | 'after', object>>,
): Promise<void> {
  await tx.query({
    text: `insert into ${schema}repairs (repair_id, finding_id, plan, reason, actor, order_id, previous_state, new_state, decision_id)
      values ($1::uuid, $2::uuid, $3::text::jsonb, $4, $5, $6, $7::text::jsonb, $8::text::jsonb, $9::bigint)`,
    values: [
      plan.id,
      plan.findingId,
      storable(toJson(plan)),
      storable(by.reason),
      by.actor,
      plan.order?.id ?? null,
      storable(toJson({ ...stateOf(change?.before), ...outside.before })),
      storable(toJson({ ...stateOf(change?.after), ...outside.after })),
      decisionId.toString(),
    ],
  })
}

/** The snapshot of an order that a repair stores before and after its change. */
function stateOf(ledger: OrderLedger | undefined): Readonly<Record<string, unknown>> {
  if (ledger === undefined || !ledger.stored) return {}
  const { id: order, state, version } = ledger
  return { order, state, version, active: activePairs(ledger).sort() }
}

/** How a finding ends. */
export interface FindingEnd {
  readonly findingId: string
  readonly because: string
  /**
   * `closed` means that the ledger and the provider agree. `dismissed` means that an operator accepts this
   * evidence, and other evidence reopens it.
   */
  readonly as: 'closed' | 'dismissed'
}

/** Ends a finding and marks its repairs as verified, in one statement. Returns false if it had already ended. */
export async function endFinding(
  schema: string,
  tx: Pick<Executor, 'query'>,
  end: FindingEnd,
): Promise<boolean> {
  const rows = await tx.query({
    text: `with verified as (
        update ${schema}repairs set verified_at = now()
        where finding_id = $1::uuid and verified_at is null)
      ${(end.as === 'closed' ? closeSql : acceptSql)(schema, '$2')}
      where finding_id = $1::uuid and state in ('open', 'repairing')
      returning 1`,
    values: [end.findingId, storable(end.because)],
  })
  return rows.length > 0
}
