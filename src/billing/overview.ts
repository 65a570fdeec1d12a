/** What a subject has bought, as plain JSON for an account page. */
import { currentEntitlements } from '../ledger/current-entitlements.ts'
import { presentSubject } from '../postgres/present-subject.ts'
import type { Catalogue } from './catalogue.ts'
import type { Queryable } from './credits/call.ts'
import { creditBalances } from './credits/reads.ts'
import type { SubscriptionStatus } from './facts.ts'
import type { HookEvent } from './options.ts'
import type { SaleStanding } from './sale/record.ts'
import { memoSql } from './subscription/memo.ts'

/** Times are ISO 8601 strings, and lists are newest first. */
export interface BillingOverview<
  Product extends string = string,
  Entitlement extends string = string,
  Credit extends string = string,
> {
  readonly subscriptions: readonly {
    readonly order: string
    readonly id: string
    readonly state: SubscriptionStatus
    readonly items: HookEvent<Product>['items']
    readonly periodEnd: string | null
    /** Set if a cancellation is scheduled. */
    readonly endsAt: string | null
  }[]
  /** Sales with a one-time line. */
  readonly purchases: readonly {
    readonly order: string
    readonly id: string
    readonly state: SaleStanding['state']
    readonly items: HookEvent<Product>['items']
    /** In minor units. */
    readonly amount: number
    readonly currency: string
    readonly paidAt: string
  }[]
  readonly entitlements: readonly {
    readonly entitlement: Entitlement
    readonly quantity: number
    readonly validUntil: string | null
  }[]
  readonly balances: { readonly [Name in Credit]: number }
}

/** SQL for an array of the subject and every subject merged with it. */
export function mergedSubjectsSql(s: string, subject: string): string {
  const present = presentSubject(s, subject)
  return `array(select ${present} union all select g.from_subject from ${s}subject_merges g where g.into_subject = ${present})`
}

/** The subject's subscriptions, including ended ones. */
export function subscriptionsOf(
  s: string,
  q: Queryable,
  subject: string,
): Promise<BillingOverview['subscriptions']> {
  return q.query<BillingOverview['subscriptions'][number]>({
    text: `select o.order_id as "order", regexp_replace(o.order_id, '^[^:]+:subscription:', '') as id, o.state,
        coalesce(l.memo -> 'items', '[]') as items, l.memo ->> 'periodEnd' as "periodEnd", l.memo ->> 'endsAt' as "endsAt"
      from ${s}orders o cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) l
      where o.subject = any (${mergedSubjectsSql(s, '$1::text')}) and o.workflow like 'billing-%-subscription'
      order by o.opened_at desc, o.order_id`,
    values: [subject],
  })
}

/** Reads the overview. Every credit of the catalogue has a balance. */
export async function overviewOf(
  { products }: Catalogue,
  s: string,
  q: Queryable,
  subject: string,
): Promise<BillingOverview> {
  const subscriptions = await subscriptionsOf(s, q, subject)
  const purchases = await q.query<BillingOverview['purchases'][number]>({
    text: `select o.order_id as "order", e.effect_reference as id, o.state,
        (select coalesce(jsonb_agg(i.data - array['line', 'entitlements', 'lots', 'rates'] order by i.effect_reference), '[]')
          from ${s}fulfillment_effects i where i.order_id = o.order_id and i.effect_type = 'item' and not i.data ? 'isSupplement') as items,
        e.amount::float8 as amount, e.currency, e.data ->> 'paidAt' as "paidAt"
      from ${s}orders o join ${s}fulfillment_effects e on e.order_id = o.order_id and e.effect_type = 'sale'
      where o.subject = any (${mergedSubjectsSql(s, '$1::text')}) and o.workflow like 'billing-%-sale'
        and e.data -> 'lines' @> '[{"recurring": false}]'
      order by "paidAt" desc, o.opened_at desc, o.order_id`,
    values: [subject],
  })
  const entitlements = await currentEntitlements({ schema: s, query: q.query.bind(q) }, subject)
  const credits = [...products.values()].flatMap((product) => Object.keys(product.credits))
  const balances = new Map(credits.map((credit) => [credit, 0]))
  for (const { credit, balance } of await creditBalances(s, q, subject))
    balances.set(credit, balance)
  return {
    subscriptions,
    purchases,
    entitlements: entitlements.map((each) => ({
      ...each,
      validUntil: each.validUntil?.toISOString() ?? null,
    })),
    balances: Object.fromEntries(balances),
  }
}
