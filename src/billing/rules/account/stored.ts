/** What the database knows of a subject's account, in one statement. */
import { presentSubject } from '../../../base/postgres/present-subject.ts'
import type { Queryable } from '../credits/call.ts'
import { isoTimeSql } from '../credits/reads.ts'
import type { SubscriptionStatus } from '../facts.ts'
import { mergedSubjectsSql, rowsOfSubjectsSql } from '../overview.ts'
import { memoSql, presentStateSql, type Memo } from '../subscription/memo.ts'
import { startingOrdersSql } from '../subscription/starting.ts'
import type { Usage } from '../usage/counting.ts'

/** A subscription's order, with what happened around it. */
export interface StoredSubscription {
  readonly order: string
  readonly state: SubscriptionStatus
  readonly memo: Memo | null
  /** Null if its entitlements have no end, or it has none. */
  readonly accessUntil: string | null
  readonly hadTrial: boolean
  readonly hasOpenAction: boolean
  /** Whether the last change left a schedule of its own, and no fetch has shown another since. */
  readonly ownsSchedule: boolean | null
  /** Whether the last fetch showed a pending bill that no sale has recorded since. */
  readonly awaitsPayment: boolean
}

/** Credits that will expire. */
export interface LotEnd {
  readonly amount: number
  /** Their last possible moment, which includes the grace period. */
  readonly expiresAt: string
  /** Set if the subscription's next credits end them earlier, but not before this time. */
  readonly replacedFrom: string | null
  readonly subscription: string | null
}

/** The result of {@link readStored}. */
export interface StoredAccount {
  /** On billing's clock. */
  readonly now: string
  /** Newest first. */
  readonly subscriptions: readonly StoredSubscription[]
  /** The ids of the subscriptions that have a sale in dispute. */
  readonly disputed: readonly string[]
  /** The providers at which a customer is linked with the subject. */
  readonly linked: readonly string[]
  /** Access that comes from no subscription. Null if there is none. */
  readonly grant: { readonly until: string | null } | null
  readonly frozen: Readonly<Record<string, number>>
  /** By credit, of the lots that are usable or used up in their time: their sum, their ends and the next start. */
  readonly lots: Readonly<
    Record<
      string,
      { total: number | null; ends: readonly LotEnd[] | null; startsAt: string | null }
    >
  >
  readonly usage: Readonly<Record<string, Usage>>
}

const lastEnd = isoTimeSql(`max(coalesce(e.valid_until, 'infinity'))`)

/** It travels as JSON text, because the drivers of an app's transaction parse values differently. */
export async function readStored(
  s: string,
  q: Queryable,
  subject: string,
  meters: readonly string[],
): Promise<StoredAccount> {
  const [row] = await q.query<{ account: string }>({
    text: `with me as materialized (select ${mergedSubjectsSql(s, '$1::text')} as subjects),
      links as (select l.source_id, l.customer_id, n.provider
        from me, lateral ${rowsOfSubjectsSql(s, 'customer_links', 'me.subjects')} l join ${s}sources n using (source_id)
        where not starts_with(l.customer_id, n.provider || ':')),
      own as (select o.order_id, o.state, o.opened_at from me, lateral ${rowsOfSubjectsSql(s, 'orders', 'me.subjects')} o
        where o.workflow like 'billing-%-subscription' or o.state = 'disputed'
        union ${startingOrdersSql(s, 'links')})
      select json_build_object(
        'now', ${isoTimeSql(`${s}billing_time()`)},
        'subscriptions', array(${subscriptionsSql(s)}),
        'disputed', array(select (select e.data ->> 'subscription' from ${s}fulfillment_effects e
          where e.order_id = o.order_id and e.effect_type = 'sale' limit 1) from own o where o.state = 'disputed'),
        'linked', array(select provider from links),
        'grant', (select json_build_object('until', ${lastEnd}) from me, lateral ${rowsOfSubjectsSql(s, 'entitlements', 'me.subjects')} e
          where e.active and coalesce(e.valid_until, 'infinity') > ${s}billing_time()
            and e.order_id not in (select order_id from own where state <> 'disputed') having count(*) > 0),
        'frozen', (select coalesce(json_object_agg(t.credit, t.frozen), '{}') from ${s}credit_accounts a,
            lateral (select * from ${s}credit_totals t where t.account_id = a.account_id offset 0) t
          where a.subject = ${presentSubject(s, '$1::text')} and t.frozen > 0),
        'lots', (select coalesce(json_object_agg(t.credit, to_jsonb(t) - 'credit'), '{}') from (${lotsSql(s)}) t),
        'usage', (select coalesce(json_object_agg(m.name, json_build_object('used', u.total, 'billable', u.standing = 'billable',
            'periodStart', ${isoTimeSql('u.starts_at')}, 'periodEnd', ${isoTimeSql('u.ends_at')})), '{}')
          from json_array_elements_text($2::text::json) m(name), ${s}read_usage($1::text, m.name) u)
      )::text as account`,
    values: [subject, JSON.stringify(meters)],
    repeated: true,
  })
  return JSON.parse((row as { account: string }).account) as StoredAccount
}

