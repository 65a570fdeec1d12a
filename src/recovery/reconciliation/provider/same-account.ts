/**
 * Stops a source's run while its account is in doubt. Another account's lists would move the checkpoints past lost
 * webhooks, and would make every recent payment look unknown.
 *
 * It notices a new API key by its hash, and fetches up to four earlier records with it. If it
 * finds none, the key is another account's.
 */
import type { Database } from '../../../base/postgres/executor.ts'
import type { FindingPolicy } from '../../../engine/ledger/findings.ts'
import { acceptConfirmed, askAboutAccount } from '../../../engine/maintenance/source-accounts.ts'
import {
  KeyRefused,
  MalformedRecord,
  RecordsError,
  type RecordReference,
} from '../../../engine/workflow/provider-reads/records.ts'
import type { RunDeps } from '../run-deps.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import type { ApiSource } from './sources.ts'

interface Stored {
  readonly isChanged: boolean
  readonly key: string | null
  readonly otherKey: string | null
  readonly keyAcceptedMs: number | null
}

/** Returns the time from which payments are this account's, or undefined if the run must not read it. */
export async function sameAccountSince(
  deps: RunDeps & { readonly policy: FindingPolicy },
  run: SourceRun,
): Promise<Date | undefined> {
  const { db, policy } = deps
  const s = db.schema
  const { name, account, source } = run.source
  const own = { provider: source.provider, name }
  await acceptConfirmed(s, db)
  const [stored] = await db.query<Stored>({
    text: `select $3 <> any (array[account, accepted]) and exists (select from ${s}sources n where (n.provider, n.provider_account) = ($1, accepted)) as "isChanged",
        key_digest as key, other_key as "otherKey", extract(epoch from key_accepted_at)::float8 * 1000 as "keyAcceptedMs"
      from ${s}source_accounts where (provider, name) = ($1, $2)`,
    values: [source.provider, name, account],
  })
  const { keyDigest: key } = source.records
  const since = new Date(stored?.keyAcceptedMs ?? 0)
  if (stored?.keyAcceptedMs != null) run.client.allowMissing()
  let isDoubted = stored?.isChanged === true
  if (stored !== undefined && key !== undefined && !isDoubted) {
    // Stripe's earlier records expire, so its verdict on a key stands. Elsewhere each run checks a doubted key again.
    const isJudged = key === stored.otherKey && source.provider === 'stripe'
    const isNew = ![null, key].includes(stored.key) && !isJudged
    let isOther = isNew ? undefined : key === stored.otherKey
    if (isNew)
      await run.steps.attempt(
        `accounts of ${name}`,
        async () => void (isOther = await lacksRecords(deps, run)),
      )
    if (isOther === undefined) {
      if (!run.steps.isStopped)
        run.steps.stop('the account of its new key could not be checked: the next run tries again')
      return since
    }
    await db.transaction(async (tx) => {
      // An answer since the first query wins.
      const changed = await tx.query({
        text: `update ${s}source_accounts set ${isOther ? 'other_key = $3' : 'key_digest = $3, key_seen_at = now(), other_key = null'}
          where (provider, name) = ($1, $2) and key_digest is not distinct from $4 returning 1`,
        values: [source.provider, name, key, stored.key],
      })
      if (changed.length > 0 && (isOther ? key : null) !== stored.otherKey)
        await askAboutAccount(s, tx, policy, own)
    })
    isDoubted = isOther
  }
  return isDoubted ? undefined : since
}

/** Whether a new key finds none of a few records from before it. That needs no permission to read the account. */
async function lacksRecords({ db }: RunDeps, { source, client, now }: SourceRun): Promise<boolean> {
  // With the option `account`, this names the mistake exactly.
  await client.checkKey(true)
  const isStripe = source.source.provider === 'stripe'
  const references = await (isStripe ? earlierOnStripe : oldestSubscription)(db, source)
  let unreadable: RecordsError | undefined
  for (const reference of references) {
    try {
      if ((await client.fetch(reference)) !== null) return false
    } catch (error) {
      // The record has the requested id, so the key has found it.
      if (error instanceof MalformedRecord) return false
      if (error instanceof KeyRefused && error.isObjectMissing) continue
      if (!(error instanceof RecordsError) || error.trouble === 'unavailable') throw error
      // A refusal or an unreadable answer proves nothing about the account, but the next record may.
      unreadable = error
    }
  }
  if (unreadable !== undefined) throw unreadable
  // A gateway or a wrong `apiBase` answers 404 to a list too, and that says nothing about the account.
  if (!isStripe)
    for (const { kind, account } of references)
      await client.list({ kind, account, from: now, to: now, cursor: null })
  return references.length > 0
}

/** Events and payments from before the new key. */
async function earlierOnStripe(db: Database, source: ApiSource): Promise<RecordReference[]> {
  const s = db.schema
  const { name, account } = source
  const { provider, records } = source.source
  const rows = await db.query<{ id: string }>({
    text: `with own as (select f.source_id from ${s}sources n join ${s}sources f on f.source_id = n.source_id or f.family = n.family
          where (n.provider, n.provider_account) = ($1, $3)),
        seen as (select key_seen_at as at from ${s}source_accounts where (provider, name) = ($1, $2)),
        events as not materialized (select * from ${s}inbox_events where source_id + 0 in (table own)
          and event_id like 'evt\\_%' and event_id !~ '\\W' and received_at > now() - interval '25 days'
          -- Stripe keeps an event for 30 days after its creation, and serves thin events elsewhere.
          and occurred_at > now() - interval '25 days' and via <> 'app' and event_type !~ '^v\\d+\\.'),
        earlier as ((select event_id as id from events where received_at <= (table seen) order by event_key desc limit 2)
          union all (select payment_id from ${s}ledger_payments where source_id in (table own) and recorded_at <= (table seen) limit 2))
      table earlier union all (select event_id from events where not exists (table earlier) order by event_key limit 2)`,
    values: [provider, name, account],
  })
  return rows.flatMap(({ id }) => records.referenceOf('payment', id, account) ?? [])
}

/**
 * Billing's oldest running subscription that was not left at an earlier account. These providers never delete one. It
 * cannot end after a swap of the key, so it is the oldest even if the new account has sold since. One from before a
 * confirmed change counts only once it has been read again, because it may be the former account's.
 */
function oldestSubscription(db: Database, source: ApiSource): Promise<RecordReference[]> {
  const s = db.schema
  const { name, account, environment } = source
  const { provider, billing } = source.source
  return db.query({
    text: `select $4::text as kind, l.object_id as id, n.provider_account as account
      from ${s}sources n join ${s}looked_at l using (source_id)
      cross join lateral (select * from ${s}orders where order_id = l.order_id and source_id = l.source_id offset 0) o
      where (n.provider, n.provider_account, n.environment) = ($1, $2, $3) and l.kind = 'subscription'
        and o.workflow like 'billing-%-subscription' and o.state in ('trialing', 'active', 'past_due', 'paused', 'unpaid')
        and not exists (select from ${s}source_accounts a
          where (a.provider, a.name) = ($1, $5) and a.key_accepted_at >= greatest(o.opened_at, l.answered_at))
        and not exists (select from ${s}ledger_decisions d
          where d.decision_id = l.applied_by and d.evidence -> 'memo' ? 'isUnreadable' offset 0)
      order by o.opened_at limit 1`,
    values: [provider, account, environment, billing?.records.subscription ?? 'subscription', name],
  })
}
