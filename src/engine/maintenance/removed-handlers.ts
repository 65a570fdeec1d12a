/**
 * Asks the owner about a type that had a handler and is now ignored. Only the owner knows whether other code serves
 * those events. It is a job and not a check, because a sender without an API is never reconciled.
 *
 * Nothing is reported for an event that billing or `orders` takes, or for a type from which
 * `orders.creates` makes sales. If a rollback has removed such a feature together with the handler,
 * the feature's catch-up runs the handler too for the types that they share.
 */
import { phrases } from '../../base/core/stored-phrases.ts'
import { findingId, findingsPart, type FindingsContext } from '../ledger/findings.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { literal } from '../../base/postgres/literal.ts'
import { runParts } from '../../base/postgres/write-parts.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { finding } from '../workflow/finding-kinds.ts'
import { isConfigured, type HandlerConfig } from './handler-history.ts'
import { closeSql } from '../../base/core/finding-states.ts'

const kind = 'handler_removed'

/** For this long after a handler's return, reconciliation can still find an event from its absence. */
const recently = `tstzrange(now() - interval '35 days', null)`

export function removedHandlersJob(context: FindingsContext, config: HandlerConfig): Job {
  const { db } = context
  const s = db.schema
  const ignored = ignoredEvents(s, config)
  const { marks, types = [] } = config.registry.followUps ?? {}
  // A type that a built-in workflow now takes raises no question, so its events need not be read.
  const isWatched = `h.absences && ${recently} and h.event_type <> all (${textArray(marks ? [...types] : [])})
    and exists (select from ${s}inbox_ignored i where h.asks_from is not null and i.event_type = h.event_type and i.ignored_at >= h.asks_from offset 0)`
  const lost = lostSales(s, config)
  const hasLost = `upper_inf(h.absences) and exists (select ${lost})`
  const isDue = `h.finding_id is null and (${isWatched} and exists (select ${ignored}) or ${hasLost})`
  const isDismissed = `exists (select from ${s}findings f where f.finding_id = h.finding_id and f.state = 'dismissed')`
  const isAnswered = `h.finding_id is not null and (${isDismissed} or not upper_inf(h.absences) and not exists (select ${ignored}))`
  const close = `with answered as (select h.finding_id, ${isDismissed} as is_dismissed, array(select u.finding_id ${lost}) as sales
      from ${s}handler_history h where ${isAnswered} for update),
    noted as (update ${s}handler_history h set finding_id = null, asked_at = now(),
        asks_from = case when not is_dismissed then asks_from when not upper_inf(absences) then now() end
      from answered a where a.finding_id = h.finding_id)
    ${closeSql(s, `case when is_dismissed then 'it was dismissed' else 'the handler is back, and no event is left to replay' end`)}
    from answered a where f.finding_id = any (a.finding_id || case when is_dismissed then sales end)`
  return {
    name: 'removed handlers',
    phase: 'periodic',
    condition: `exists (select from ${s}handler_history h where h.finding_id is not null or ${isWatched} or ${hasLost})`,
    turn: () =>
      db.transaction(async (tx) => {
        await tx.query({ text: close })
        const due = await tx.query<Removed>({
          text: `select provider, account, event_type as type,
              coalesce((select to_char(min(e.received_at) at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') ${ignored}),
                (select min(u.evidence ->> 'at') ${lost})) as since,
              coalesce((select min(n.provider_account) ${ignored}), (select min(n.provider_account) ${lost})) as next,
              (select count(distinct n.provider_account)::integer ${ignored}) as accounts,
              (select evidence ->> 'provider' from ${s}findings f where f.finding_id = h.finding_id) as asked
            from ${s}handler_history h where ${isDue} or h.finding_id is not null and not upper_inf(h.absences) and exists (
              select from ${s}findings f where f.finding_id = h.finding_id and f.state = 'open' for update)
            for update of h skip locked`,
        })
        for (const each of due) await ask(context, tx, config, each)
        return false
      }),
  }
}

function textArray(values: readonly string[]): string {
  return `array[${values.map(literal).join(', ')}]::text[]`
}

interface Removed extends Record<'provider' | 'account' | 'type' | 'since', string> {
  /** The first of the `accounts` that have such events. */
  readonly next: string | null
  readonly accounts: number
  /** What the open question has after `--source`, if there is one. */
  readonly asked: string | null
}

/**
 * The advised replay names one account, because other code may have served another source's events. Once the handler
 * is back, the open question moves on to each account that still has some.
 */
async function ask(
  { db, installationId, policy }: FindingsContext,
  tx: Executor,
  { sources }: HandlerConfig,
  { provider, account, type, since, next, accounts, asked }: Removed,
): Promise<void> {
  const source = `${provider}:${account}`
  const scope = `${provider}:${next ?? account}`
  if (asked !== null && (next === null || asked === scope)) return
  const configured = [...sources.values()].find(
    (each) => each.source.provider === provider && each.account === account,
  )
  const figures = {
    ...{ source: configured?.name ?? account, provider: scope, type, since },
    ...(accounts > 1 && { accounts }),
  }
  const draft = finding(kind, type, figures)
  const part = findingsPart(db.schema, installationId, policy, [
    { draft, source, orderId: null, eventKey: null },
  ])
  if (part !== null) await runParts(tx, [part])
  await tx.query({
    text: `update ${db.schema}handler_history set finding_id = $4::uuid, asked_at = now()
      where (provider, account, event_type) = ($1, $2, $3)`,
    values: [provider, account, type, findingId(installationId, kind, source, type)],
  })
}

/**
 * FROM and WHERE for the events `e` that were ignored for lack of the handler `h`. If a workflow reads the type too,
 * they have its reason. A followed event is not lost, because a feature has taken its sale over.
 */
function ignoredEvents(s: string, config: HandlerConfig): string {
  return `from ${s}inbox_ignored i
    cross join lateral (select * from ${s}inbox_events where event_key = i.event_key offset 0) e
    join ${s}sources n using (source_id)
    where i.event_type = h.event_type and i.ignored_at >= h.asks_from and ${isOwnSource(config)}
      and (e.via = 'webhook' or e.via = 'reconciliation' and e.occurred_at >= date_trunc('second', h.asks_from))
      and (i.reason = '${phrases.unhandled} ' || i.event_type
        or h.absences @> i.ignored_at and (h.finding_id is not null or not ${isConfigured(config)}))
      and not exists (select from ${s}ledger_decisions d
        where d.event_key = i.event_key and not d.final and d.evidence ? 'followed' offset 0)`
}

/**
 * FROM and WHERE for the findings `u` about sales whose webhook was lost in an absence of the handler `h`. They raise
 * the question too, so that one answer ends them if the webhooks now go elsewhere on purpose.
 */
function lostSales(s: string, config: HandlerConfig): string {
  return `from (select * from ${s}findings where kind = 'sale_unhandled' and state = 'open' offset 0) u join ${s}sources n using (source_id)
    where h.asks_from is not null and u.evidence ->> 'type' = h.event_type and ${isOwnSource(config)}
      and h.absences @> (u.evidence ->> 'at')::timestamptz`
}

/** SQL for whether the source `n` is that of the handler `h`, or one of its connected accounts or merchants. */
function isOwnSource({ sources }: HandlerConfig): string {
  const configured = textArray([...sources.values()].map(({ account }) => account))
  return `n.provider = h.provider
    and (n.provider_account = h.account or h.account = any (${configured}) and n.provider_account <> all (${configured}))`
}
