/**
 * Subscriptions that no source can read: their source was removed, or the owner has confirmed that it now reads another
 * account. Nothing renews or ends them.
 */
import type { Database } from '../../../base/postgres/executor.ts'
import { literal } from '../../../base/postgres/literal.ts'
import { configurationName } from '../../../engine/ledger/register.ts'
import type { FetchFailure } from '../../../engine/workflow/provider-reads/provider-api.ts'
import { memoSql } from './memo.ts'
import { periodSlackMs } from './paid-time.ts'

/** The catalogue's sources, and its grace period. */
export interface Selling {
  readonly sources: readonly Readonly<Record<'provider' | 'name' | 'account', string>>[]
  readonly graceDays: number
}

/**
 * SQL for the running ones: `order_id`, `subject`, `state` and `memo`, with the former source's `provider`, `account`
 * and `name`. `ids` is SQL for an array of orders, and limits the result to those.
 *
 * A source that may only have been renamed counts once a subscription has missed its renewal. On some providers the
 * renewals of a renamed source arrive and open `foreign_account`, which is then the problem to solve.
 */
export function leftBehindSql(s: string, selling: Selling, ids?: string): string {
  const orders = ids === undefined ? 'f.source_id = l.source_id' : `l.order_id = any (${ids})`
  return `with ${formerSql(s, selling)}
    select o.order_id, o.subject, o.state, m.memo, f.provider, f.account, f.name
    from former f cross join lateral (select * from ${s}looked_at l where ${orders} and l.kind = 'subscription'
      and l.workflow like 'billing-%' offset 0) l
    cross join lateral (select * from ${s}orders o where o.order_id = l.order_id and o.source_id = f.source_id
      and o.workflow like 'billing-%-subscription' and o.state in ('trialing', 'active', 'past_due', 'paused', 'unpaid')
      and o.subject is not null and o.opened_at < coalesce(f.key_accepted_at, 'infinity') offset 0) o
    cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) m
    where l.source_id = f.source_id and (m.memo ? 'isUnreadable' or f.key_accepted_at is null
      and not exists (select from ${s}looked_at x join ${s}sources n using (source_id) where x.order_id = o.order_id
        and (n.provider, n.provider_account) in (select provider, account from selling)
        and (select not d.evidence -> 'memo' ? 'isUnreadable' from ${s}ledger_decisions d where d.decision_id = x.applied_by) offset 0)
      and (not f.may_be_renamed or o.state in ('trialing', 'active')
        and (m.memo ->> 'periodEnd')::timestamptz + interval '${selling.graceDays + 1} days' < ${s}billing_time()
        and not exists (select from ${s}findings x where x.order_id = o.order_id and x.kind || '' = 'foreign_account' and x.state = 'open' offset 0)))`
}

/** The condition on {@link leftBehindSql} for a subscription that would have renewed, and that no repair has given an end. */
export function lacksEndSql(s: string): string {
  const renewal = `(memo ->> 'periodEnd')::timestamptz + interval '${periodSlackMs} milliseconds'`
  return `not memo ? 'repair' and (not memo ? 'endsAt'
    or memo ? 'periodEnd' and (memo ->> 'endsAt')::timestamptz > greatest(${renewal}, ${s}billing_time()))`
}

/**
 * The relations `selling` and `former`. A source that still sells is also former if a key of another account was confirmed
 * for it, and only then has `key_accepted_at`. A change of the option `account` counts once it is confirmed.
 *
 * Without that option, a source is stored under its name. Unless a change of its account was recorded, it may only have
 * been renamed if a present source has its name or its key, or was never configured beside it. A key of Lemon
 * Squeezy proves nothing, because it reads all of a user's stores.
 */
function formerSql(s: string, selling: Selling): string {
  const has = (of: string): string =>
    `exists (select from unnest(event_types) m where m like 'source %' and split_part(m, ' ', 2) = ${of}.name)`
  return `selling as (select * from ${sellingSql(selling)}),
    stored as materialized (
      select n.source_id, n.provider, n.provider_account as account, n.family, own.name is not null as sells,
        case when own.name is not null then a.key_accepted_at end as key_accepted_at, a.key_digest,
        coalesce(a.name, n.provider_account) as name
      from ${s}sources n left join selling own on (own.provider, own.account) = (n.provider, n.provider_account)
      left join lateral (select * from ${s}source_accounts a where (a.provider, a.account) = (n.provider, n.provider_account)
        order by a.name = own.name desc, a.name limit 1) a on true
      where 'billing-' || n.provider || '-subscription' in (select workflow from ${s}workflow_states)),
    former as materialized (
      select f.*, f.name = f.account and f.account !~ '^acct_' and f.family is null and exists (
          select from selling own left join ${s}source_accounts a using (provider, name)
          where own.provider = f.provider and (own.name = f.name or f.provider <> 'lemonsqueezy' and a.key_digest = f.key_digest or not exists (
            select from ${s}workflow_versions where workflow = '${configurationName}'
              and ${has('own')} and ${has('f')}))) as may_be_renamed
      from stored f where case when f.sells then f.key_accepted_at is not null else not exists (
        select from selling own join ${s}source_accounts a using (provider, name) where (a.provider, a.accepted) = (f.provider, f.account)
          and not exists (select from ${s}findings x where x.finding_id = a.finding_id and x.state = 'dismissed' offset 0)) end)`
}

/** SQL for whether no source sells under the account of the order `o`, or its source got another account's key since. */
export function isRetiredSql(s: string, selling: Selling): string {
  return `not exists (select from ${sellingSql(selling)} left join ${s}source_accounts a using (provider, name)
    where (t.provider, t.account) = (split_part(o.order_id, ':', 1), o.provider_account) and o.opened_at >= coalesce(a.key_accepted_at, '-infinity'))`
}

function sellingSql({ sources }: Selling): string {
  return `json_to_recordset(${literal(JSON.stringify(sources))}) t(provider text, name text, account text)`
}

/** What a fetch returns for a subscription that was left behind. It is stored, so it must not change. */
export const unreadableAnswer = { hookledger_unreadable: true } as const

export function isUnreadableAnswer(current: unknown): boolean {
  return Object.hasOwn(Object(current) as object, 'hookledger_unreadable')
}

/** A failed fetch of a subscription. */
export interface FailedRead {
  readonly order: string
  readonly source: string
  readonly failure: FetchFailure
  readonly keyDigest: string | undefined
}

/**
 * Whether the fetch has failed because the subscription was left behind. The failure then says nothing about the key,
 * and does not prove that the subscription was deleted.
 */
export async function wasLeftBehind(
  db: Database,
  selling: Selling,
  { order, source, failure, keyDigest }: FailedRead,
): Promise<boolean> {
  if (failure.kind !== 'gone' && failure.kind !== 'refused') return false
  const s = db.schema
  const isMissing = failure.kind === 'refused' && failure.isObjectMissing === true
  const rows = await db.query({
    text: `select from (${leftBehindSql(s, selling, 'array[$1::text]')}) b where (b.provider, b.account) not in (select provider, account from ${sellingSql(selling)})
      union all select from ${s}orders o join ${s}source_accounts a on (a.provider, a.name) = (split_part(o.order_id, ':', 1), $2)
      where o.order_id = $1 and $3 and o.provider_account = a.account
        and a.key_digest = $4 and o.opened_at < a.key_accepted_at`,
    values: [order, source, isMissing, keyDigest ?? null],
  })
  return rows.length > 0
}
