/** Finds the sales whose buyer is owed a failed refund, or got money back twice. */
import { isSettledSaleSql } from '../../engine/ledger/hand-deliveries.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import type { Flag } from '../../engine/workflow/decision.ts'
import { flaggedFinding } from '../../engine/workflow/finding-kinds.ts'
import { refundKinds } from '../../engine/workflow/kinds/refunds.ts'
import type { OrderLedger } from '../../engine/workflow/order.ts'
import {
  debtFlags,
  debtsOf,
  excessFlags,
  type Dismissal,
  type TrackedRefund,
} from '../../engine/workflow/refund-debts.ts'
import { recordOf } from '../rules/sale/record.ts'
import { skippedPaid } from '../rules/sale/skipped-paid.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'

interface StoredRefund extends Omit<TrackedRefund, 'amount' | 'payment' | 'left' | 'failure'> {
  readonly order: string
  readonly amount: string
  readonly failure: TrackedRefund['failure'] | null
  readonly dismissal: Dismissal | null
  readonly isPending: boolean
  /** Billing withholds its sale, which the owner has settled as refunded. */
  readonly isSettled: boolean
  /** A sync or an undo has skipped its sale's `paid` hook. */
  readonly lacksPaid: boolean
}

/** By order: the refunds and disputes about which the provider must be asked. See `doubted-returns.ts`. */
type Doubts = Map<string, readonly Doubt[]>
export type Doubt = { readonly fact: 'refund' | 'dispute'; readonly id: string }

interface CheckedReturns {
  readonly found: Discrepancy[]
  readonly doubts: Doubts
  /** The sales that lack an answer. They are not in `found`. */
  readonly unasked: string[]
  /** The sales with a failed refund and a lost dispute. If that is partially won, the refund is still owed. */
  readonly mayBeOwed: string[]
}

/** Reads only stored facts and answers. */
export async function checkReturns(
  s: string,
  tx: Executor,
  ids: readonly string[],
  workflows: readonly string[],
): Promise<CheckedReturns> {
  const checked: CheckedReturns = { found: [], doubts: new Map(), unasked: [], mayBeOwed: [] }
  const { found, doubts, unasked, mayBeOwed } = checked
  const rows = await tx.query<StoredRefund>({ text: refundsSql(s), values: [ids, workflows] })
  if (rows.length === 0) return checked
  const refunds = Map.groupBy(rows, ({ order }) => order)
  const orders = await readOrders(s, tx, [...refunds.keys()])
  for (const [order, ledger] of orders)
    doubts.set(order, doubtsOf(ledger, refunds.get(order) ?? []))
  const stored = await tx.query<{ name: string; amount: string }>({
    text: `select name, after_order as amount from ${s}check_rotations where name = any ($1::text[])`,
    values: [[...doubts.values()].flat().map(({ id }) => storedValues.excused(id).name)],
  })
  const answers = new Map(stored.map(({ name, amount }) => [name, BigInt(amount)]))
  const excused = (id: string): bigint | undefined => answers.get(storedValues.excused(id).name)
  for (const [order, ledger] of orders) {
    const standing = (refunds.get(order) ?? []).filter(({ id }) => !excused(id))
    const flags = flagsOf(ledger, standing, excused)
    const own = doubts.get(order) ?? []
    const hidesDebt =
      own.some(({ fact }) => fact === 'dispute') && standing.some(({ failure }) => failure)
    if (hidesDebt) mayBeOwed.push(order)
    if ((flags.length > 0 || hidesDebt) && own.some(({ id }) => excused(id) === undefined))
      unasked.push(order)
    else
      for (const { kind, figures } of flags) {
        const draft = flaggedFinding(kind, `order:${order}`, { order, ...figures }, refundKinds)
        found.push(discrepancy(draft, { orderId: order }))
      }
  }
  return checked
}

/** Earlier releases stored a canceled refund like a failed one, and a partially won dispute is stored as lost. */
function doubtsOf(order: OrderLedger, refunds: readonly StoredRefund[]): Doubt[] {
  const disputes = [...(recordOf(order)?.disputes.values() ?? [])]
  return [
    ...refunds.flatMap(({ id, failure, isPooled }): Doubt[] =>
      failure && isPooled ? [{ fact: 'refund', id }] : [],
    ),
    ...disputes.flatMap(({ id, status }): Doubt[] =>
      status === 'lost' ? [{ fact: 'dispute', id }] : [],
    ),
  ]
}

