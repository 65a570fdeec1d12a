/**
 * Results, under the lease that they belong to: one statement for all that came in meanwhile. A result
 * whose lease is lost is recorded as late and moves nothing, except that the proof of a call having been
 * done ends an operation of which nobody knew.
 */
import { callCodeIn } from '../../../base/core/codes-in-text.ts'
import { codeOfStatus, storedCodeSql, type FailureCode } from '../../../base/core/failure-codes.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import { runParts } from '../../../base/postgres/write-parts.ts'
import {
  traitsOf,
  type DispatchContext,
  type FinishedAttempt,
  type LeasedOperation,
} from '../dispatch/dispatch-context.ts'
import { findingParts, type OperationFinding } from '../findings.ts'
import { lateProofs, settleLate } from './late.ts'
import { sentStep, stepAfter, type AttemptOutcome, type Step } from './next-step.ts'
import { receiptJson } from '../receipt-json.ts'
import { scheduleCalls, slowCallsMs, type SlowCall } from '../slow-retries.ts'
import { unparkOrders } from './unpark.ts'

/** An attempt, and what follows from it. */
export interface SettledAttempt extends FinishedAttempt {
  readonly step: Step
  /** Whether its lease held, so that the step was written. */
  readonly held: boolean
  /** Its answer came after its lease, and ended the operation nevertheless. */
  readonly lateProof: boolean
}

/** Most of an answer that is kept, in bytes. */
const answerBytes = 4096
/** Most of an error that is kept, in characters. */
const errorLength = 500

/** Writes what attempts came to. Runs under the destination's lock. */
export async function settleAttempts(
  ctx: DispatchContext,
  tx: Executor,
  finished: readonly FinishedAttempt[],
): Promise<readonly SettledAttempt[]> {
  if (finished.length === 0) return []
  const traits = traitsOf(ctx.destination)
  const stepped = finished.map((attempt): SteppedAttempt => {
    const { standing, leasedAt } = attempt.operation
    const keyAgeMs =
      standing.keyAgeMs === null ? null : standing.keyAgeMs + (attempt.finishedAt - leasedAt)
    // A slow retry is one call, also if it meets a rate limit.
    const own = isSlowRetry(attempt.operation) ? { ...traits, outlastsRateLimit: false } : traits
    const step = stepAfter({ ...standing, keyAgeMs }, attempt.outcome, own, Math.random())
    return { ...attempt, step }
  })
  // a proof of an earlier call weighs more than a later refusal
  const open = stepped.flatMap(({ operation, step }) =>
    step.state !== 'sent' && operation.number > 1 ? [operation] : [],
  )
  const proofs = await lateProofs(ctx.db.schema, tx, open)
  const attempts = stepped.map((attempt) => {
    const receipt = proofs.get(attempt.operation.operationId)
    return receipt === undefined ? attempt : { ...attempt, step: sentStep(receipt) }
  })
  const held = await writeSteps(ctx, tx, attempts)
  const settled: SettledAttempt[] = []
  for (const attempt of attempts) {
    const isHeld = held.has(holding(attempt.operation))
    const lateProof = !isHeld && (await settleLate(ctx, tx, attempt))
    settled.push({ ...attempt, held: isHeld, lateProof })
  }
  await writeFindings(ctx, tx, settled)
  await scheduleCalls(ctx.db.schema, tx, settled.flatMap(slowCallOf))
  if (ctx.destination.contract.sequence === 'order')
    await unparkOrders(ctx.db.schema, tx, ctx.name, endedOrders(settled))
  return settled
}

/** An operator's retry clears the flag, so only a slow retry has one without being uncertain. */
function isSlowRetry({ flagged, standing }: LeasedOperation): boolean {
  return flagged && !standing.uncertain
}

function slowCallOf({ operation, step, held }: SettledAttempt): SlowCall[] {
  const { operationId, ageMs } = operation
  return held && step.slowInMs && ageMs < slowCallsMs ? [{ operationId, inMs: step.slowInMs }] : []
}

function endedOrders(settled: readonly SettledAttempt[]): string[] {
  return settled.flatMap(({ operation: { orderId }, step, held, lateProof }) =>
    orderId !== null && ((held && step.state === 'sent') || lateProof) ? [orderId] : [],
  )
}

/** An operation under a lease: a database that went back gives a lease's number again, to another operation. */
export function holding({
  operationId,
  lease,
}: Pick<LeasedOperation, 'operationId' | 'lease'>): string {
  return `${operationId} ${lease}`
}

interface SteppedAttempt extends FinishedAttempt {
  readonly step: Step
}

/**
 * One statement: where each operation goes on, the answers, and the orders to be looked at. Answers with the
 * leases that held; an operation may come twice, with the result of a lease that is lost and of its own. An attempt that
 * this database does not know is none: where it went back under a call, its number is given again, to somebody else's.
 */
