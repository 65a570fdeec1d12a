/** The lists of orders, decisions, effects and payments, newest first. */
import { z } from 'zod'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { addressesOf } from '../customers/addresses.ts'
import { findCustomer } from '../customers/find-customer.ts'
import { describeOrders } from '../orders/bought.ts'
import { ordersWithFailing } from '../orders/failing.ts'
import { digits, flag, json, text, time } from '../shared/columns.ts'
import { flagFilter, period, textFilter } from '../shared/inputs.ts'
import { defineList } from '../shared/list.ts'
import { during, fewIds, pastPrefix, readPage, startsWith } from '../shared/pager.ts'
import { ownerSql } from './export.ts'
import { planSql, soldSql } from './products.ts'
import { orderView } from './views.ts'

const listedOrder = orderView.omit({ provider_account: true, version: true, names: true }).extend({
  /** The order's subject or that of its entitlements, after merges. Without one, the email address of its sale. */
  customer: text.nullable(),
  product: text.nullable(),
  /** A sale's total, or else the sum of the applied payments. A subscription's invoices are sales of their own. */
  amount: digits.nullable(),
  amount_currency: text.nullable(),
  /** The provider account of its first event. With `orders.accounts`, the account that paid it. */
  account: text.nullable(),
})

export const orderList = defineList({
  name: 'orders',
  summary: 'List orders, newest first.',
  filters: {
    workflow: textFilter,
    state: textFilter,
    subject: textFilter,
    /** A subject, an email address, a user id or a provider's customer id. */
    customer: textFilter,
    /** A connected account or a merchant's id that opened or paid the order. */
    account: textFilter,
    /** The beginning of an order id. */
    text: textFilter,
    /** False leaves out subscriptions, grants, and billing's records that are no sale of this app. Default: true. */
    all: flagFilter,
    ...period,
  },
  item: listedOrder,
  shown: {
    shape: { address: text.nullable() },
    async read(context, items) {
      const customers = [...new Set(items.flatMap((each) => each.customer ?? []))]
      const addresses = await addressesOf(context, customers)
      return items.map((each) => ({
        address: addresses[customers.indexOf(each.customer ?? '')] ?? null,
      }))
    },
  },
  async page(db, filter, { config }, identity) {
    const s = db.schema
    const table = config.orders === null ? `${s}orders` : await ordersWithFailing(db)
    const ids = await matchingOrderIds(db, table, filter.customer, filter.text)
    const prefix = ids === undefined ? filter.text : undefined
    const page = await readPage(db, listedOrder, filter, {
      table,
      keys: { opened_at: 'timestamptz', order_id: 'text' },
      descending: true,
      lookup: { 't.order_id = any (?::text[])': ids, 't.subject = ?': filter.subject },
      indexed: during('t.opened_at', filter),
      scanned: {
        't.workflow = ?': filter.workflow,
        'lower(t.state) = lower(?)': filter.state,
        [`(?::boolean or not (t.workflow = 'grant' or t.workflow like 'billing-%-subscription'
          or t.workflow like 'billing-%' and t.state in ('foreign', 'receipt')))`]: filter.all,
        [`? in (select t.provider_account union all select n.provider_account from ${s}ledger_payments p
          join ${s}sources n using (source_id) where p.order_id = t.order_id)`]: filter.account,
        ...startsWith('t.order_id', prefix),
      },
      columns: `t.*, coalesce(w.entitles, false) as entitles, ${ownerSql(s, 't.order_id')} as customer,
        case when t.workflow like 'billing-%-subscription' then ${planSql(s, 't.order_id')} else ${soldSql(s, 't.order_id')} end as product,
        m.amount::text, m.currency as amount_currency, t.provider_account as account`,
      joins: `left join ${s}workflow_states w on w.workflow = t.workflow and w.state = t.state
        left join lateral (
          select 1 as rank, amount, currency from ${s}fulfillment_effects e where e.order_id = t.order_id and e.effect_type = 'sale' and amount is not null
          union all select 2, sum(amount), currency from ${s}ledger_payments p where p.order_id = t.order_id and p.applied group by currency
          order by rank, currency limit 1) m on true`,
    })
    const own = page.items.flatMap((each) =>
      each.workflow === ordersWorkflowName ? each.order_id : [],
    )
    const bought = await describeOrders(db, config.orders, own, identity, true)
    const items = page.items.map((each) => ({
      ...each,
      product: (bought.get(each.order_id) ?? each).product,
      customer: each.customer ?? bought.get(each.order_id)?.email ?? null,
    }))
    return { ...page, items }
  },
})