function flagsOf(
  order: OrderLedger,
  stored: readonly StoredRefund[],
  excused: (id: string) => bigint | undefined,
): Flag[] {
  const record = recordOf(order)
  if (record === undefined) return []
  const { sale, total, currency } = record
  const disputes = [...record.disputes.values()]
  const losses = disputes.filter(({ status }) => status === 'lost')
  const lost = sum(losses)
  const restored = sum(losses.map(({ id }) => ({ amount: excused(id) ?? null })))
  const refunded = sum([...record.refunds.values()].filter(({ failed }) => !failed))
  // An invoice can collect more than its total, such as an earlier balance.
  const paid = sum(order.payments) > total ? sum(order.payments) : total
  // What a customer's balance has paid cannot be refunded.
  const direct = order.effects.filter(
    (each) => each.payment !== null && record.refunds.get(each.reference)?.failed === false,
  )
  const pending = sum(
    stored.flatMap(({ isPending, amount }) => (isPending ? { amount: BigInt(amount) } : [])),
  )
  const taken = lost - restored
  const isEmptied =
    order.payments.length > 0 && sum(direct) + pending + taken >= sum(order.payments)
  const left =
    isEmptied || disputes.some(({ status }) => status === 'open')
      ? 0n
      : paid - refunded - pending - taken
  const payment = order.payments[0]?.id ?? sale.id
  const refunds = stored.map((each) => ({
    ...each,
    amount: BigInt(each.amount),
    failure: each.failure ?? undefined,
    payment,
    left,
  }))
  const dismissal = stored[0]?.dismissal ?? undefined
  const advice = stored[0]?.isSettled
    ? { cause_code: 'settled' }
    : stored[0]?.lacksPaid && { cause_code: 'hook_skipped' }
  return [
    ...debtFlags(debtsOf(refunds, dismissal), currency, dismissal).map(({ kind, figures }) => ({
      kind,
      figures: { ...figures, ...advice },
    })),
    ...(lost > 0n ? excessFlags(payment, currency, { paid, refunded, lost, restored }) : []),
  ].map(({ kind, figures }) => ({ kind, figures: { ...figures, sale: sale.id } }))
}

function sum(all: readonly { readonly amount: bigint | null }[]): bigint {
  return all.reduce((total, { amount }) => total + (amount ?? 0n), 0n)
}

/**
 * A pending refund has no effect, so it is read from the stored bodies, in the form of one. It counts as made until it
 * fails, or its body is dropped. Its first event says when it began.
 */
function pendingSql(s: string, effects: string): string {
  return `select distinct on (1) (r ->> 'id') collate "C", 'refund', round((r ->> 'amount')::numeric)::bigint,
      '{"isPending": true, "createdMs": null}'::jsonb, d.decision_id, d.decided_at
    from (select * from ${s}ledger_decisions where order_id = o.order_id and final
        and exists (select from ${effects} and effect_type = 'refund:reversed') offset 0) d,
      ${s}provider_figures(array[d.event_key], array[(d.evidence #>> '{fetch,evidence}')::bigint]) p,
      jsonb_path_query(p.figures, '$.returns[*] ? (@.kind == "refund")') r
    where r ->> 'status' in ('pending', 'pending_approval', 'requires_action')
      and not exists (select from ${effects} and effect_type in ('refund', 'refund:reversed') and effect_reference = r ->> 'id')
    order by 1, d.decision_id`
}

/**
 * The refunds of the sales that have a failure or a dispute. What an import brought with its sale was the previous
 * system's to settle. A failure from before 0.9.0 has no `owed`, and counts if its refund had succeeded. A canceled refund
 * is owed only if its sale was settled, or its `paid` hook skipped, because of it.
 */
function refundsSql(s: string): string {
  const effects = `${s}fulfillment_effects where order_id = o.order_id`
  return `select o.order_id as "order", o."isSettled", o."lacksPaid", r.*, (select dismissed_evidence from ${s}findings
        where order_id = o.order_id and kind = 'refund_failed' and dismissed_until > now() limit 1) as dismissal
    from unnest($1::text[]) k(id) cross join lateral (select order_id, ${isSettledSaleSql(s, 'o.order_id')} as "isSettled",
        exists (select from ${effects} and effect_type = 'sync' and starts_with(effect_reference, '${skippedPaid}') offset 0) as "lacksPaid"
      from ${s}orders o
      where order_id = k.id collate "C" and workflow = any ($2::text[]) and state <> 'foreign'
        and exists (select from ${effects} and effect_type in ('refund:reversed', 'dispute') offset 0) offset 0) o
    cross join lateral (
      with facts as (select effect_reference as id, effect_type = 'refund' as is_success, amount, data, decision_id,
          floor(extract(epoch from coalesce((select e.occurred_at from ${s}ledger_decisions d join ${s}inbox_events e using (event_key)
            where d.decision_id = f.decision_id and e.event_id not like 'object:%'), recorded_at)) * 1000)::float8 as ms
        from (select effect_reference, effect_type, amount, data, decision_id, recorded_at
          from ${effects} and effect_type in ('refund', 'refund:reversed') union all (${pendingSql(s, effects)})) f
        where decision_id not in (select decision_id from ${effects} and effect_type = 'sale' and data -> 'imported' = 'true'))
      select id, coalesce(case when o."isSettled" or o."lacksPaid" then made.amount::text end, failed.data ->> 'owed', made.amount::text) as amount,
        least((made.data ->> 'createdMs')::float8, (failed.data ->> 'createdMs')::float8, made.ms, failed.ms) as "beganMs",
        case when failed.id is not null then json_build_object('atMs', failed.ms,
          'known', array(select id from facts where decision_id <= failed.decision_id)) end as failure,
        case when failed.id is null then made.data -> 'createdMs' else failed.data -> 'owed' end is null as "isPooled",
        (made.data ? 'isPending') is true as "isPending",
        exists (select from ${s}operator_acts a join ${s}outbox_operations p on p.operation_id = (a.details ->> 'operation')::uuid
          where a.target = 'order:' || o.order_id and a.act = 'billing refund' and p.receipt ->> 'id' = failed.id) as "isRequested"
      from (select * from facts where is_success) made full join (select * from facts where not is_success) failed using (id)
      where failed.id is null or made.data -> 'via' is null) r
    where r.amount <> '0'`
}
