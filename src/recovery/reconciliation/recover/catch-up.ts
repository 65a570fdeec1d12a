/**
 * Catches up on what another configuration has skipped, as during a rollback.
 *
 * For example, Monday's deploy adds `orders`, Tuesday's rolls it back, and Wednesday's restores it. On Tuesday,
 * workers marked the payment events as ignored, and reconciliation moved its checkpoints past any lost webhook. So
 * each built-in workflow keeps a *position* of its own in `catch_ups`. On Wednesday, a run moves the checkpoints
 * back to Monday's position, and replays the events that were ignored since.
 *
 * Refunds and disputes are replayed before the provider's lists are read, and payments afterwards, so that no
 * refunded sale is fulfilled.
 *
 * If a run ends before the payments are replayed, the next one repeats that step. A version that handles further
 * event types has no position to continue from, so a release that also ends a rollback catches up on nothing.
 */
import { phrases } from '../../../base/core/stored-phrases.ts'
import { requeueIgnoredSql } from '../../../engine/inbox/requeue-ignored.ts'
import { configurationName } from '../../../engine/ledger/register.ts'
import type { SourceLookup } from '../../../engine/inbox/known-source.ts'
import type { Workflow } from '../../../engine/workflow/workflow.ts'
import type { RecoveredEvents } from './recovered-events.ts'
import type { RunDeps } from '../run-deps.ts'

export interface CatchUpDeps extends RunDeps {
  readonly sourceLookup: SourceLookup
}

/** One workflow's catch-up on one source. */
interface Position {
  readonly source: string
  readonly sourceIds: readonly number[]
  readonly workflow: Workflow
  /** The events that were ignored before this time have been replayed. */
  readonly replayedAt: string
  /** Whether a configuration without this workflow has run since then. */
  readonly otherConfigurationRan: boolean
}

/** The types that take money back. This only orders the replay, so a wrong match loses nothing. */
const refundOrDisputeTypes = /refund|dispute|chargeback|revers/i

export class CatchUp {
  readonly #deps: CatchUpDeps
  readonly #recovered: RecoveredEvents
  readonly #now: string
  readonly #positions: Position[] = []

  constructor(deps: CatchUpDeps, recovered: RecoveredEvents, now: Date) {
    this.#deps = deps
    this.#recovered = recovered
    this.#now = now.toISOString()
  }

  get isUnderWay(): boolean {
    return this.#positions.some(({ otherConfigurationRan }) => otherConfigurationRan)
  }

  /** Rewinds the lists of these sources, and replays the refunds and disputes, which then wait for their payments. */
  async beforeLists(sources: readonly string[]): Promise<void> {
    const { db, registry, sourceLookup } = this.#deps
    const workflows = [...registry.workflows.values()].filter(
      ({ builtIn }) => builtIn !== undefined && builtIn.feature !== 'handlers',
    )
    if (workflows.length === 0) return
    const stored = await db.query<Parameters<SourceLookup['identify']>[0] & { id: number }>({
      text: `select source_id as id, provider, provider_account as account, environment from ${db.schema}sources`,
    })
    for (const source of sources) {
      const ownSources = stored.filter((row) => sourceLookup.identify(row).identity.name === source)
      const sourceIds = ownSources.map(({ id }) => id)
      for (const workflow of workflows.filter((each) => each.sources.includes(source)))
        this.#positions.push(await this.#rewind({ source, sourceIds, workflow }))
    }
    await this.#replay(true)
  }