async function writeSteps(
  { db: { schema: s } }: DispatchContext,
  tx: Executor,
  attempts: readonly SteppedAttempt[],
): Promise<ReadonlySet<string>> {
  const answered = attempts.filter(({ outcome }) => outcome.kind !== 'died')
  const rows = await tx.query<{ holding: string }>({
    // the steps are read once: a cast inside of the update would read all of them for each row
    text: `with steps as materialized (select $1::text::jsonb as all_steps),
      held as materialized (
        select operation_id, ${holdingSql('o')} as holding from ${s}outbox_operations o
        where operation_id = any ($2::uuid[]) and (select all_steps from steps) ? ${holdingSql('o')}),
      settled as (
        update ${s}outbox_operations o set
          (state, next_attempt_at, receipt, last_error, first_attempt_at, key_generation, lookups, flagged, finished_at,
            uncertain_since, calls, error_code) = (
            select n.state, clock_timestamp() + n.next_ms * interval '1 millisecond', n.receipt, n.error,
              case when n.new_window then null else o.first_attempt_at end,
              o.key_generation + case when n.new_generation then 1 else 0 end, n.lookups, n.flagged,
              case when n.state = 'sent' then now() end,
              case when n.state = 'uncertain' then coalesce(o.uncertain_since, clock_timestamp()) end,
              greatest(0, o.calls - coalesce(n.uncalled, 0)), ${storedCodeSql('n.code', 'n.error')}
            from jsonb_to_record((select all_steps from steps) -> ${holdingSql('o')}) as n(state text, next_ms double precision,
              receipt jsonb, error text, code text, new_window boolean, new_generation boolean, lookups integer, flagged boolean, uncalled integer)),
          lease = null, leased_until = null, leased_by = null
        where o.operation_id = any (array(select operation_id from held)) and (select all_steps from steps) ? ${holdingSql('o')}
        returning o.order_id, o.state),
      answered as (
        insert into ${s}outbox_answers (attempt_id, outcome, status, error, answer, late, receipt)
        select attempt_id, outcome, status, error, decode(answer, 'hex'), late, case when late then receipt::jsonb end
        from (select n.*, ${holdingSql('n')} <> all (array(select holding from held)) as late
          from unnest($3::bigint[], $4::bigint[], $5::text[], $6::integer[], $7::text[], $8::text[], $9::text[], $10::uuid[])
            as n(attempt_id, lease, outcome, status, error, answer, receipt, operation_id) offset 0) n
        where exists (select from ${s}outbox_attempts a where a.attempt_id = n.attempt_id and a.operation_id = n.operation_id)
        order by attempt_id on conflict (attempt_id) do nothing),
      woken as (
        insert into ${s}outbox_wakes (order_id)
        select order_id from settled where order_id is not null and state in ('sent', 'dead'))
      select holding from held`,
    repeated: true,
    values: [
      JSON.stringify(Object.fromEntries(attempts.map(stepEntry))),
      attempts.map(({ operation }) => operation.operationId),
      answered.map(({ operation }) => operation.attemptId),
      answered.map(({ operation }) => operation.lease),
      answered.map(({ outcome }) => outcome.kind),
      answered.map(({ outcome }) => statusOf(outcome)),
      answered.map(({ outcome }) => errorOf(outcome)),
      answered.map(({ outcome }) => answerOf(outcome)),
      answered.map(({ outcome }) => ('receipt' in outcome ? receiptJson(outcome.receipt) : null)),
      answered.map(({ operation }) => operation.operationId),
    ],
  })
  return new Set(rows.map((row) => row.holding))
}

/** The same of a row. */
function holdingSql(row: string): string {
  return `(${row}.operation_id::text || ' ' || ${row}.lease::text)`
}

function stepEntry({
  operation,
  outcome,
  step,
}: SteppedAttempt): [string, Record<string, unknown>] {
  return [
    holding(operation),
    {
      state: step.state,
      next_ms: step.nextInMs,
      receipt: step.receipt === null ? null : JSON.parse(receiptJson(step.receipt)),
      error: step.error === null ? null : storable(step.error.slice(0, errorLength)),
      code: step.error === null ? null : codeOf(outcome),
      new_window: step.newWindow,
      new_generation: step.newGeneration,
      lookups: step.lookups,
      uncalled: step.uncalled,
      flagged: step.finding !== null || (operation.flagged && step.state === 'uncertain'),
    },
  ]
}

/** An outcome with neither a code nor a status has only the words of the app's own destination, or says nothing. */
function codeOf(outcome: AttemptOutcome): FailureCode {
  const own = 'errorCode' in outcome ? outcome.errorCode : undefined
  return own ?? codeOfStatus(statusOf(outcome)) ?? callCodeIn(errorOf(outcome) ?? '')
}

/** The HTTP status that an outcome came with. */
export function statusOf(outcome: AttemptOutcome): number | null {
  return 'status' in outcome && Number.isSafeInteger(outcome.status)
    ? (outcome.status ?? null)
    : null
}

/** What an outcome says went wrong, short enough to be kept. */
export function errorOf(outcome: AttemptOutcome): string | null {
  return 'error' in outcome ? storable(String(outcome.error).slice(0, errorLength)) : null
}

/** What is kept of the answer, in hexadecimal digits. */
export function answerOf(outcome: AttemptOutcome): string | null {
  if (!('answer' in outcome) || outcome.answer === undefined) return null
  return Buffer.from(outcome.answer.subarray(0, answerBytes)).toString('hex')
}

async function writeFindings(
  ctx: DispatchContext,
  tx: Executor,
  settled: readonly SettledAttempt[],
): Promise<void> {
  const found: OperationFinding[] = []
  const over: string[] = []
  for (const { operation, outcome, step, held } of settled) {
    // A slow retry that fails leaves its finding as it is, so that nobody is notified again.
    if (!held || (isSlowRetry(operation) && step.slowInMs)) continue
    if (isSlowRetry(operation) || (operation.flagged && step.state !== 'uncertain'))
      over.push(operation.operationId)
    if (step.finding === null) continue
    const { operationId, orderId, number } = operation
    found.push({
      kind: step.finding,
      operationId,
      orderId,
      figures: {
        operation: operationId,
        destination: ctx.name,
        status: statusOf(outcome),
        attempts: number,
        ...(step.slowInMs && operation.ageMs < slowCallsMs && { retried: true }),
      },
    })
  }
  // closed first, in a statement of its own: one that was uncertain and is dead now has both kinds
  if (over.length > 0) await runParts(tx, findingParts(ctx, [], over))
  if (found.length > 0) await runParts(tx, findingParts(ctx, found, []))
}
