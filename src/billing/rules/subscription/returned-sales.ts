/** Which subscriptions must be fetched again, because a payment that their access may rest on was returned or restored. */
import type { Projection } from '../../../engine/workflow/define/built-in.ts'
import { reversedSuffix } from '../../../engine/workflow/order.ts'
import { mergedSubjectsSql } from '../overview.ts'
import { billingOrderId, type BillingSetup } from '../routing.ts'
import { recordOf, returnedShareOf, standingOfSale } from '../sale/record.ts'
import { isSettledSql, memoSql, type Memo } from './memo.ts'

type Change = Parameters<Projection>[1][number]

/**
 * `start` is a subscription's first decision, which cannot see the sales that were returned before it, or a sale that
 * the credit of such a sale may have paid. `move` is the first decision about free days.
 */
interface Cause {
  readonly id: string
  readonly kind: 'start' | 'move' | 'refund' | 'dispute'
}

/** For each change, the id of that subscription. */
export async function returnsOfPaidTime(
  setup: BillingSetup,
  ...[sql, changes]: Parameters<Projection>
): Promise<(string | undefined)[]> {
  const causes = changes.map((change) => causeOf(setup, change))
  const known = causes.filter((cause) => cause !== undefined)
  if (known.length === 0) return []
  const rows = await sql.query<Cause>({
    text: affectedSql(sql.schema),
    repeated: true,
    values: [
      known.map(({ id }) => id),
      known.map(({ kind }) => kind),
      billingOrderId(setup.provider, 'subscription', ''),
    ],
  })
  return causes.map(
    (cause) => rows.find(({ id, kind }) => id === cause?.id && kind === cause.kind)?.id,
  )
}

/** A subscription whose free days or imported period may rest on the sale of the change at `index`. */
interface Mover {
  readonly index: number
  readonly order: string
  readonly account: string
  readonly sourceId: number
}

/**
 * The subscriptions at other sources that these changes concern. They are marked as suspects, so that their next fetch
 * has the bills that tell an import from a payment. One that is locked keeps its access, and is only reported.
 */
export async function moversOfReturns(
  setup: BillingSetup,
  ...[sql, changes]: Parameters<Projection>
): Promise<Mover[]> {
  const subjects = changes.map((change) => {
    const { kind } = causeOf(setup, change) ?? {}
    return kind === 'refund' || kind === 'dispute' ? change.order.subject : null
  })
  if (subjects.every((subject) => subject === null)) return []
  const s = sql.schema
  return sql.query<Mover>({
    text: `with movers as (select k.n::integer - 1 as index, o.order_id as "order", o.provider_account as account, o.source_id as "sourceId"
      from unnest($1::text[], $2::integer[]) with ordinality k(subject, source, n)
      cross join lateral (select ${mergedSubjectsSql(s, 'k.subject')} as subjects offset 0) m
      cross join lateral (select * from ${s}orders where subject = any (m.subjects) and workflow like 'billing-%-subscription' offset 0) o
      where o.source_id <> k.source and o.state in ('trialing', 'active', 'past_due')),
      marked as (update ${s}looked_at set suspected_at = now() where order_id = any (array(
        select order_id from ${s}looked_at where order_id = any (array(select "order" from movers)) for update skip locked)))
      select * from movers`,
    values: [subjects, changes.map(({ outcome }) => outcome.event.sourceId)],
  })
}

function causeOf({ provider, catalogue }: BillingSetup, change: Change): Cause | undefined {
  const {
    outcome: { from, to, effects, evidence },
    order,
  } = change
  if (order.workflow.endsWith('-subscription')) {
    const id = order.id.slice(billingOrderId(provider, 'subscription', '').length)
    if ((from ?? 'pending') !== 'pending') return undefined
    const hasFreeDays = to === 'trialing' && (evidence['memo'] as Memo | undefined)?.hasFreeDays
    if (hasFreeDays) return { id, kind: 'move' }
    return to === 'active' ? { id, kind: 'start' } : undefined
  }
  const returns = effects.filter(({ type }) => /^(?:refund|split|dispute)/.test(type))
  const isCredited = effects.some(({ type, data }) => type === 'sale' && data['balance'])
  const record = returns.length > 0 || isCredited ? recordOf(order) : undefined
  if (record?.sale.subscription === undefined) return undefined
  const { state, returned } = standingOfSale(catalogue, record)
  const matters =
    from === 'lost' ||
    returns.some(({ type }) => type.endsWith(reversedSuffix)) ||
    record.sale.lines.some(
      ({ id, recurring }) => recurring && returnedShareOf(record, returned, id) >= 1,
    )
  if (!matters) return isCredited ? { id: record.sale.subscription, kind: 'start' } : undefined
  return { id: record.sale.subscription, kind: state === 'lost' ? 'dispute' : 'refund' }
}

/**
 * A refund takes nothing from a subscription that renews, so that costs no request. The lock makes the decision about
 * a later cancellation wait until it can see the refund. If a fetch or a decision is under way, another fetch follows.
 */
function affectedSql(s: string): string {
  return `select k.id, k.kind from unnest($1::text[], $2::text[]) k(id, kind)
    cross join lateral (select order_id, state, subject from ${s}orders where order_id = ($3 || k.id) collate "C" offset 0) o
    where case when k.kind = 'move' then true
      when o.state not in ('active', 'past_due', 'paused', 'unpaid') then false
      when k.kind = 'start' then exists (
        select from (select order_id from ${s}orders where subject = o.subject offset 0) p
        cross join lateral (select from ${s}fulfillment_effects where order_id = p.order_id
          and effect_type in ('refund', 'dispute') offset 0) r
        cross join lateral (select from ${s}fulfillment_effects where order_id = p.order_id
          and effect_type = 'sale' and data ->> 'subscription' = k.id and data -> 'imported' = 'false' offset 0) f)
      when k.kind = 'dispute' or o.state <> 'active' or ${memoSql(s, 'o.order_id')} ?| '{endsAt,returned}' then true
      when exists (select from (select * from ${s}looked_at where order_id = o.order_id offset 0) l
        where l.kind = 'subscription' and not (${isSettledSql(s)})) then true
      else not exists (select from ${s}orders where order_id = o.order_id for share skip locked) end`
}
