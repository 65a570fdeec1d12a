/** Reads purchases and subscriptions together with what their buyers can use. */
import type { ResolvedBilling } from '../../../library/config/billing.ts'
import { isBilledDeliveredSql } from '../../../engine/ledger/hand-deliveries.ts'
import type { RunDeps } from '../../../recovery/reconciliation/run-deps.ts'
import { unlimited, type CatalogueProduct } from '../../rules/catalogue.ts'
import { combineHoldings, type AccessRow } from '../../rules/credits/access.ts'
import { mergedSubjectsSql } from '../../rules/overview.ts'
import { accountOfSale, ms, readAccounts, type Query } from '../money/read.ts'
import type { Subscription } from '../money/records.ts'
import { versionOf } from './deploys.ts'

/** Paid credits that are not spent. */
export interface UnspentLot {
  readonly orderId: string
  readonly key: string
  readonly credit: string
  readonly amount: number
  readonly isFrozen: boolean
  readonly startMs: number | null
  readonly endMs: number | null
  /** Whether the running catalogue has granted it. */
  readonly isCurrent: boolean
}

export interface Buyer extends Pick<
  Subscription,
  'orderId' | 'subject' | 'state' | 'sales' | 'openedMs' | 'isUnsettled'
> {
  /** Undefined for a purchase. */
  readonly memo: Subscription['memo'] | undefined
  readonly lots: readonly UnspentLot[]
  /** Whether no source can read it, so that its prices have left the catalogue. */
  readonly isRetired: boolean
  /** Whether the owner has marked the sale with this order as delivered. */
  isDeliveredByHand(orderId: string): boolean
  readonly partialRefund: 'keep' | 'revoke'
  /** Finds a product by the first of these ids that is listed, or else by its name. */
  productOf(ids: readonly string[], name?: string): CatalogueProduct | undefined
  /** What `billing.access` gives, less what other payments and the free plan add to it. */
  quantityOf(entitlement: string): number
  /** Whether the quantities of several orders add up. Otherwise the largest counts. */
  addsUp(entitlement: string): boolean
}

interface Access extends Pick<Buyer, 'orderId' | 'state' | 'openedMs'> {
  readonly account: string
  readonly rows: AccessRow[]
  /** By entitlement whose quantities add up, what the subject's other purchases and subscriptions add. A replaced one adds less than it has. */
  readonly others: Record<string, number>
}

/** Omits the orders in shadow mode. The products of a source that no longer sells are found by their names. */
export async function readBuyers(
  { db: { schema: s }, sources, billing }: RunDeps & { readonly billing: ResolvedBilling },
  tx: Query,
  ids: readonly string[],
): Promise<Buyer[]> {
  const { catalogue } = billing
  const accounts = await readAccounts(s, tx, ids, 'without statements')
  if (accounts.length === 0) return []
  const access = await tx.query<Access>({
    text: accessSql(s),
    values: [accounts.map(({ orderId }) => orderId)],
  })
  const saleIds = accounts.flatMap(({ sales }) => sales.map(({ orderId }) => orderId))
  const unspent = await tx.query<UnspentLot>({
    text: lotsSql(s),
    values: [saleIds, versionOf(billing)],
  })
  const marked = await tx.query<{ id: string }>({
    text: `select id from unnest($1::text[]) k(id)
      where (select max(marked_at) from ${s}hand_deliveries) is not null and ${isBilledDeliveredSql(s, 'k.id')}`,
    values: [saleIds],
  })
  const lots = Map.groupBy(unspent, ({ orderId }) => orderId)
  const byOrder = new Map(accounts.map((each) => [each.orderId, each]))
  return access.flatMap(({ account, rows, others, ...order }): Buyer[] => {
    const of = byOrder.get(order.orderId)
    const [listed] = sources
      .filter(
        (each) => each.account === account && order.orderId.startsWith(`${each.source.provider}:`),
      )
      .flatMap(({ name }) => catalogue.byId.get(name) ?? [])
    if (of === undefined) return []
    const isRetired = listed === undefined || ('memo' in of && of.memo?.isUnreadable === true)
    const { entitlements, isFree } = combineHoldings(catalogue, rows, false)
    const free = new Map(Object.entries((isFree && catalogue.free?.entitlements) || {}))
    return [
      {
        ...order,
        subject: of.subject,
        sales: of.sales,
        memo: 'memo' in of ? of.memo : undefined,
        isRetired,
        isUnsettled: 'memo' in of && of.isUnsettled && !isRetired,
        lots: of.sales.flatMap(({ orderId }) => lots.get(orderId) ?? []),
        isDeliveredByHand: (orderId) => marked.some(({ id }) => id === orderId),
        partialRefund: catalogue.partialRefund,
        productOf: (known, name = '') =>
          known.flatMap((id) => listed?.get(id) ?? [])[0] ?? catalogue.products.get(name),
        addsUp: (name) => Object.hasOwn(others, name),
        quantityOf(name) {
          const all = entitlements.get(name) ?? 0
          if (all >= unlimited || !Object.hasOwn(others, name)) return all
          return Math.max(0, all - (others[name] ?? 0) - (free.get(name) ?? 0))
        },
      },
    ]
  })
}

function accessSql(s: string): string {
  return `select o.order_id as "orderId", o.state, ${ms('o.opened_at')} as "openedMs", o.provider_account as account,
      (select coalesce(json_agg(a), '[]') from ${s}subject_access(o.subject, false, false) a) as rows,
      (select coalesce(json_object_agg(r.entitlement, (select coalesce(sum(a.amount), 0) from ${s}subject_access(o.subject, false, false) a
          where a.name = r.entitlement collate "default") - (select coalesce(sum(e.quantity), 0) from ${s}entitlements e
          where e.subject = any (${mergedSubjectsSql(s, 'o.subject')}) and e.entitlement = r.entitlement and e.active
            and (e.order_id = o.order_id or e.order_id !~ '^[^:]+:(sale|subscription):' or exists (select from ${s}fulfillment_effects f
              where f.order_id = e.order_id and f.effect_type = 'sale' and ${accountOfSale} = o.order_id offset 0))
            and (e.valid_until <= ${s}billing_time()) is not true)), '{}')
        from ${s}entitlement_rules r where r.combine = 'sum') as others
    from unnest($1::text[]) k(id) cross join lateral (select * from ${s}orders where order_id = k.id collate "C" offset 0) o
    where o.subject is not null and not exists (select from ${s}shadow_workflows w where w.workflow = o.workflow and w.ended_at is null)`
}

/** It omits the months that `billing cancel --now` has ended before their start. */
function lotsSql(s: string): string {
  const finite = (time: string): string => `case when isfinite(${time}) then ${ms(time)} end`
  return `select l.order_id as "orderId", l.lot_key as key, l.credit, (l.granted - l.revoked)::float8 as amount, l.frozen as "isFrozen",
      ${finite('l.starts_at')} as "startMs", case when l.closed and l.expires_at > ${s}billing_time(clock_timestamp()) then 0 else ${finite('l.expires_at')} end as "endMs",
      (select bool_and((select d.workflow_version = $2 from ${s}ledger_decisions d where d.decision_id = f.decision_id) is true)
        from ${s}fulfillment_effects f where f.order_id = l.order_id and f.effect_type = 'item') is true as "isCurrent"
    from unnest($1::text[]) k(id) cross join lateral (
      select * from ${s}credit_lots where order_id = k.id collate "C" and not trial and remaining > 0 and moved_to is null
        and not (closed and starts_at = expires_at) offset 0) l`
}
