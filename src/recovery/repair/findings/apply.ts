/**
 * Applies a plan in one transaction, so that its event, decision, changes and audit entry commit together. The
 * plan is made again under the order's lock, and is applied only if it is identical.
 */
import { HookledgerError } from '../../../base/core/errors.ts'
import { reach } from '../../../base/core/failpoints.ts'
import { toJson } from '../../../base/core/json.ts'
import type { ActReason } from '../../../base/core/recorded-text.ts'
import { EventFailure } from '../../../engine/worker/batch-failure.ts'
import { runEffectSql } from '../../../engine/worker/run/effects.ts'
import { storeOwnEvent } from '../../../engine/inbox/own-event.ts'
import { wakeParts } from '../../../engine/inbox/wake-parts.ts'
import type { FoundDiscrepancy } from '../../../engine/ledger/findings.ts'
import { registerStates } from '../../../engine/ledger/register.ts'
import { operationParts } from '../../../engine/outbox/record/operations-part.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { keyedPlans } from '../../../base/postgres/keyed-plans.ts'
import type { WritePart } from '../../../base/postgres/write-parts.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import { DecideAgain } from '../../../engine/workflow/define/built-in.ts'
import { differences } from '../../../engine/workflow/play/difference.ts'
import type { OrderLedger, SourceName } from '../../../engine/workflow/order.ts'
import type { Outcome } from '../../../engine/workflow/outcome.ts'
import { NothingToDo, type OrderChange } from './draft.ts'
import { readFinding, type FindingRow } from './finding.ts'
import { makeDraft } from './make-draft.ts'
import type { RepairPlan } from './plan.ts'
import type { Answers, RepairChoice, RepairContext } from './ports.ts'
import { outcomeOf, type RepairDecision } from './repair-decision.ts'
import { recordedRepair, recordRepair, startRepair, type RecordedRepair } from './record.ts'
import { columnsOf } from '../../../base/postgres/columns.ts'

/** The result of the transaction. */
export type Applied =
  | { readonly kind: 'applied'; readonly repair: RecordedRepair; readonly outcome: Outcome }
  /** It had been applied already, so nothing changed. */
  | { readonly kind: 'recorded'; readonly repair: RecordedRepair }

/** A plan, and what it was made from. */
export interface ApplyInput {
  readonly plan: RepairPlan
  readonly asked: RepairChoice
  readonly answers: Answers
  readonly by: ActReason
}

/**
 * @throws OrderHeld if another transaction has locked the order, in which case the caller retries
 * @throws HookledgerError HKL_REPAIR_CHANGED if anything differs from the plan, or HKL_FINDING_NOT_OPEN
 */
export async function applyInTransaction(
  context: RepairContext,
  tx: Executor,
  { plan, asked, answers, by }: ApplyInput,
): Promise<Applied> {
  const s = context.db.schema
  await reach('P2')
  const earlier = await recordedRepair(s, tx, plan.id)
  if (earlier !== null) return { kind: 'recorded', repair: earlier }
  const [decisionId = 0n] = await context.ledger.newDecisionIds(tx, 1)
  const unlocked = await readFinding(s, tx, plan.findingId, false)
  const given = { finding: unlocked, answers, asked, decisionId, writes: true }
  const draft = await makeDraft(context, tx, given).catch((error: unknown) => {
    throw error instanceof NothingToDo ? changed(plan, ['no repair is needed now']) : error
  })
  // The order is locked before the finding, as in a worker.
  const finding = await readFinding(s, tx, plan.findingId, true)
  const meanwhile = await recordedRepair(s, tx, plan.id)
  if (meanwhile !== null) return { kind: 'recorded', repair: meanwhile }
  await requireOpen(s, tx, finding)
  if (draft.plan.id !== plan.id) throw changed(plan, planDifferences(draft.plan, plan))
  const eventKey = await storeOwnEvent(context.db, tx, context.environment, {
    via: 'repair',
    eventId: plan.id,
    eventType: `repair.${finding.kind}`,
    body: storable(toJson(plan)),
  })
  if (eventKey === null) throw changed(plan, ['an event of this id is stored already'])
  const decision = { finding, draft, decisionId, eventKey, by }
  const outcome = outcomeOf(context, decision)
  const before = await outsideState(context, tx, decision)
  await startRepair(s, tx, decision)
  await reach('P3')
  await write(context, tx, decision, outcome)
  for (const each of context.features) await each.afterWrite?.(context, tx, finding, plan.choice)
  await recordRepair(s, tx, decision, { before, after: await outsideState(context, tx, decision) })
  await reach('P4')
  const repair = await recordedRepair(s, tx, plan.id)
  if (repair === null) throw changed(plan, ['the row of the repair is gone'])
  return { kind: 'applied', repair, outcome }
}

