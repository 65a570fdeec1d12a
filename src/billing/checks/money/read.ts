/** Reads subscriptions and purchases with their money, by key, in five statements per batch. */
import type { Executor } from '../../../base/postgres/executor.ts'
import { reversedSuffix } from '../../../engine/workflow/order.ts'
import type { Account, Line, Lot, Return, Sale, Subscription } from './records.ts'
import { readStatements, type Statement } from './stated.ts'

export type Query = Pick<Executor, 'query'>

const iso = (time: string): string =>
  `to_char(${time} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`
/** SQL for a time in milliseconds. */
export const ms = (time: string): string => `extract(epoch from ${time})::float8 * 1000`

/** Release 0.3 and earlier let a repair add effects that are not the provider's facts. */
const isFact = `effect_reference not like 'finding:%'`

/** The order in which billing stores memos: by fetch, and then by the renewals that needed none. */
export const newestMemoFirst: string = `coalesce(d.evidence #>> '{fetch,number}', d.evidence #>> '{memo,afterFetch}')::bigint desc nulls last,
  d.evidence #>> '{memo,periodEnd}' desc nulls last, d.decision_id desc`

/** Billing's clock, which tests can move. */
export async function readClock(s: string, tx: Query): Promise<number> {
  const [row] = await tx.query<{ ms: number }>({ text: `select ${ms(`${s}billing_time()`)} as ms` })
  return Number(row?.ms)
}

/** SQL for the order that the effect `f` of a sale is checked under. */
export const accountOfSale: string = `coalesce(split_part(f.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription'), f.order_id)`

/** The order that each of these is checked under: a sale's subscription, or else the order itself. */
export async function accountIds(s: string, tx: Query, ids: readonly string[]): Promise<string[]> {
  const sales = ids.filter((id) => /^[^:]+:sale:/.test(id))
  const subscriptions = ids.filter((id) => /^[^:]+:subscription:/.test(id))
  if (sales.length === 0) return subscriptions
  const rows = await tx.query<{ id: string }>({
    text: `select ${accountOfSale} as id from unnest($1::text[]) k(id) cross join lateral (
      select * from ${s}fulfillment_effects where order_id = k.id collate "C" and effect_type = 'sale' and ${isFact} offset 0) f`,
    values: [sales],
  })
  return [...subscriptions, ...rows.map(({ id }) => id)]
}

/** Omits the orders that serve an erased subject, or nobody although they have started. */
export async function readAccounts(
  s: string,
  tx: Query,
  ids: readonly string[],
  detail?: 'without statements',
): Promise<(Account | Subscription)[]> {
  const orders = await tx.query<
    Omit<Subscription, 'sales' | 'lots' | 'memo'> & { memo: object | null }
  >({
    text: `select o.order_id as "orderId", o.subject, o.state, ${ms('o.opened_at')} as "openedMs",
        (select d.evidence -> 'memo' from ${s}ledger_decisions d
          where o.workflow like '%-subscription' and d.order_id = o.order_id and d.evidence ? 'memo' order by ${newestMemoFirst} limit 1) as memo,
        exists (select from ${s}ledger_decisions d
          where o.workflow like '%-subscription' and d.order_id = o.order_id and d.evidence #> '{memo,needsBills}' = 'true' offset 0) as "startedUnpaid",
        (select coalesce(json_agg(json_build_object('entitlement', e.entitlement, 'quantity', e.quantity, 'untilMs', round(${ms('e.valid_until')}))), '[]')
          from ${s}entitlements e where e.order_id = o.order_id and e.active) as held,
        exists (select from ${s}fetches g where g.order_id = o.order_id offset 0) or exists (select from ${s}findings f
          where f.order_id = o.order_id and f.kind || '' in ('unknown_price', 'unknown_status') and f.state <> 'closed' offset 0) as "isUnsettled"
      from unnest($1::text[]) k(id) cross join lateral (select * from ${s}orders where order_id = k.id collate "C" offset 0) o
      where o.workflow like 'billing-%' and (o.subject not like 'erased:%'
        or o.subject is null and o.workflow like '%-subscription' and o.state in ('pending', 'expired'))`,
    values: [ids],
  })
  if (orders.length === 0) return []
  const rows = await readSales(s, tx, orders)
  const sales = Map.groupBy(rows, (row) => row.account)
  const owners = new Map(orders.map(({ orderId }) => [orderId, orderId]))
  for (const { orderId, account } of rows) owners.set(orderId, account)
  const statements = Map.groupBy(
    detail === 'without statements'
      ? []
      : await readStatements(
          s,
          tx,
          rows.filter(isComparable).map(({ orderId }) => orderId),
          orders.flatMap(({ orderId, memo }) => (memo === null ? [] : orderId)),
        ),
    ({ orderId }) => orderId,
  )
  const lots = Map.groupBy(
    await readLots(s, tx, [...owners.keys()]),
    (lot) => owners.get(lot.orderId) ?? '',
  )
  return orders.map(({ memo, ...order }) => ({
    ...order,
    ...(memo !== null && { memo, stated: statements.get(order.orderId)?.[0]?.subscription }),
    sales: (sales.get(order.orderId) ?? []).map((row) => saleOf(row, statements.get(row.orderId))),
    lots: lots.get(order.orderId) ?? [],
  }))
}

interface SaleRow extends Pick<Sale, 'orderId' | 'state' | 'total' | 'currency'> {
  readonly account: string
  readonly decision: string
  readonly data: Pick<Sale, 'id' | 'reason' | 'paidAt' | 'imported' | 'balance' | 'lines'>
  readonly effects: readonly Effect[]
}

