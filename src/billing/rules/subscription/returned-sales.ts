/** Which subscriptions must be fetched again, because a payment that their access may rest on was returned or restored. */
import type { Projection } from '../../../engine/workflow/define/built-in.ts'
import { reversedSuffix } from '../../../engine/workflow/order.ts'
import { billingOrderId, type BillingSetup } from '../routing.ts'
import { recordOf, returnedShareOf, standingOfSale } from '../sale/record.ts'
import { isSettledSql, memoSql } from './memo.ts'

type Change = Parameters<Projection>[1][number]

/** `start` is a subscription's first decision, which cannot see the sales that were returned before it. */
interface Cause {
  readonly id: string
  readonly kind: 'start' | 'refund' | 'dispute'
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

function causeOf({ provider, catalogue }: BillingSetup, change: Change): Cause | undefined {
  const {
    outcome: { from, to, effects },
    order,
  } = change
  if (order.workflow.endsWith('-subscription')) {
    const id = order.id.slice(billingOrderId(provider, 'subscription', '').length)
    return to === 'active' && (from ?? 'pending') === 'pending' ? { id, kind: 'start' } : undefined
  }
  const returns = effects.filter(({ type }) => /^(?:refund|split|dispute)/.test(type))
  const record = returns.length > 0 ? recordOf(order) : undefined
  if (record?.sale.subscription === undefined) return undefined
  const { state, returned } = standingOfSale(catalogue, record)
  const matters =
    from === 'lost' ||
    returns.some(({ type }) => type.endsWith(reversedSuffix)) ||
    record.sale.lines.some(
      ({ id, recurring }) => recurring && returnedShareOf(record, returned, id) >= 1,
    )
  if (!matters) return undefined
  return { id: record.sale.subscription, kind: state === 'lost' ? 'dispute' : 'refund' }
}

/**
 * A refund takes nothing from a subscription that renews, so that costs no request. The lock makes the decision about
 * a later cancellation wait until it can see the refund. If a fetch or a decision is under way, another fetch follows.
 */
function affectedSql(s: string): string {
  return `select k.id, k.kind from unnest($1::text[], $2::text[]) k(id, kind)
    cross join lateral (select order_id, state, subject from ${s}orders where order_id = ($3 || k.id) collate "C" offset 0) o
    where o.state in ('active', 'past_due', 'paused', 'unpaid') and case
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
