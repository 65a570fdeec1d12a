/** What a subject has bought, as plain JSON for an account page. */
import { currentEntitlements } from '../../engine/ledger/current-entitlements.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { planOfName, presentName, type Catalogue } from './catalogue.ts'
import { holdingsOf } from './credits/access.ts'
import type { Queryable } from './credits/call.ts'
import { creditBalances } from './credits/reads.ts'
import type { Interval, Line, SubscriptionStatus } from './facts.ts'
import type { HookEvent } from './options.ts'
import { presentItems, type ItemData, type SaleStanding } from './sale/record.ts'
import { memoSql, presentStateSql, type MemoItem } from './subscription/memo.ts'
import { topUpsOf, type TopUp } from './top-ups.ts'

/**
 * The result of `billing.overview`. Times are ISO 8601 strings, and lists are newest first.
 *
 * `order` is Hookledger's id, and `id` the provider's.
 */
export interface BillingOverview<
  Product extends string = string,
  Entitlement extends string = string,
  Credit extends string = string,
> {
  /** Whether the free plan applies. */
  readonly free: boolean
  /**
   * The running subscription that is the subject's plan, with that plan's item. Null if none runs.
   *
   * Of several, a product with a `group` comes before an add-on, and an active one before one that
   * is past due. Check its `state`, or use `has`, before you give access.
   */
  readonly plan:
    | (BillingOverview<Product>['subscriptions'][number] & {
        readonly product: Product
        readonly quantity: number
      })
    | null
  readonly subscriptions: readonly {
    readonly order: string
    readonly id: string
    readonly state: SubscriptionStatus
    readonly items: HookEvent<Product>['items']
    /** Of the item that has a group, or else the first, as the catalogue lists it. */
    readonly price: string | null
    readonly interval: Interval['unit'] | null
    /** The number of intervals in a period. */
    readonly intervalCount: number | null
    readonly trialEnd: string | null
    readonly periodEnd: string | null
    /** Set if a cancellation is scheduled. */
    readonly endsAt: string | null
    /** Set if a change is scheduled. `items` are all that the subscription will then have. */
    readonly scheduled: { readonly at: string; readonly items: HookEvent<Product>['items'] } | null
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
  /** Paid sales with a subscription's line. `refund` takes their `order`. */
  readonly invoices: BillingOverview<Product>['purchases']
  readonly entitlements: readonly {
    readonly entitlement: Entitlement
    /** 10^15 or more if it is unlimited, because JSON has no `Infinity`. */
    readonly quantity: number
    readonly validUntil: string | null
  }[]
  readonly balances: { readonly [Name in Credit]: number }
  readonly topUps: readonly TopUp<Product, Credit>[]
}

/** SQL for an array of the subject and every subject merged with it. */
export function mergedSubjectsSql(s: string, subject: string): string {
  const present = presentSubject(s, subject)
  return `array(select ${present} union all select g.from_subject from ${s}subject_merges g where g.into_subject = ${present})`
}

/** SQL for a table's rows of an array of subjects. With `= any`, a plan that dates from a small table scans all of it. */
export function rowsOfSubjectsSql(s: string, table: string, subjects: string): string {
  return `(select t.* from unnest(${subjects}) k(subject), lateral (select * from ${s}${table} where subject = k.subject offset 0) t)`
}

const ownOrdersSql = (s: string): string =>
  rowsOfSubjectsSql(s, 'orders', mergedSubjectsSql(s, '$1::text'))

type Subscribed = BillingOverview['subscriptions'][number]
type Purchase = BillingOverview['purchases'][number]

/** The subject's subscriptions, including ended ones. With a catalogue, renamed products have their new names. */
export async function subscriptionsOf(
  s: string,
  q: Queryable,
  subject: string,
  catalogue?: Catalogue,
): Promise<BillingOverview['subscriptions']> {
  const rows = await q.query<Subscribed & { readonly held: readonly MemoItem[] }>({
    text: `select o.order_id as "order", regexp_replace(o.order_id, '^[^:]+:subscription:', '') as id, p.state,
        coalesce(l.memo -> 'items', '[]') as held, l.memo ->> 'trialEnd' as "trialEnd",
        l.memo ->> 'periodEnd' as "periodEnd", l.memo ->> 'endsAt' as "endsAt",
        case when l.memo #>> '{scheduled,at}' > coalesce(l.memo ->> 'periodStart', '') and p.state <> 'ended'
          then l.memo -> 'scheduled' end as scheduled
      from ${ownOrdersSql(s)} o cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) l
      cross join lateral (select ${presentStateSql(s, 'o.state', 'l.memo')} as state) p
      where o.workflow like 'billing-%-subscription'
      order by o.opened_at desc, o.order_id`,
    values: [subject],
    repeated: true,
  })
  const named = (some: readonly MemoItem[]): Subscribed['items'] =>
    some.map(({ product, quantity, price: id = '' }) => ({
      product: catalogue === undefined ? product : presentName(catalogue, product, [id]),
      quantity,
    }))
  return rows.map(({ held, scheduled, ...row }) => {
    const licensed = held.filter(({ isUsage }) => isUsage !== true)
    const plan = licensed.find(
      ({ product }) => catalogue?.products.get(product)?.group !== undefined,
    )
    const { price = null, interval } = plan ?? licensed[0] ?? held[0] ?? {}
    return {
      ...row,
      items: named(held),
      scheduled: scheduled && { at: scheduled.at, items: named(scheduled.items) },
      price,
      interval: interval?.unit ?? null,
      intervalCount: interval?.count ?? null,
    }
  })
}

/** The states of a subscription that has started and not ended. */
export const runningStates: readonly string[] = [
  'active',
  'trialing',
  'past_due',
  'paused',
  'unpaid',
]

type Held = Pick<Subscribed, 'state' | 'items' | 'endsAt'>

/** Leaves out each subscription that is set to end while a newer one has its plan. The list is newest first. */
export function withoutReplaced<S extends Held>(catalogue: Catalogue, all: readonly S[]): S[] {
  const planNamed = ({ product }: { readonly product: string }): string =>
    planOfName(catalogue, product)
  return all.filter((older, at) => {
    const main = older.endsAt === null ? null : firstInRank(catalogue, [older])
    const replaces = ({ state, items }: S): boolean =>
      main !== null &&
      ['active', 'trialing', 'past_due'].includes(state) &&
      items.map(planNamed).includes(planNamed(main))
    return !all.slice(0, at).some(replaces)
  })
}

/** The item that is the subject's plan, with its subscription. The list is newest first. */
export function currentPlan<S extends Held>(
  catalogue: Catalogue,
  subscriptions: readonly S[],
): (S & S['items'][number]) | null {
  return firstInRank(catalogue, withoutReplaced(catalogue, subscriptions))
}

/** Prefers a product of a group to an add-on, then a subscription that is being paid, then the newest. */
function firstInRank<S extends Held>(
  { products }: Catalogue,
  subscriptions: readonly S[],
): (S & S['items'][number]) | null {
  const rank = ({ product, state }: S & { product: string }): number => {
    const { group, meter } = products.get(product) ?? {}
    const kind = group !== undefined ? 0 : meter === undefined ? 1 : 2
    return kind * runningStates.length + runningStates.indexOf(state)
  }
  const candidates = subscriptions
    .filter(({ state }) => runningStates.includes(state))
    .flatMap((each) => each.items.map((item) => ({ ...each, ...item })))
  return candidates.sort((a, b) => rank(a) - rank(b))[0] ?? null
}

async function salesOf(
  catalogue: Catalogue,
  s: string,
  q: Queryable,
  subject: string,
): Promise<Pick<BillingOverview, 'purchases' | 'invoices'>> {
  const rows = await q.query<Purchase & { sold: readonly ItemData[]; lines: readonly Line[] }>({
    text: `select o.order_id as "order", e.effect_reference as id, o.state,
        (select coalesce(jsonb_agg(i.data - 'lots' order by i.effect_reference), '[]')
          from ${s}fulfillment_effects i where i.order_id = o.order_id and i.effect_type = 'item' and i.data ? 'line' and not i.data ? 'isSupplement') as sold,
        e.data -> 'lines' as lines, e.amount::float8 as amount, e.currency, e.data ->> 'paidAt' as "paidAt"
      from ${ownOrdersSql(s)} o,
        lateral (select * from ${s}fulfillment_effects where order_id = o.order_id and effect_type = 'sale' offset 0) e
      where o.workflow like 'billing-%-sale' and e.data ? 'lines'
      order by "paidAt" desc, o.opened_at desc, o.order_id`,
    values: [subject],
    repeated: true,
  })
  const withLine = (isRecurring: boolean): Purchase[] =>
    rows
      .filter(({ lines }) => lines.some(({ recurring }) => recurring === isRecurring))
      .map(({ sold, lines, ...row }) => ({ ...row, items: presentItems(catalogue, sold, lines) }))
  return { purchases: withLine(false), invoices: withLine(true) }
}

/** Reads the overview, which includes the free plan. Every credit of the catalogue has a balance. */
export async function overviewOf(
  catalogue: Catalogue,
  s: string,
  q: Queryable,
  subject: string,
): Promise<BillingOverview> {
  const subscriptions = await subscriptionsOf(s, q, subject, catalogue)
  const sales = await salesOf(catalogue, s, q, subject)
  const stored = await currentEntitlements({ schema: s, query: q.query.bind(q) }, subject)
  const held = await holdingsOf(catalogue, s, q, { subject, withCredits: true })
  // A credit that has left the catalogue stays listed, also when nothing of it is left.
  const spent = (await creditBalances(s, q, subject)).map(({ credit }) => [credit, 0] as const)
  return {
    free: held.isFree,
    plan: currentPlan(catalogue, subscriptions),
    subscriptions,
    ...sales,
    entitlements: [...held.entitlements]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([entitlement, quantity]) => ({
        entitlement,
        quantity,
        validUntil:
          stored.find((each) => each.entitlement === entitlement)?.validUntil?.toISOString() ??
          null,
      })),
    balances: Object.fromEntries([...spent, ...held.balances]),
    topUps: await topUpsOf(s, q, subject),
  }
}