async function outsideState(
  { features }: RepairContext,
  tx: Executor,
  { draft: { change } }: RepairDecision,
): Promise<object> {
  const state = {}
  if (change !== null)
    for (const each of features) Object.assign(state, await each.outsideState?.(tx, change))
  return state
}

/** Settings of the transaction, sent together with BEGIN. */
export function repairSetup({ limits }: RepairContext): string {
  return [
    `set local lock_timeout = ${Math.trunc(limits.lockTimeoutMs)}`,
    `set local statement_timeout = ${Math.trunc(limits.statementTimeoutMs)}`,
    keyedPlans,
  ].join('; ')
}

/** @throws HookledgerError HKL_FINDING_NOT_OPEN with the reason and the last actor */
export async function requireOpen(
  schema: string,
  tx: Pick<Executor, 'query'>,
  finding: FindingRow,
): Promise<void> {
  if (finding.state === 'open' || finding.state === 'repairing') return
  // The buyer of a hold still waits after a dismissal, unless a repair has ended it.
  const isHold = finding.kind === 'payment_held' || finding.kind === 'payment_without_order'
  if (isHold && finding.state === 'dismissed' && finding.closedBecause === null) return
  // The latest action of an operator or rule that could have ended the finding.
  const [act] = await tx.query<{ act: string; actor: string; at: Date | string }>({
    text: `select act, actor, acted_at as at from ${schema}operator_acts
      where target = 'finding:' || $1::text and act in ('repair apply', 'findings dismiss')
      order by act_id desc limit 1`,
    values: [finding.id],
  })
  const who = act ? ` (${act.act} by ${act.actor}, ${new Date(act.at).toISOString()})` : ''
  throw new HookledgerError(
    'HKL_FINDING_NOT_OPEN',
    `problem ${finding.id} is ${finding.state}${finding.closedBecause === null ? '' : `, because ${finding.closedBecause}`}${who}: there is nothing to repair`,
  )
}

/** The differences between a new plan and an earlier one, one per line. */
export function planDifferences(now: RepairPlan, planned: RepairPlan): string[] {
  const told = ({ id: _, summary: __, choices: ___, ...content }: RepairPlan): object => content
  return differences(told(now), told(planned))
}

/** @returns HKL_REPAIR_CHANGED with the differences */
export function changed({ findingId }: RepairPlan, what: readonly string[]): HookledgerError {
  const why =
    what.length === 0
      ? "nothing was applied: the plan's id was edited or its underlying data changed; create a new plan"
      : `something changed since the plan was made, and nothing was applied (${what.join('; ')})`
  return new HookledgerError('HKL_REPAIR_CHANGED', `${why}: hookledger repair plan ${findingId}`)
}

async function write(
  context: RepairContext,
  tx: Executor,
  { draft, eventKey, by, finding }: RepairDecision,
  outcome: Outcome,
): Promise<void> {
  const { change } = draft
  const before = new Map<string, OrderLedger>()
  const after = new Map<string, OrderLedger>()
  if (change !== null) {
    await registerStates(context.db, tx, change.workflow)
    before.set(change.before.id, change.before)
    after.set(change.before.id, change.after)
    await learn(context, tx, change)
  }
  const recordedAs = { kind: 'repaired' as const, eventKey, supersedes: null }
  const further = furtherPayments(change, outcome)
  await context.ledger.apply(
    tx,
    {
      decided: [
        { outcome, attempts: 1, recorded: true, recordedAs },
        ...further.map((each) => ({ outcome: each, attempts: 1, recorded: false })),
      ],
      before,
      after,
      findings: foundBesides(change, finding),
      closedFindings: [],
      actor: by.actor,
    },
    [
      ...operationParts(context, [{ outcome }]),
      ...wakeParts(context.db.schema, wakesOf(change)),
      ...(change?.voided.length ? [voidedPart(context.db.schema, change, outcome.decisionId)] : []),
    ],
  )
  await writeExpected(context.db.schema, tx, draft.plan)
  await runEffects(context, tx, outcome, after)
  if (draft.refund === null || draft.refund.isAddedByEffect) return
  const { to, key, body } = draft.refund
  const order = change === null ? {} : { order: change.before.id }
  const added = await context.addOperation(tx, { to, key, body, ...order })
  if (added === 'existed') throw changed(draft.plan, ['the payment is already being refunded'])
}