  /** Replays all other events. Call it once the lists are read and decided, so that every refund is known. */
  async afterLists(): Promise<void> {
    const { db } = this.#deps
    await this.#replay(false)
    for (const { source, workflow } of this.#positions)
      await db.query({
        text: `update ${db.schema}catch_ups
          set replayed_at = greatest(replayed_at, $4::timestamptz)
          where source = $1 and workflow = $2 and version = $3`,
        values: [source, workflow.name, workflow.version, this.#now],
      })
  }

  /** Moves one workflow's checkpoints back if that is necessary, and returns its position. */
  async #rewind(at: Omit<Position, 'replayedAt' | 'otherConfigurationRan'>): Promise<Position> {
    const { db } = this.#deps
    const { name, version, handlers } = at.workflow
    const [row] = await db.query<Pick<Position, 'replayedAt' | 'otherConfigurationRan'>>({
      text: rewindCheckpointsSql(db.schema),
      values: [at.source, name, version, [...handlers.keys()], at.sourceIds, this.#now],
    })
    return { ...at, replayedAt: this.#now, otherConfigurationRan: false, ...row }
  }

  /** Queues the missed events again: either the refunds and disputes, or all others. */
  async #replay(refundsAndDisputes: boolean): Promise<void> {
    const { db, registry } = this.#deps
    const s = db.schema
    for (const { workflow, sourceIds, replayedAt, otherConfigurationRan } of this.#positions) {
      if (!otherConfigurationRan) continue
      const internal = [...workflow.handlers].flatMap(([type, each]) =>
        each.isInternal ? type : [],
      )
      const types = [...workflow.handlers.keys(), ...(registry.followUps?.types ?? [])]
      // $1 has the event types to replay, $2 is the time of the last replay, $3 has the sources' ids, and $4 the
      // internal event types.
      // An event that was also ignored before $2 has had its replay. Replaying it again would never end while both
      // configurations run. An internal event is the exception, because no provider's list can bring it back.
      const isMissed = `i.event_type = any ($1::text[])
        and i.ignored_at >= $2::timestamptz
        and exists (
          select from ${s}inbox_events e
          where e.event_key = i.event_key and e.source_id = any ($3::integer[]))
        and (i.event_type = any ($4::text[]) and i.reason not like '${phrases.unclaimed}%'
          or not exists (
            select from ${s}ledger_decisions d
            where d.event_key = i.event_key
              and not d.final
              and d.kind = 'ignored'
              and d.decided_at < $2::timestamptz))`
      const rows = await db.query<{ key: string }>({
        text: `with ${requeueIgnoredSql(s, isMissed)} select event_key::text as key from requeued`,
        values: [
          types.filter((type) => refundOrDisputeTypes.test(type) === refundsAndDisputes),
          replayedAt,
          sourceIds,
          internal,
        ],
      })
      this.#recovered.requeued(rows.map(({ key }) => BigInt(key)))
    }
  }
}

/**
 * One statement that finds a workflow's position, moves the checkpoints back to it, and stores the new position.
 *
 * Its parameters are the source's name ($1), the workflow's name ($2), version ($3) and event types ($4), the ids
 * of the source's accounts ($5), and the start of this run ($6). Its parts are:
 *
 * - `stored_position`: the best position of a version that handled all of these types, because a rollback usually
 *   ends with a corrected release. It prefers this source's, so that only a new or renamed source starts where the
 *   others are. It then prefers this version's own of the last 30 days, since a version in between may have
 *   handled the same types with fewer options, such as `accounts`.
 * - `start_position`: that position, or else the first registration of such a version.
 * - `other_configurations`: those that have run since then with none of the versions from which this one
 *   continues. An old position alone proves nothing, because releases before 0.8.0 store none.
 * - `rewound`: if there is such a configuration, the checkpoints that have moved past the position return to it.
 * - `saved`: the new position, with each list's checkpoint.
 */
function rewindCheckpointsSql(s: string): string {
  const list = `c.source_id || ' ' || c.kind`
  return `with stored_position as (
      select version, listed_at, replayed_at, checkpoints
      from ${s}catch_ups
      where workflow = $2
        and event_types @> $4::text[]
        and (source = $1 or listed_at < $6::timestamptz)
      order by source = $1 desc,
        version = $3 and listed_at > now() - interval '30 days' desc,
        listed_at desc
      limit 1),
    start_position as materialized (
      select * from stored_position
      union all (
        select version, first_registered_at, first_registered_at, '{}'
        from ${s}workflow_versions
        where workflow = $2
          and event_types @> $4::text[]
          and not exists (select from stored_position)
        order by 2
        limit 1)),
    other_configurations as materialized (
      select from ${s}workflow_versions v, start_position
      where v.workflow = '${configurationName}'
        -- A running configuration updates seen_at every five minutes.
        and greatest(v.seen_at, v.last_registered_at) > start_position.replayed_at - interval '6 minutes'
        -- A configuration's event_types list its workflows, each as NAME@VERSION.
        and not v.event_types && array(
          select workflow || '@' || w.version
          from ${s}workflow_versions w
          where workflow = $2
            and (w.version in ($3, start_position.version)
              or w.event_types @> $4::text[] and start_position.replayed_at < now() - interval '30 days'))),
    rewound as (
      update ${s}reconciliation_checkpoints c
      set version = c.version + 1,
        through = least(through, listed_at, (checkpoints ->> (${list}))::timestamptz),
        window_from = null, window_to = null, slice_from = null, slice_to = null, cursor = null
      from start_position
      where c.source_id = any ($5::integer[])
        and greatest(through, window_to) > listed_at
        and exists (select from other_configurations)
      returning source_id, kind, through),
    saved as (
      insert into ${s}catch_ups as u (source, workflow, version, event_types, listed_at, replayed_at, checkpoints)
      select $1, $2, $3, $4::text[], $6::timestamptz,
        coalesce((select replayed_at from start_position), $6::timestamptz),
        coalesce(jsonb_object_agg(${list}, coalesce(r.through, c.through)), '{}')
      from ${s}reconciliation_checkpoints c
      left join rewound r using (source_id, kind)
      where c.source_id = any ($5::integer[])
      on conflict (source, workflow, version) do update
      set listed_at = greatest(u.listed_at, excluded.listed_at),
        replayed_at = excluded.replayed_at,
        checkpoints = excluded.checkpoints)
    select to_json(replayed_at) #>> '{}' as "replayedAt",
      exists (select from other_configurations) as "otherConfigurationRan"
    from start_position`
}
