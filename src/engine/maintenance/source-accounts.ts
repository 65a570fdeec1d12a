/**
 * Follows the `account` of each source, which is part of every event's identity. A change links the two accounts, so
 * that no event runs twice, and asks the owner to restore or to confirm it. Recovery waits for that answer.
 *
 * The link gives both rows of `sources` one `family`, copies the checkpoints and moves the history
 * of handlers. A trigger on `inbox_events` then skips an event whose id its family has. That costs
 * no round trip, and also protects a process of an earlier release. Orders, billing and takings
 * treat a family like a source's former names.
 */
import { traitsOf, uniqueIdProviders } from '../../base/core/provider-traits.ts'
import { findingId, findingsPart, type FindingPolicy } from '../ledger/findings.ts'
import { configurationName } from '../ledger/register.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { literal } from '../../base/postgres/literal.ts'
import { runParts } from '../../base/postgres/write-parts.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { finding } from '../workflow/finding-kinds.ts'
import { newerVersions, type Running } from './rollbacks.ts'
import type { StartConfig } from './start-config.ts'
import { closeSql } from '../../base/core/finding-states.ts'

type AccountsConfig = Pick<StartConfig, 'sources' | 'findings'>

const kind = 'account_changed'

/** SQL for the relation `own`. A merchant's and a shop's events name their account themselves. */
function ownSources({ sources }: AccountsConfig): string {
  const rows = [...sources.values()]
    .filter(
      ({ source }) =>
        source.forAccount === undefined &&
        !traitsOf(source.provider)?.eventsNameAccount &&
        !source.problem,
    )
    .map(({ name, account, source }) => ({ name, account, provider: source.provider }))
  return `json_to_recordset(${literal(JSON.stringify(rows))}) own(name text, provider text, account text)`
}

/**
 * Only the newest configuration counts, or two would take turns during a deploy. One that starts with the accepted
 * account counts at once, because a rollback becomes the newest only after some minutes.
 */
function changedSql(running: Running, config: AccountsConfig, isStart: boolean): string {
  return `from ${running.db.schema}source_accounts a join ${ownSources(config)} using (provider, name)
    where a.account <> own.account and (${isStart} and a.accepted = own.account or not exists (select ${newerVersions(running)}))`
}

/** Call it in the transaction that registers the configuration, after that has written its own version. */
export async function registerAccounts(
  running: Running,
  tx: Executor,
  config: AccountsConfig,
): Promise<void> {
  await continueRenamed(running, tx, config)
  const keys = [...config.sources].map(([name, { source }]) => [name, source.records?.keyDigest])
  await tx.query({
    text: `insert into ${running.db.schema}source_accounts as a (provider, name, account, accepted, key_digest)
      select provider, name, account, account, $1::text::jsonb ->> name from ${ownSources(config)} order by 1, 2
      on conflict (provider, name) do update set key_digest = excluded.key_digest, key_seen_at = now()
      where a.key_digest is null and excluded.key_digest is not null and a.accepted = excluded.account`,
    values: [JSON.stringify(Object.fromEntries(keys))],
  })
  await followAccounts(running, tx, config, true)
  // A renamed source continues an open question, which has just closed under its former name.
  const unasked = await tx.query<Record<'provider' | 'name', string>>({
    text: `select provider, name from ${running.db.schema}source_accounts a join ${ownSources(config)} using (provider, name)
      where a.account <> a.accepted and a.finding_id is null order by 1, 2 for update of a`,
  })
  for (const each of unasked) await askAboutAccount(running.db.schema, tx, config.findings, each)
  await separateAccounts(running.db.schema, tx, config)
}

/**
 * If a deploy replaces one source of a provider with one of another name, the new one continues its row. A rename
 * without any `account` is left out, because orders and billing follow that by themselves.
 */
async function continueRenamed(
  { db: { schema: s }, configuration }: Running,
  tx: Executor,
  config: AccountsConfig,
): Promise<void> {
  const renames = await tx.query<
    Record<'provider' | 'name' | 'accepted' | 'new_name' | 'new_account', string>
  >({
    text: `with previous as (select event_types as members from ${s}workflow_versions where workflow = '${configurationName}' and version <> $1
          order by greatest(seen_at, last_registered_at) desc limit 1),
        earlier as (select split_part(m, ' ', 2) as name, split_part(m, ' ', 3) as provider from previous, unnest(members) m where m like 'source %'),
        renamed as (select a.*, own.name as new_name, own.account as new_account, count(*) over (partition by provider) as pairs
          from ${s}source_accounts a join earlier using (provider, name) join ${ownSources(config)} using (provider)
          where a.name <> all ($2::text[]) and own.name not in (select name from earlier))
      select provider, name, accepted, new_name, new_account from renamed
      where pairs = 1 and (account <> name or accepted <> name or new_account <> new_name) order by 1`,
    values: [configuration.version, [...config.sources.keys()]],
  })
  for (const each of renames) {
    const accepted = (await mayAddAccount(s, tx, each)) ? each.new_account : each.accepted
    await tx.query({
      text: `insert into ${s}source_accounts (provider, name, account, accepted, key_digest, key_seen_at, key_accepted_at)
        select provider, $3, account, $4, key_digest, key_seen_at, key_accepted_at from ${s}source_accounts
        where (provider, name) = ($1, $2) on conflict (provider, name) do nothing`,
      values: [each.provider, each.name, each.new_name, accepted],
    })
  }
}