/**
 * Runs the effects' `apply` functions. An error undoes the whole repair, except that `DecideAgain` repeats the
 * effects.
 */
async function runEffects(
  context: RepairContext,
  tx: Executor,
  outcome: Outcome,
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<void> {
  let isUndone = false
  const attempt: Executor = {
    ...tx,
    onEnd: (listener) => tx.onEnd?.((end) => listener(isUndone ? 'rolled_back' : end)),
  }
  await tx.query({ text: 'savepoint hookledger_effects' })
  try {
    await runEffectSql(context, attempt, outcome, orders)
  } catch (error) {
    if (!(error instanceof EventFailure)) throw error
    const { cause } = error
    if (cause instanceof DecideAgain) {
      isUndone = true
      await tx.query({ text: 'rollback to savepoint hookledger_effects' })
      return runEffects(context, tx, outcome, orders)
    }
    throw new HookledgerError(
      'HKL_REPAIR_IMPOSSIBLE',
      `the SQL of an effect failed, and nothing was applied: ${cause instanceof Error ? cause.message : 'no reason given'}`,
      { cause },
    )
  }
}

/** The order is locked, and the ledger's statement leaves these two columns as they are. */
async function writeExpected(s: string, tx: Executor, { order }: RepairPlan): Promise<void> {
  if (order === null || order.expected === null) return
  const { to } = order.expected
  await tx.query({
    text: `update ${s}orders set expected_amount = $2::bigint, currency = $3 where order_id = $1`,
    values: [order.id, to?.amount.toString() ?? null, to?.currency ?? null],
  })
}

/** Marks payments as not applied. Their order is locked, so they cannot have changed since they were read. */
function voidedPart(s: string, { voided, before }: OrderChange, decisionId: bigint): WritePart {
  return {
    name: 'voided',
    sql: `voided as (
        update ${s}ledger_payments p set applied = false, decision_id = :4::bigint
        from unnest(:1::integer[], :2::text[]) as n(source_id, payment_id)
        where p.source_id = n.source_id and p.payment_id = n.payment_id and p.order_id = :3 and p.applied
        returning 1)`,
    values: [...columnsOf(voided, 'sourceId', 'id'), before.id, decisionId.toString()],
    expected: voided.length,
  }
}

/** One decision can record several payments, and each needs its own row. */
function furtherPayments(change: OrderChange | null, outcome: Outcome): Outcome[] {
  return (change?.payments ?? []).slice(1).map(({ sourceId, row, applies }) => ({
    ...outcome,
    event: { ...outcome.event, sourceId },
    payment: row,
    appliesPayment: applies,
    effects: [],
    operations: [],
  }))
}

function foundBesides(change: OrderChange | null, { source, id }: FindingRow): FoundDiscrepancy[] {
  if (change === null || source === null) return []
  const text = `${source.provider}:${source.account}:${source.environment}`
  return change.findings
    .filter((draft) => draft.about !== `finding:${id}`)
    .map((draft) => ({ draft, source: text, orderId: change.before.id, eventKey: null }))
}

async function learn(context: RepairContext, tx: Executor, change: OrderChange): Promise<void> {
  const orderId = change.before.id
  const names = change.learned.map((name) => ({ ...name, orderId }))
  // An order that the repair opens also needs its id as a name.
  const own = change.before.stored ? [] : [{ sourceId: 0, kind: 'order', value: orderId, orderId }]
  const [conflict] = await context.ledger.writeNames(tx, [...own, ...names])
  if (conflict === undefined) return
  throw new HookledgerError(
    'HKL_REPAIR_CHANGED',
    `${conflict.kind} ${conflict.value} now belongs to another order, so nothing was applied: create a new plan`,
  )
}

function wakesOf(change: OrderChange | null): SourceName[] {
  if (change === null || change.after.version === change.before.version) return []
  return [{ sourceId: 0, kind: 'order', value: change.before.id }, ...change.learned]
}