interface Effect {
  readonly type: string
  readonly reference: string
  readonly decision: string
  readonly amount: number | null
  readonly credits: readonly string[] | null
  readonly data: Pick<Line, 'product' | 'rates'> &
    Omit<Return, 'amount'> &
    Partial<Record<'line' | 'id' | 'status' | 'payment', string>> & {
      readonly turn?: number
      readonly cumulative?: boolean
      readonly isSupplement?: boolean
    }
}

/** A subscription's sales have its subject, whose index finds them. They are oldest first. */
function readSales(
  s: string,
  tx: Query,
  accounts: readonly Pick<Account, 'orderId' | 'subject'>[],
): Promise<SaleRow[]> {
  const isPurchase = ({ orderId }: { orderId: string }): boolean => /^[^:]+:sale:/.test(orderId)
  const subjects = new Set(
    accounts.flatMap((each) => (isPurchase(each) ? [] : (each.subject ?? []))),
  )
  return tx.query<SaleRow>({
    text: `select o.order_id as "orderId", o.state, f.amount::float8 as total, f.currency, f.decision_id::text as decision, f.data, ${accountOfSale} as account,
        (select coalesce(json_agg(json_build_object('type', e.effect_type, 'reference', e.effect_reference, 'amount', e.amount,
            'decision', e.decision_id::text, 'credits', jsonb_path_query_array(e.data, '$.lots[*].credit'), 'data', coalesce(e.data - 'lots' - 'entitlements', '{}'))), '[]')
          from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type not in ('sale', 'hook') and ${isFact}) as effects
      from (select o.* from unnest($1::text[]) k(subject) cross join lateral (
            select order_id, state from ${s}orders where subject = k.subject collate "C" and workflow like 'billing-%-sale' offset 0) o
          union select o.* from unnest($2::text[]) k(id) cross join lateral (
            select order_id, state from ${s}orders where order_id = k.id collate "C" offset 0) o) o
      cross join lateral (select * from ${s}fulfillment_effects where order_id = o.order_id and effect_type = 'sale' and ${isFact} offset 0) f
      where ${accountOfSale} = any ($3::text[]) order by f.data ->> 'paidAt', f.decision_id`,
    values: [
      [...subjects],
      accounts.filter(isPurchase).map(({ orderId }) => orderId),
      accounts.map(({ orderId }) => orderId),
    ],
  })
}

/** Release 0.2 and earlier recorded neither a balance nor whether a line is a trial, and left lines out. */
function isComparable({ data: { imported, balance, lines } }: SaleRow): boolean {
  return !imported && (balance !== undefined || lines.some(({ trial }) => trial !== undefined))
}

function saleOf(row: SaleRow, statements: readonly Statement[] = []): Sale {
  const { orderId, state, total, currency, decision, data, effects } = row
  const isReversed = ({ type, reference }: Effect): boolean =>
    effects.some((each) => each.type === type + reversedSuffix && each.reference === reference)
  const standing = (type: string): Effect[] =>
    effects.filter((each) => each.type === type && !isReversed(each))
  const items = standing('item').filter((each) => each.data.isSupplement !== true)
  const lines = data.lines.map((line): Line => {
    const item = items.find((each) => each.data.line === line.id)?.data
    const trial = line.trial ?? (data.reason === 'trial' && line.recurring)
    return {
      ...line,
      trial,
      ...(item?.product && { product: item.product }),
      rates: item?.rates ?? {},
      credits: effects
        .filter((each) => each.type === 'item' && each.data.line === line.id)
        .flatMap((each) => [...Object.keys(each.data.rates ?? {}), ...(each.credits ?? [])]),
    }
  })
  // A cumulative refund and a dispute add an effect with each change, of which the last counts.
  const returns = new Map<string, Return>()
  for (const { reference, amount, decision, data: refund } of standing('refund')) {
    const split = standing('split').find((each) => each.reference === reference)?.data
    const key = refund.cumulative === true ? `total ${refund.payment}` : reference
    if ((amount ?? 0) > (returns.get(key)?.amount ?? 0))
      returns.set(key, { ...refund, ...split, decision, amount: amount ?? 0 })
  }
  const disputes = standing('dispute').sort((a, b) => (a.data.turn ?? 0) - (b.data.turn ?? 0))
  const latest = [...new Map(disputes.map((each) => [each.data.id, each])).values()]
  for (const { amount, data: dispute } of latest)
    if (dispute.status === 'lost') returns.set(`dispute ${dispute.id}`, { amount: amount ?? 0 })
  const statementOf = (id: string): Statement | undefined =>
    statements.find((each) => each.decision === id)
  const areReturnsStated =
    statements.length > 0 &&
    effects.every((each) => !/^(?:refund|dispute)/.test(each.type) || statementOf(each.decision))
  return {
    ...data,
    ...{ orderId, state, decision, total, currency, lines, returns: [...returns.values()] },
    openDisputes: latest.filter((each) => each.data.status === 'open').length,
    stated: statementOf(decision)?.sale,
    statedReturns: areReturnsStated ? statements.flatMap((each) => each.returns ?? []) : undefined,
  }
}

function readLots(s: string, tx: Query, orderIds: readonly string[]): Promise<Lot[]> {
  return tx.query<Lot>({
    text: `select l.order_id as "orderId", l.lot_key as key, l.credit, ${iso('l.period_end')} as "periodEnd",
        (l.granted - l.revoked)::float8 as kept, (l.granted - l.reduces - sign(l.granted - l.reduces) * l.refunded)::float8 as stated
      from unnest($1::text[]) k(id) cross join lateral (
        select * from ${s}credit_lots where order_id = k.id collate "C" and not trial offset 0) l`,
    values: [orderIds],
  })
}