function lotsSql(s: string): string {
  const hasStarted = `l.starts_at <= ${s}billing_time()`
  return `select l.credit, sum(l.granted - l.revoked) filter (where ${hasStarted}) as total,
      json_agg(json_build_object('amount', l.remaining, 'expiresAt', ${isoTimeSql('l.expires_at')}, 'subscription', l.subscription_id,
        'replacedFrom', ${isoTimeSql('(case when l.ends_with_renewal then l.period_end else l.usual_expiry end)')}))
        filter (where ${hasStarted} and l.remaining > 0 and isfinite(l.expires_at)) as ends,
      ${isoTimeSql(`min(l.starts_at) filter (where not ${hasStarted} and l.remaining > 0)`)} as "startsAt"
    from ${s}credit_accounts a, lateral (select * from ${s}credit_lots l where l.account_id = a.account_id
      and l.expires_at > ${s}billing_time() and not l.frozen and not l.closed
      and (l.remaining > 0 or isfinite(l.expires_at) or l.period_end > ${s}billing_time()) offset 0) l
    where a.subject = ${presentSubject(s, '$1::text')} group by l.credit`
}

function subscriptionsSql(s: string): string {
  return `select json_build_object('order', o.order_id, 'state', ${presentStateSql(s, 'o.state', 'l.memo')}, 'memo', l.memo,
      'accessUntil', (select ${lastEnd} from ${s}entitlements e where e.order_id = o.order_id and e.active),
      'hadTrial', exists (select from ${s}ledger_decisions d where d.order_id = o.order_id and d.to_state = 'trialing' offset 0),
      'hasOpenAction', exists (select from ${s}outbox_operations p
        where p.order_id = o.order_id and p.name in ('change', 'cancel', 'resume') and p.finished_at is null offset 0),
      'ownsSchedule', (select p.name = 'change' and p.receipt ->> 'scheduled' is distinct from '' and not exists (
          select from ${s}ledger_decisions d where d.order_id = o.order_id and d.decided_at > p.finished_at
            and d.evidence #> '{memo,scheduled}' <> l.memo -> 'scheduled' offset 0)
        from (select name, receipt, finished_at from ${s}outbox_operations where order_id = o.order_id offset 0) p
        where l.memo -> 'scheduled' is not null and p.name in ('change', 'cancel') and p.receipt ->> 'status' <> 'refused'
        order by p.finished_at desc limit 1),
      'awaitsPayment', exists (select from jsonb_array_elements(l.memo -> 'bills') b
        where b ->> 'status' = 'pending' and not exists (select from ${s}fulfillment_effects e
          where e.order_id = (split_part(o.order_id, ':', 1) || ':sale:' || (b ->> 'id')) collate "C" and e.effect_type = 'sale' offset 0)))
    from own o cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) l
    where o.state <> 'disputed' order by o.opened_at desc, o.order_id`
}
