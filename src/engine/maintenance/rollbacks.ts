/**
 * A process leaves events that it does not know to a newer version. After a rollback nothing runs that
 * version, so processes record which versions they run, and retire newer ones that have fallen silent.
 */
import { phrases } from '../../base/core/stored-phrases.ts'
import { requeueIgnoredSql } from '../inbox/requeue-ignored.ts'
import { insertActions } from '../ledger/operator-actions.ts'
import { configurationName, silentMinutes, type ConfigurationVersion } from '../ledger/register.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { literal } from '../../base/postgres/literal.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import type { Registry } from '../workflow/define/registry.ts'

/** What a process runs. */
export interface Running {
  readonly db: Database
  readonly registry: Registry
  readonly configuration: ConfigurationVersion
}

const seenEvery = `interval '5 minutes'`
const silence = `interval '${silentMinutes} minutes'`

/** SQL for whether a row of `workflow_versions` is one that this process runs. */
function isMine({ registry, configuration }: Running, row: string): string {
  const pairs = [...registry.workflows.values(), { name: configurationName, ...configuration }].map(
    ({ name, version }) => `(${literal(name)}, ${literal(version)})`,
  )
  return `(${row}.workflow, ${row}.version) in (${pairs.join(', ')})`
}

/** FROM and WHERE for the versions `v` that this process leaves unknown events to. */
export function newerVersions(running: Running): string {
  const table = `${running.db.schema}workflow_versions`
  return `from ${table} v where v.retired_at is null and exists (select from ${table} m
    where ${isMine(running, 'm')} and m.workflow = v.workflow and m.first_registered_at < v.first_registered_at)`
}

/** An import that ran ahead of its deploy keeps its version, or the old catalogue would decide its events. */
function silentVersions(running: Running): string {
  const s = running.db.schema
  return `${newerVersions(running)} and greatest(v.seen_at, v.last_registered_at) < now() - ${silence}
    and not exists (select from ${s}command_events r where split_part(r.catalogue, ' ', 1) = v.version
      and not exists (select from ${s}ledger_decisions d where d.event_key = r.event_key and d.final)
      and not exists (select from ${s}inbox_ignored i where i.event_key = r.event_key))`
}

/** Marks this process's versions as running, and retires silent ones. Calls `register` if its own was taken for silent. */
export function versionsJob(running: Running, register: () => Promise<unknown>): Job {
  const { db } = running
  const table = `${db.schema}workflow_versions`
  const mine = `from ${table} m where ${isMine(running, 'm')}`
  const unseen = `${mine} and retired_at is null and seen_at < now() - ${seenEvery}`
  const isBack = `exists (select ${mine} and retired_at > seen_at + ${silence})`
  const silent = silentVersions(running)
  const text = `with seen as (update ${table} set seen_at = now()
      where (workflow, version) in (select workflow, version ${unseen} for no key update skip locked)),
    retired as (update ${table} set retired_at = now()
      where (workflow, version) in (select workflow, version ${silent} for no key update skip locked) returning workflow, version),
    recorded as (${insertActions(db.schema)}
      select 'retire', 'workflow:' || workflow || ':' || version, 'no process ran it for ${silentMinutes} minutes', 'hookledger', null from retired)
    select ${isBack} as is_back, exists (select from retired) as has_retired`
  return {
    name: 'versions',
    condition: `exists (select ${unseen}) or ${isBack} or exists (select ${silent})`,
    async turn() {
      const [row] = await db.query<Record<'is_back' | 'has_retired', boolean>>({ text })
      if (row?.is_back === true) await register()
      return row?.is_back === true || row?.has_retired === true
    },
  }
}

/** SQL for whether this process handles the type in `column`. */
function isHandled({ registry }: Running, column: string): string {
  const types = [...registry.types.values()].flatMap((each) => [...each])
  return `${column} = any (array[${types.map(literal).join(', ')}]::text[])`
}

/**
 * Makes this process's retired versions count again, and queues the events that were ignored for lack of them.
 * The types in `except` are left to reconciliation's catch-up. Those that the owner was asked about are left to the
 * owner, who may have served them by hand.
 */
export async function reviveVersions(
  running: Running,
  tx: Executor,
  except: readonly string[],
): Promise<void> {
  const s = running.db.schema
  const isRetired = `${isMine(running, 'm')} and retired_at is not null`
  // `ignored_at` is when its transaction began, which can be just before the retirement that it saw.
  const since = `(select min(greatest(first_registered_at, retired_at - interval '1 minute')) from ${s}workflow_versions m where ${isRetired})`
  const wasMissed = `exists (select from revived) and ${isHandled(running, 'event_type')} and event_type <> all ($1::text[])
    and (reason = '${phrases.unhandled} ' || event_type or reason like '${phrases.unknownSource} %')
    and ignored_at >= ${since} and event_type not in (select h.event_type from ${s}handler_history h
      where h.finding_id is not null or h.asked_at >= ${since})`
  await tx.query({
    text: `with revived as (update ${s}workflow_versions m set retired_at = null where ${isRetired} returning 1),
      ${requeueIgnoredSql(s, wasMissed)} select`,
    values: [except],
  })
}

/**
 * Explains the events that are left to a newer version, and gives the command that releases them. An event
 * of a handled type counts after `forMs`, since it may name a new product. Undefined if there are none.
 */
export async function describeRollback(
  running: Running,
  forMs: number = 60_000,
): Promise<string | undefined> {
  const { db } = running
  const s = db.schema
  // Retiring a workflow's version also retires the configurations that contain it.
  const [row] = await db.query<{ versions: string[]; events: number; types: string[] }>({
    text: `with newer as (select v.* ${newerVersions(running)}),
      waiting as (select version from newer c where not exists (select from ${s}workflow_versions w
        where w.workflow || '@' || w.version = any (c.event_types)
          and (w.retired_at is not null or (w.workflow, w.version) in (select workflow, version from newer))))
      select array(select distinct version from waiting order by 1) as versions, count(*)::integer as events,
        array_agg(distinct e.event_type) as types
      from (select event_key from ${s}inbox_ready where exists (select from waiting) order by event_key limit 10000) r,
        lateral (select event_type, received_at from ${s}inbox_events where event_key = r.event_key offset 0) e
      where not ${isHandled(running, 'e.event_type')} or e.received_at <= now() - $1::integer * interval '1 millisecond'`,
    values: [forMs],
  })
  if (row === undefined || row.events === 0) return undefined
  const { versions, events, types } = row
  const named = `${types.slice(0, 3).join(', ')}${types.length > 3 ? ' and others' : ''}`
  const commands = versions.map((version) => `"npx hookledger migrate --retire ${version}"`)
  return `${events === 1 ? '1 event waits' : `${events} events wait`} for a newer catalogue or configuration than this one (${named}). If it was rolled back, it stops counting ${silentMinutes} minutes after it last ran, or at once with ${commands.join(' and ')}`
}