/**
 * Whether a source has had no `account`, and can get one without a question. On some providers, handlers and `orders`
 * find what is stored under its name. Customer links, billing's actions and the app's own workflows do not.
 */
async function mayAddAccount(
  s: string,
  tx: Executor,
  { provider, name, accepted }: Record<'provider' | 'name' | 'accepted', string>,
): Promise<boolean> {
  if (accepted !== name || !uniqueIdProviders.includes(provider)) return false
  const leftBehind = await tx.query({
    text: `select from ${s}sources n where (n.provider, n.provider_account) = ($1, $2)
      and (exists (select from ${s}customer_links l where l.source_id = n.source_id and l.subject is not null offset 0)
        or exists (select from ${s}orders o where o.source_id = n.source_id and o.workflow <> 'app-orders' offset 0))`,
    values: [provider, name],
  })
  return leftBehind.length === 0
}

/** A second source can take over a former account. Both then get each event, and neither copy is a repeat. */
async function separateAccounts(s: string, tx: Executor, config: AccountsConfig): Promise<void> {
  await tx.query({
    text: `with linked as (select n.source_id, n.family from ${s}sources n join ${ownSources(config)}
        on (n.provider, n.provider_account) = (own.provider, own.account) where n.family is not null)
      update ${s}sources n set family = null from linked l
      where n.source_id = l.source_id and exists (select from linked o where o.family = l.family and o.source_id < l.source_id)`,
  })
}

/** The sources with an open question that the newest configuration lacks, as after the rollback of a rename. */
function abandonedSql(running: Running, { sources }: AccountsConfig): string {
  const names = `array[${[...sources.keys()].map(literal).join(', ')}]::text[]`
  return `from ${running.db.schema}source_accounts a
    where a.finding_id is not null and a.name <> all (${names}) and not exists (select ${newerVersions(running)})`
}

export function sourceAccountsJob(running: Running, config: AccountsConfig): Job {
  const { db } = running
  return {
    name: 'source accounts',
    phase: 'periodic',
    condition: `exists (select ${changedSql(running, config, false)}) or exists (select ${confirmedSql(db.schema)})
      or exists (select ${abandonedSql(running, config)})`,
    turn: () => db.transaction((tx) => followAccounts(running, tx, config, false)).then(() => true),
  }
}

async function followAccounts(
  running: Running,
  tx: Executor,
  config: AccountsConfig,
  isStart: boolean,
): Promise<void> {
  const s = running.db.schema
  await acceptConfirmed(s, tx)
  await tx.query({
    text: `with gone as (delete ${abandonedSql(running, config)} returning *),
      closed as (${closeSql(s, `'the source is no longer configured'`)}
        where finding_id in (select finding_id from gone) and state <> 'closed')
      select ${s}link_accounts(provider, account, accepted) from gone where account <> accepted
        and not exists (select from ${s}source_accounts heir join ${ownSources(config)} using (provider, name)
          where (provider, heir.account) = (gone.provider, gone.account))`,
  })
  const changes = await tx.query<
    Record<'provider' | 'name' | 'former' | 'present' | 'accepted', string>
  >({
    text: `select provider, name, a.account as former, own.account as present, a.accepted
      ${changedSql(running, config, isStart)} order by 1, 2 for update of a`,
  })
  for (const { provider, name, former, present, accepted } of changes) {
    // Another source may have taken the account over, and with it its events.
    const isTaken = [...config.sources.values()].some(
      ({ source, account }) => source.provider === provider && account === former,
    )
    const [linked] = await tx.query<{ has_events: boolean }>({
      text: `select case when $4 then false else ${s}link_accounts($1, $2, $3) end as has_events`,
      values: [provider, former, present, isTaken],
    })
    const isAdded = await mayAddAccount(s, tx, { provider, name, accepted })
    await tx.query({
      text: `update ${s}source_accounts set account = $3, accepted = $4 where (provider, name) = ($1, $2)`,
      values: [provider, name, present, linked?.has_events && !isAdded ? accepted : present],
    })
    await askAboutAccount(s, tx, config.findings, { provider, name })
  }
  const [row] = await tx.query<{ former: FormerAccounts }>({
    text: `select ${formerAccountsSql(s)} as former`,
  })
  rememberFormerAccounts(config, row?.former ?? [])
}

