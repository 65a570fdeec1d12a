/** A customer's plans, balances and credit history. It reads only the database, so it works while a provider is down. */
import { z } from 'zod'
import { readBuyerAccount } from '../../billing/calls/reads/reads.ts'
import { billingOf } from '../../billing/calls/sellers.ts'
import { presentName, type Catalogue } from '../../billing/rules/catalogue.ts'
import { saleKinds } from '../../billing/rules/credits/history-labels.ts'
import { historyOf } from '../../billing/rules/credits/history.ts'
import { creditBalances } from '../../billing/rules/credits/reads.ts'
import { mergedSubjectsSql, subscriptionsOf } from '../../billing/rules/overview.ts'
import { memoSql } from '../../billing/rules/subscription/memo.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { count, digits, flag, text, time, type View } from '../shared/columns.ts'
import { readSavedCard, savedCardView } from './top-ups.ts'

const itemsView = z.array(z.strictObject({ product: text, quantity: count }))

const planView = z.strictObject({
  order_id: text,
  subscription_id: text,
  state: text,
  items: itemsView,
  /** The product of `price`: the item that has a group, or else the first. */
  product: text.nullable(),
  /** Of that item, as the catalogue lists it. */
  price: text.nullable(),
  /** What one unit of that price was last billed at, before discounts. */
  unit_amount: digits.nullable(),
  currency: text.nullable(),
  interval: text.nullable(),
  interval_count: count.nullable(),
  trial_end: time.nullable(),
  period_end: time.nullable(),
  /** Set if a cancellation is scheduled. */
  ends_at: time.nullable(),
  /** Set if a change is scheduled. `items` are all that it will then have. */
  scheduled: z.strictObject({ at: time, items: itemsView }).nullable(),
  /** What a subscription that is past due or unpaid owes. `amount` is before discounts and tax. */
  unpaid_bills: z.array(
    z.strictObject({ id: text, created_at: time, amount: digits.nullable(), has_failed: flag }),
  ),
})

export const accountView = z.strictObject({
  /** Whether the free plan applies. */
  is_free: flag,
  /** What the buyer's own page shows: the status of `billing.account`, and a change that awaits its payment. */
  status: text,
  unpaid_change: itemsView.nullable(),
  plans: z.array(planView),
  ...savedCardView.shape,
  /** What the app sees: every credit of the catalogue, with the free plan's allowance. */
  balances: z.array(
    z.strictObject({
      credit: text,
      balance: digits,
      held: digits,
      frozen: digits,
      upcoming: digits,
    }),
  ),
  /** The newest 100 entries. */
  history: z.array(
    z.strictObject({
      at: time,
      credit: text,
      kind: text,
      amount: digits,
      key: text.nullable(),
      reason: text.nullable(),
      order_id: text.nullable(),
      /** What that order billed: `purchase`, `trial`, `subscription`, `renewal` or `change`. */
      sale: text.nullable(),
    }),
  ),
})

export async function readAccount(
  db: Database,
  config: ResolvedConfig,
  subject: string,
): Promise<View<typeof accountView>> {
  const { catalogue } = billingOf(config)
  const [plans, sales, account, stored, { entries }] = await Promise.all([
    readPlans(db, catalogue, subject),
    saleKinds(db.schema, db, subject),
    readBuyerAccount(config, db.schema, db, subject),
    creditBalances(db.schema, db, subject),
    historyOf(db.schema, db, { subject, limit: 100 }),
  ])
  return {
    is_free: account.free,
    status: account.status,
    unpaid_change:
      account.unpaidChange?.items.map(({ product, quantity }) => ({ product, quantity })) ?? null,
    ...(await readSavedCard(db, subject)),
    plans,
    balances: Object.entries(account.balances).map(([credit, balance]) => {
      const parts = stored.find((each) => each.credit === credit)
      return {
        credit,
        balance: String(balance),
        held: String(parts?.held ?? 0),
        frozen: String(parts?.frozen ?? 0),
        upcoming: String(parts?.upcoming ?? 0),
      }
    }),
    history: entries.map(({ order, product: _product, cause, ...entry }) => ({
      ...entry,
      // Credits that were taken back by hand are stored as a spend.
      ...(entry.kind === 'spend' &&
        cause === 'manual' &&
        entry.reason !== null && { kind: 'revoke' }),
      amount: String(entry.amount),
      order_id: order,
      sale: sales.get(order ?? '') ?? null,
    })),
  }
}

type UnpaidBill = View<typeof planView>['unpaid_bills'][number]

/** The bills that the last fetch of these subscriptions showed as unpaid, and that no sale has recorded since. */
function unpaidBills(
  db: Database,
  orders: readonly string[],
): Promise<(UnpaidBill & { order: string })[]> {
  const s = db.schema
  return db.query({
    text: `select k.id as "order", b ->> 'id' as id, b ->> 'createdAt' as created_at, b ->> 'status' = 'failed' as has_failed,
        (select sum((line ->> 'amount')::bigint)::text from jsonb_array_elements(b -> 'lines') line) as amount
      from unnest($1::text[]) k(id), jsonb_array_elements(${memoSql(s, 'k.id collate "C"')} -> 'bills') b
      where b ->> 'status' in ('failed', 'pending') and not exists (select from ${s}fulfillment_effects
        where order_id = (split_part(k.id, ':', 1) || ':sale:' || (b ->> 'id')) collate "C" and effect_type = 'sale' offset 0)
      order by 3`,
    values: [orders],
  })
}

/** The subject's subscriptions, newest first. */
export async function readPlans(
  db: Database,
  catalogue: Catalogue,
  subject: string,
): Promise<View<typeof planView>[]> {
  const s = db.schema
  const subscriptions = await subscriptionsOf(s, db, subject, catalogue)
  if (subscriptions.length === 0) return []
  const billed = await db.query<Record<'id' | 'amount' | 'currency', string> & { ids: string[] }>({
    text: `select e.data ->> 'subscription' as id, line -> 'ids' as ids, line ->> 'unitAmount' as amount, e.currency
      from ${s}orders o cross join lateral (
        select * from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'sale' offset 0) e,
        jsonb_array_elements(e.data -> 'lines') line
      where o.subject = any (${mergedSubjectsSql(s, '$1::text')}) and o.workflow like 'billing-%-sale'
        and line ->> 'unitAmount' ~ '^[1-9][0-9]*$'
      order by e.data ->> 'paidAt' desc, e.decision_id desc limit 500`,
    values: [subject],
  })
  const owing = subscriptions.flatMap(({ order, state }) =>
    state === 'past_due' || state === 'unpaid' ? order : [],
  )
  const unpaid = owing.length === 0 ? [] : await unpaidBills(db, owing)
  return subscriptions.map(({ order, id, state, items, price, interval, ...rest }) => {
    const last = billed.find((line) => line.id === id && line.ids.includes(price ?? ''))
    return {
      order_id: order,
      subscription_id: id,
      state,
      items,
      product: price === null ? null : presentName(catalogue, '', [price]) || null,
      price,
      unit_amount: last?.amount ?? null,
      currency: last?.currency ?? null,
      interval,
      interval_count: rest.intervalCount,
      trial_end: rest.trialEnd,
      period_end: rest.periodEnd,
      ends_at: rest.endsAt,
      scheduled: rest.scheduled,
      unpaid_bills: unpaid.flatMap(({ order: of, ...bill }) => (of === order ? bill : [])),
    }
  })
}