/** If more ids than this begin with a prefix, scanning the list is cheaper than looking each one up. */
const mostIds = 5000

async function matchingOrderIds(
  db: Database,
  table: string,
  customer: string | undefined,
  prefix: string | undefined,
): Promise<string[] | undefined> {
  if (customer !== undefined)
    return (await findCustomer(db, customer, null)).orderIds.filter((id) =>
      id.startsWith(prefix ?? ''),
    )
  if (prefix === undefined) return undefined
  const sql = `select order_id from ${table} t where order_id >= $1 and order_id < $2 order by order_id`
  return fewIds(db, mostIds, sql, [prefix, pastPrefix(prefix)])
}

const listedDecision = z.strictObject({
  decision_id: digits,
  kind: text,
  final: flag,
  order_id: text.nullable(),
  workflow: text.nullable(),
  from_state: text.nullable(),
  to_state: text.nullable(),
  reason: text,
  actor: text,
  source: text.nullable(),
  event_id: text.nullable(),
  event_type: text.nullable(),
  decided_at: time,
})

export const decisionList = defineList({
  name: 'decisions',
  summary: 'List decisions and their reasons, newest first.',
  filters: { kind: textFilter, order_id: textFilter, workflow: textFilter },
  item: listedDecision,
  page: (db, filter) =>
    readPage(db, listedDecision, filter, {
      table: `${db.schema}ledger_decisions`,
      keys: { decision_id: 'bigint' },
      descending: true,
      indexed: { 't.order_id = ?': filter.order_id },
      scanned: { 't.kind = ?': filter.kind, 't.workflow = ?': filter.workflow },
      columns: `t.*, e.event_id, e.event_type, case when e.event_key is not null then concat_ws(':', n.provider, n.provider_account, n.environment) end as source`,
      joins: `left join ${db.schema}inbox_events e on e.event_key = t.event_key
      left join ${db.schema}sources n on n.source_id = e.source_id`,
    }),
})

const listedEffect = z.strictObject({
  order_id: text,
  effect_type: text,
  effect_reference: text,
  amount: digits.nullable(),
  currency: text.nullable(),
  payment_id: text.nullable(),
  data: json,
  decision_id: digits,
  /** How many later decisions of its order changed nothing. */
  absorbed: digits,
  recorded_at: time,
})

export const effectList = defineList({
  name: 'effects',
  summary: 'List effects, each with its decision and its number of duplicates.',
  filters: { order_id: textFilter, type: textFilter, reference: textFilter, ...period },
  item: listedEffect,
  page: (db, filter) =>
    readPage(db, listedEffect, filter, {
      table: `${db.schema}fulfillment_effects`,
      keys: { decision_id: 'bigint', effect_type: 'text', effect_reference: 'text' },
      descending: true,
      lookup: { 't.order_id = ?': filter.order_id },
      scanned: {
        't.effect_type = ?': filter.type,
        't.effect_reference = ?': filter.reference,
        ...during('t.recorded_at', filter),
      },
      columns: `t.order_id, t.effect_type, t.effect_reference, t.amount, t.currency, t.payment_id, t.data::text,
      t.decision_id, t.recorded_at, (select count(*) from ${db.schema}ledger_decisions a
        where a.order_id = t.order_id and a.kind = 'absorbed' and a.decision_id > t.decision_id) as absorbed`,
    }),
})

const listedPayment = z.strictObject({
  source: text,
  payment_id: text,
  order_id: text,
  amount: digits.nullable(),
  currency: text,
  applied: flag,
  decision_id: digits,
  recorded_at: time,
})

export const paymentFilters = { order_id: textFilter, applied: flagFilter, ...period }

export const paymentList = defineList({
  name: 'payments',
  summary: 'List applied and contradicted payments.',
  filters: paymentFilters,
  item: listedPayment,
  hasOwnExport: true,
  page: (db, filter) =>
    readPage(db, listedPayment, filter, {
      table: `${db.schema}ledger_payments`,
      keys: { decision_id: 'bigint', payment_id: 'text' },
      descending: true,
      lookup: { 't.order_id = ?': filter.order_id },
      scanned: { 't.applied = ?': filter.applied, ...during('t.recorded_at', filter) },
      columns: `t.*, concat_ws(':', n.provider, n.provider_account, n.environment) as source`,
      joins: `join ${db.schema}sources n on n.source_id = t.source_id`,
    }),
})