function confirmedSql(s: string): string {
  return `from ${s}source_accounts c where exists (select from ${s}findings f
    where f.finding_id = c.finding_id and f.state = 'dismissed' offset 0)`
}

/** A dismissal confirms the change. A confirmed account may come with any key. */
export async function acceptConfirmed(s: string, tx: Pick<Executor, 'query'>): Promise<void> {
  await tx.query({
    text: `with confirmed as (select provider, name, finding_id ${confirmedSql(s)} order by 1, 2 for update),
      accepted as (update ${s}source_accounts a set accepted = account, finding_id = null, key_digest = other_key, other_key = null,
          key_seen_at = now(), key_accepted_at = case when other_key is null then key_accepted_at else now() end
        from confirmed c where (a.provider, a.name) = (c.provider, c.name))
      ${closeSql(s, `'the change was confirmed'`)}
      where finding_id in (select finding_id from confirmed)`,
  })
}

/** Opens or closes the source's finding. Call it in the transaction that has changed its row. */
export async function askAboutAccount(
  s: string,
  tx: Executor,
  policy: FindingPolicy,
  { provider, name }: Record<'provider' | 'name', string>,
): Promise<void> {
  const [row] = await tx.query<
    Record<'from' | 'to' | 'installation', string> & { key: string | null }
  >({
    text: `select accepted as "from", account as "to", other_key as key, installation_id::text as installation
      from ${s}source_accounts, ${s}installation where (provider, name) = ($1, $2)`,
    values: [provider, name],
  })
  if (row === undefined) return
  const { from, to, key, installation } = row
  const source = `${provider}:${name}`
  const id = findingId(installation, kind, source, name)
  const isChanged = from !== to || key !== null
  const subscriptions = isChanged ? await countRenewing(s, tx, provider, from) : 0
  const draft = finding(kind, name, {
    source: name,
    ...(from === to ? { changed: 'key' } : { from, to }),
    ...(subscriptions > 0 && { subscriptions }),
  })
  const part = findingsPart(
    s,
    installation,
    policy,
    isChanged ? [{ draft, source, orderId: null, eventKey: null }] : [],
  )
  if (part !== null) await runParts(tx, [part])
  await tx.query({
    text: `with noted as (update ${s}source_accounts set finding_id = case when $4 then $3::uuid end where (provider, name) = ($1, $2))
      ${closeSql(s, `'the account is restored'`)}
      where finding_id = $3::uuid and not $4 and state <> 'closed'`,
    values: [provider, name, id, isChanged],
  })
}

/** The account's subscriptions of billing that run and are not set to end. */
async function countRenewing(
  s: string,
  tx: Executor,
  provider: string,
  account: string,
): Promise<number> {
  const [row] = await tx.query<{ count: number }>({
    text: `select count(*)::integer from ${s}sources n join ${s}looked_at l using (source_id)
      cross join lateral (select * from ${s}orders where order_id = l.order_id and source_id = l.source_id offset 0) o
      where (n.provider, n.provider_account) = ($1, $2) and l.kind = 'subscription' and o.workflow like 'billing-%-subscription'
        and o.state in ('trialing', 'active', 'past_due', 'paused', 'unpaid') and o.subject is not null
        and (select d.evidence #> '{memo,endsAt}' from ${s}ledger_decisions d
          where d.order_id = o.order_id and d.evidence ? 'memo' order by d.decision_id desc limit 1) is null`,
    values: [provider, account],
  })
  return row?.count ?? 0
}

/** Triples of a provider, an account, and another account of the same source. */
export type FormerAccounts = readonly (readonly [string, string, string])[]

export function formerAccountsSql(s: string): string {
  return `(select coalesce(jsonb_agg(jsonb_build_array(n.provider, n.provider_account, f.provider_account)), '[]')
    from ${s}sources n join ${s}sources f on f.family = n.family and f.source_id <> n.source_id where n.family is not null)`
}

/** Events that are unfinished under a former account must not look like a connected account's. */
export function rememberFormerAccounts(
  { sources }: Pick<StartConfig, 'sources'>,
  found: FormerAccounts,
): void {
  for (const { source, account, formerAccounts } of sources.values())
    for (const [provider, own, former] of found)
      if (provider === source.provider && own === account) formerAccounts?.add(former)
}
