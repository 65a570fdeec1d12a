/**
 * What an attempt at an action knows, and how it reports to the outbox and to operators.
 *
 * Every attempt first fetches what the provider has, and sends only what is missing. If that shows
 * no trace of an earlier call:
 *
 * - A change, cancellation or resumption is sent again after ten minutes, because the first call
 *   may still be running. On Stripe, an event with the call's idempotency key proves that it was
 *   accepted. Elsewhere, `operation_uncertain` opens instead if an invoice has appeared since a
 *   change was recorded.
 * - A refund on Stripe is sent again under the same idempotency key.
 * - A full refund elsewhere is sent again after ten minutes, because the provider would refuse a
 *   second one.
 * - A partial refund elsewhere is never sent again, and `operation_uncertain` opens after ten
 *   minutes. On Lemon Squeezy this follows every lost response, because its refunds have no ids.
 *
 * A call is sent again at most five times after such a wait, and then `operation_uncertain` opens.
 */
import type { FailureCode } from '../../base/core/failure-codes.ts'
import type { BillingActions, Loss } from '../rules/actions.ts'
import type { Refusal } from '../rules/action-endings.ts'
import { lossesAsFields } from '../rules/commands/losses.ts'
import { findingsPart } from '../../engine/ledger/findings.ts'
import type { CallOutcome, LookupOutcome } from '../../engine/outbox/destination.ts'
import { runParts } from '../../base/postgres/write-parts.ts'
import type { Figures } from '../../engine/workflow/decision.ts'
import { finding, type FindingKind } from '../rules/finding-kinds.ts'
import type { FindingDraft } from '../../engine/workflow/outcome.ts'
import type { ProviderApi } from '../../engine/workflow/provider-reads/provider-api.ts'
import { explained, type BillingParts } from './sellers.ts'

/** What the destinations of actions need. */
export type AttemptParts = Pick<BillingParts, 'config' | 'database' | 'installation' | 'signals'>

/** What earlier attempts left. */
interface History {
  readonly order: string
  readonly ageMs: number
  readonly sinceCallMs: number
  /** How often a lookup has found that a call had no effect. */
  readonly absences: number
  /** The `status` of each earlier call's outcome, or 0 for one whose process died. */
  readonly statuses: readonly (number | null)[]
}

/** One attempt at an operation. */
export interface Attempt extends History {
  readonly parts: AttemptParts
  readonly source: string
  readonly actions: BillingActions
  readonly calls: ProviderApi
  readonly api: unknown
  readonly operation: string
  readonly key: string
}

/** Calls and looks up one kind of operation. If either throws, it has sent nothing. */
export interface Attempts<Request> {
  call(attempt: Attempt, request: Request): Promise<CallOutcome>
  lookup(attempt: Attempt, request: Request): Promise<LookupOutcome>
}

/** A call that timed out may still be running at the provider for this long. */
export const inFlightMs: number = 10 * 60_000
const mostResends = 5

/** Without idempotency keys every call starts a new window, so `first_attempt_at` is the last call. */
export async function historyOf(parts: AttemptParts, operation: string): Promise<History> {
  const db = parts.database()
  const s = db.schema
  const [row] = await db.query<History>({
    text: `select o.order_id as "order", extract(epoch from now() - o.created_at)::float8 * 1000 as "ageMs",
        extract(epoch from now() - o.first_attempt_at)::float8 * 1000 as "sinceCallMs", h.absences, h.statuses
      from ${s}outbox_operations o cross join lateral (
        select count(*) filter (where w.outcome = 'absent')::integer as absences,
          coalesce(jsonb_agg(case when w.attempt_id is null then 0 else w.status end)
            filter (where a.kind = 'call' and a.number < o.attempts), '[]') as statuses
        from ${s}outbox_attempts a left join ${s}outbox_answers w using (attempt_id)
        where a.operation_id = o.operation_id) h
      where o.operation_id = $1::uuid`,
    values: [operation],
  })
  return row as History
}

/** The text of an error, and the wait that the provider asked for. */
export function failureOf(
  calls: ProviderApi,
  cause: unknown,
): {
  readonly error: string
  readonly errorCode: FailureCode | undefined
  readonly retryAfterMs?: number
} {
  const found = calls.failureOf(cause)
  const retryAfterMs = found.kind === 'later' ? found.retryAfterMs : null
  return {
    error: explained(found),
    errorCode: found.errorCode,
    ...(retryAfterMs !== null && { retryAfterMs }),
  }
}

/** What the error of a write means for its operation. */
export function afterFailure({ actions, calls }: Attempt, cause: unknown): CallOutcome {
  const kind = actions.failureOf(cause)
  const failure = failureOf(calls, cause)
  if (kind === 'retry' || kind === 'uncertain') return { kind, ...failure }
  if (calls.failureOf(cause).needsPaymentMethod === true) {
    const detail = `the customer has no payment method: send the buyer to billing.portal with flow: 'payment_method' (${failure.error})`
    return refused({ code: 'no_payment_method', detail })
  }
  if (kind !== 'declined') return refused({ code: 'provider', detail: failure.error })
  const advice = actions.needsAuthentication?.(cause)
    ? "the card demands 3-D Secure, which this change cannot wait for: pass prorate: 'next_invoice' or when: 'period_end'"
    : 'the payment failed: have the buyer update the card in billing.portal'
  return refused({ code: kind, detail: `${advice} (${failure.error})` })
}

export function refused(refusal: Refusal, losses?: readonly Loss[]): CallOutcome {
  const lost = refusal.code === 'would_lose' && lossesAsFields(losses)
  return { kind: 'sent', receipt: { status: 'refused', ...refusal, ...lost } }
}

/** The outcome of a lookup that found no trace of the call. */
export function notShown(
  { sinceCallMs, absences }: Attempt,
  isRepeatable: boolean,
  error = 'the provider does not show it',
): LookupOutcome {
  if (sinceCallMs < inFlightMs) return { kind: 'no_answer', error: `${error} yet` }
  if (isRepeatable && absences < mostResends) return { kind: 'absent' }
  return { kind: 'no_answer', error, needsOperator: true }
}

/** A purchase's attempt has no order. */
type Reporter = Pick<Attempt, 'parts' | 'operation'> & { readonly order?: string }

/** Opens a finding about the attempt's operation, and names that among its figures. */
export function flagOperation(by: Reporter, kind: FindingKind, figures: Figures): Promise<void> {
  const { operation } = by
  return openFinding(by, finding(kind, `operation:${operation}`, { operation, ...figures }))
}

/** Opens a finding about the attempt's order. */
export async function openFinding({ parts, order }: Reporter, draft: FindingDraft): Promise<void> {
  const db = parts.database()
  const part = findingsPart(db.schema, (await parts.installation()).id, parts.config.findings, [
    { draft, source: 'outbox', orderId: order ?? null, eventKey: null },
  ])
  if (part !== null) await db.transaction((tx) => runParts(tx, [part]))
}
