/** The findings that compare a subscriber's payments with each other: refunded time that still runs, and time that was paid twice. */
import type { Executor } from '../../base/postgres/executor.ts'
import type { Figures } from '../../engine/workflow/decision.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import { finding } from '../rules/finding-kinds.ts'
import { mergedSubjectsSql } from '../rules/overview.ts'
import { readPaidSubscriptions } from '../rules/subscription/payments.ts'
import type { BillingCheckDeps } from '../with-billing.ts'
import { readClock } from './money/read.ts'
import { overlapsOf } from './overlaps.ts'
import { refundedTimes, type RefundedTime } from '../rules/subscription/refunded-time.ts'
import { isLeftBehind } from './removed-sources.ts'

interface Candidate {
  readonly order: string
  readonly subject: string
  /** Whether its `paid_twice` is open or dismissed. */
  readonly isReported: boolean
}

/**
 * Checks these sales, also those of a source that is gone. `renewing` are the refunded ones whose subscription goes on.
 * A finding opens only for time that has not ended, so that an old ledger's history raises none.
 */
export async function checkPaidPeriods(
  deps: BillingCheckDeps,
  tx: Executor,
  ids: readonly string[],
  renewing: readonly string[],
): Promise<Discrepancy[]> {
  const { db, billing } = deps
  const s = db.schema
  if (billing === null) return []
  const candidates = await tx.query<Candidate>({ text: candidatesSql(s), values: [ids] })
  if (candidates.length === 0) return []
  const nowMs = await readClock(s, tx)
  const subjects = candidates.map(({ subject }) => subject)
  const bySubject = await readPaidSubscriptions(s, tx, billing.catalogue, subjects)
  const found: Discrepancy[] = []
  for (const { order, subject, isReported } of candidates) {
    const all = bySubject.get(subject) ?? []
    const overlap = overlapsOf(all).find(
      (each) => each.order === order && (isReported || each.endMs > nowMs),
    )
    if (overlap !== undefined) {
      const { earlier: earlier_order, older, refund, amount } = overlap
      const figures = { order, earlier_order, subject, older, refund, amount }
      found.push(discrepancy(finding('paid_twice', `order:${order}`, figures), { orderId: order }))
    }
    for (const time of refundedTimes(all, nowMs).filter(({ sale }) => sale === order)) {
      const isUnpaid = time.isOwn && time.paidUntil === undefined && renewing.includes(order)
      if (!time.isLong && !isUnpaid) continue
      const about = time.isOwn ? `order:${order}` : `order:${order}:${time.subscription.order}`
      const figures = await figuresOf(deps, tx, time)
      found.push(discrepancy(finding('refunded_but_running', about, figures), { orderId: order }))
    }
  }
  return found
}

/** Sales of a subscription that were returned, or whose subject may have a subscription at another source. */
function candidatesSql(s: string): string {
  return `select o.order_id as "order", o.subject, r.is_reported as "isReported"
    from unnest($1::text[]) k(id) cross join lateral (select * from ${s}orders where order_id = k.id collate "C"
      and workflow like 'billing-%-sale' and subject is not null offset 0) o
    cross join lateral (select data from ${s}fulfillment_effects where order_id = o.order_id and effect_type = 'sale'
      and data ->> 'subscription' is not null offset 0) f
    cross join lateral (select exists (select from ${s}findings x
      where x.order_id = o.order_id and x.kind || '' = 'paid_twice' and x.state <> 'closed' offset 0) as is_reported offset 0) r
    where case when r.is_reported then true
      when not exists (select from jsonb_array_elements(f.data -> 'lines') line
        where (line #>> '{period,end}')::timestamptz > ${s}billing_time()) then false
      else o.state in ('refunded', 'lost')
        or exists (select from ${s}fulfillment_effects where order_id = o.order_id and effect_type = 'refund' offset 0) or exists (select from ${s}orders p
        where p.subject = any (${mergedSubjectsSql(s, 'o.subject')}) and p.workflow like 'billing-%-subscription'
          and p.order_id <> split_part(o.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription')
          and (p.source_id <> o.source_id or exists (select from ${s}source_accounts where key_accepted_at is not null)) offset 0) end`
}

/** The evidence selects the advice: to lower what is `partly_paid`, to wait for `paid_until`, to cancel now, or to repair where no provider can do that. */
async function figuresOf(
  deps: BillingCheckDeps,
  tx: Executor,
  { sale, subscription: { order, subject }, paidUntil, isPartlyPaid }: RefundedTime,
): Promise<Figures> {
  const figures = { order: sale, subscription: order, subject }
  if (isPartlyPaid) return { ...figures, partly_paid: true }
  if (paidUntil !== undefined) return { ...figures, paid_until: paidUntil }
  const { adapter } =
    deps.billing?.providers.find(({ provider }) => order.startsWith(`${provider}:`)) ?? {}
  const canCancel =
    adapter?.actions?.supports?.includes('endNow') && !(await isLeftBehind(deps, tx, order))
  return { ...figures, ends_by: canCancel ? 'cancel' : 'repair' }
}
