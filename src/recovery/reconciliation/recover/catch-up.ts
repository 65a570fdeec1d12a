/**
 * Catches up on the events that billing or `orders` has missed while a deploy was rolled back.
 *
 * For example, Monday's deploy adds `orders`, Tuesday's rolls it back, and Wednesday's restores it. Tuesday's
 * configuration did two kinds of damage:
 *
 * - Its workers marked the payment events as ignored. Those must be queued again, or *replayed*.
 * - Its reconciliation moved the *checkpoints*, which say how far each of the provider's lists has been read,
 *   past any lost webhook. Those must be *rewound*.
 *
 * So at every reconciliation run, each workflow stores its *position* in `catch_ups`: a copy of the checkpoints,
 * and the time of its last replay. Tuesday's runs leave that alone, so Wednesday's first run finds Monday's:
 *
 * 1. `beforeLists` rewinds the checkpoints, and replays the refunds and disputes.
 * 2. The run reads the provider's lists, which brings the lost webhooks.
 * 3. `afterLists` replays the rest. Payments come last, so that no refunded sale is fulfilled.
 *
 * If a run ends before step 3, the next one makes up for it. There is one limit: if Wednesday's release handles
 * more event types than Monday's, no position fits it, and it catches up on nothing.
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

/** What a run remembers of one workflow's position on one source, from step 1 until step 3. */
interface Position {
  readonly source: string
  /** The ids of the source's accounts. */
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

  /** Whether there is anything to catch up on. */
  get isUnderWay(): boolean {
    return this.#positions.some(({ otherConfigurationRan }) => otherConfigurationRan)
  }

  /** Rewinds the checkpoints of these sources, and replays the refunds and disputes, which wait for their payments. */
  async beforeLists(sources: readonly string[]): Promise<void> {
    const { db, registry, sourceLookup } = this.#deps
    // These are the workflows of billing and `orders`.
    const workflows = [...registry.workflows.values()].filter(
      ({ builtIn }) => builtIn !== undefined && builtIn.feature !== 'handlers',
    )
    if (workflows.length === 0) return

    // A configured source has one stored row for each of its accounts, and `identify` finds the row's source.
    const stored = await db.query<Parameters<SourceLookup['identify']>[0] & { id: number }>({
      text: `select source_id as id, provider, provider_account as account, environment
        from ${db.schema}sources`,
    })
    for (const source of sources) {
      const ownSources = stored.filter((row) => sourceLookup.identify(row).identity.name === source)
      const sourceIds = ownSources.map(({ id }) => id)
      for (const workflow of workflows.filter((each) => each.sources.includes(source)))
        this.#positions.push(await this.#rewind({ source, sourceIds, workflow }))
    }
    await this.#replay('refunds and disputes')
  }

  /** Replays all other events, and records that. Call it once the lists are read, so that every refund is known. */
  async afterLists(): Promise<void> {
    const { db } = this.#deps
    await this.#replay('all others')

    // $1 to $3: the position's key. $4: the start of this run.
    for (const { source, workflow } of this.#positions)
      await db.query({
        text: `update ${db.schema}catch_ups
          set replayed_at = greatest(replayed_at, $4::timestamptz)
          where source = $1
            and workflow = $2
            and version = $3`,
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
    // `row` overrides the two defaults. It is missing if the workflow has neither a position nor an earlier deploy.
    return { ...at, replayedAt: this.#now, otherConfigurationRan: false, ...row }
  }

  /** Queues one group of the missed events again. */
  async #replay(group: 'refunds and disputes' | 'all others'): Promise<void> {
    const { db, registry } = this.#deps
    const s = db.schema
    const isInGroup = (type: string): boolean =>
      refundOrDisputeTypes.test(type) === (group === 'refunds and disputes')

    for (const { workflow, sourceIds, replayedAt, otherConfigurationRan } of this.#positions) {
      if (!otherConfigurationRan) continue
      const internalTypes = [...workflow.handlers].flatMap(([type, each]) =>
        each.isInternal ? type : [],
      )
      // `followUps` are the types from which a built-in workflow derives events of its own.
      const types = [...workflow.handlers.keys(), ...(registry.followUps?.types ?? [])]

      const rows = await db.query<{ key: string }>({
        text: `with ${requeueIgnoredSql(s, isMissedSql(s))} select event_key::text as key from requeued`,
        values: [types.filter(isInGroup), replayedAt, sourceIds, internalTypes],
      })
      this.#recovered.requeued(rows.map(({ key }) => BigInt(key)))
    }
  }
}

/** SQL that is true if the ignored event `i` must be replayed. */
function isMissedSql(s: string): string {
  const typesToReplay = '$1::text[]'
  const lastReplay = '$2::timestamptz'
  const sourceIds = '$3::integer[]'
  // An internal event is one that Hookledger makes itself.
  const internalTypes = '$4::text[]'

  const isOfThisSource = `exists (
    select from ${s}inbox_events e
    where e.event_key = i.event_key
      and e.source_id = any (${sourceIds}))`
  const isInternal = `i.event_type = any (${internalTypes})`
  const isNotForLackOfOrder = `i.reason not like '${phrases.unclaimed}%'`
  const wasIgnoredBeforeLastReplay = `exists (
    select from ${s}ledger_decisions d
    where d.event_key = i.event_key
      and not d.final
      and d.kind = 'ignored'
      and d.decided_at < ${lastReplay})`

  return `i.event_type = any (${typesToReplay})
    and i.ignored_at >= ${lastReplay}
    and ${isOfThisSource}
    and (
      -- An internal event is replayed however often it was ignored, because no list of the provider can
      -- bring it back. One that was ignored because it found no order is treated like any other.
      (${isInternal} and ${isNotForLackOfOrder})
      -- Any other event is replayed only if it was first ignored after the last replay. Two configurations
      -- that run side by side would otherwise replay and ignore it forever.
      or not ${wasIgnoredBeforeLastReplay})`
}

/** The parameters of `rewindCheckpointsSql` and its parts. */
const param = {
  source: '$1',
  workflow: '$2',
  version: '$3',
  /** The event types that this version of the workflow handles. */
  eventTypes: '$4::text[]',
  /** The ids of the source's accounts. */
  sourceIds: '$5::integer[]',
  runStart: '$6::timestamptz',
}

/** The key of the checkpoint `c` in a position's copy of the checkpoints. */
const checkpointKey = `c.source_id || ' ' || c.kind`

/**
 * One statement that finds a workflow's position, rewinds the checkpoints to it, and stores the new position.
 *
 * On Wednesday of the example above, it changes these times:
 *
 * | Row        | Column        | Meaning                                    | Before  | Afterwards          |
 * | ---------- | ------------- | ------------------------------------------ | ------- | ------------------- |
 * | Checkpoint | `through`     | The provider's list has been read so far.  | Tuesday | Monday              |
 * | Position   | `listed_at`   | The workflow's last run started then.      | Monday  | Wednesday           |
 * | Position   | `replayed_at` | Ignored events have been replayed so far.  | Monday  | Monday until step 3 |
 */
function rewindCheckpointsSql(s: string): string {
  return `with
    -- 1. Find the stored position. A rollback often ends with a corrected release, so the position may be from
    -- any version that handled all of these event types.
    stored_position as (${storedPositionSql(s)}),

    -- 2. Without one, start when such a version was first deployed.
    start_position as materialized (
      select * from stored_position
      union all (${firstDeploySql(s)})),

    -- 3. Find the configurations that have run since then without the workflow.
    other_configurations as materialized (${otherConfigurationsSql(s)}),

    -- 4. If there is one, rewind the checkpoints that have moved past the position, and drop their scans.
    rewound as (${rewindSql(s)}),

    -- 5. Store the new position. Its replayed_at moves only in afterLists.
    saved as (${savePositionSql(s)})

    select to_json(replayed_at) #>> '{}' as "replayedAt",
      exists (select from other_configurations) as "otherConfigurationRan"
    from start_position`
}

/** Part 1: the stored position that fits this source and version best. */
function storedPositionSql(s: string): string {
  return `
    select version, listed_at, replayed_at, checkpoints
    from ${s}catch_ups
    where workflow = ${param.workflow}
      and event_types @> ${param.eventTypes}
      -- The position of another source counts, unless this very run has just stored it.
      and (source = ${param.source} or listed_at < ${param.runStart})
    order by
      -- Prefer this source, so that only a new or renamed one starts where the others are.
      source = ${param.source} desc,
      -- Prefer this very version, if it ran in the last 30 days. A rollback may remove only an option,
      -- such as the one that makes orders from sales. That version has a newer position, but has skipped events.
      version = ${param.version} and listed_at > now() - interval '30 days' desc,
      listed_at desc
    limit 1`
}

/** Part 2: a position with the time of the first deploy as both of its times, and no copy of any checkpoint. */
function firstDeploySql(s: string): string {
  return `
    select version, first_registered_at, first_registered_at, '{}'
    from ${s}workflow_versions
    where workflow = ${param.workflow}
      and event_types @> ${param.eventTypes}
      and not exists (select from stored_position)
    -- The second column is first_registered_at.
    order by 2
    limit 1`
}

/**
 * Part 3: one row for each configuration that has run without this workflow since the position's last replay.
 *
 * The table `workflow_versions` also has a row for each whole configuration. In such a row, `event_types` lists the
 * configuration's workflows instead, as NAME@VERSION. Monday's has `app-orders@2`, for example, and Tuesday's lacks it.
 */
function otherConfigurationsSql(s: string): string {
  const isConfiguration = `v.workflow = '${configurationName}'`
  const lastRanAt = 'greatest(v.seen_at, v.last_registered_at)'
  const itsWorkflows = 'v.event_types'

  const handlesTheseTypes = `w.event_types @> ${param.eventTypes}`
  const isPositionOld = `start_position.replayed_at < now() - interval '30 days'`
  const versionsOfThisWorkflow = `array(
    select workflow || '@' || w.version
    from ${s}workflow_versions w
    where workflow = ${param.workflow}
      and (
        -- This version counts, and so does that of the position.
        w.version in (${param.version}, start_position.version)
        -- After 30 days, so does any version that handles these event types. Releases up to 0.7.0 store no
        -- position, so a long time on one of them would otherwise look like a rollback.
        or (${handlesTheseTypes} and ${isPositionOld})))`

  return `select from ${s}workflow_versions v, start_position
    where ${isConfiguration}
      -- It has run since the last replay. Six minutes allow for seen_at, which is updated every five.
      and ${lastRanAt} > start_position.replayed_at - interval '6 minutes'
      -- None of its workflows counts as this one.
      and not ${itsWorkflows} && ${versionsOfThisWorkflow}`
}

/** Part 4: moves the checkpoints back. The columns that become null describe a scan that is under way. */
function rewindSql(s: string): string {
  const copyInPosition = `(checkpoints ->> (${checkpointKey}))::timestamptz`
  const hasMovedPastPosition = 'greatest(through, window_to) > listed_at'
  return `
    update ${s}reconciliation_checkpoints c
    set version = c.version + 1,
      -- The earliest of its present time, the last run of the workflow, and the copy in the position. The copy is
      -- earlier if the list was behind at that run, and it is missing for a list that was added since.
      through = least(through, listed_at, ${copyInPosition}),
      window_from = null, window_to = null, slice_from = null, slice_to = null, cursor = null
    from start_position
    where c.source_id = any (${param.sourceIds})
      and ${hasMovedPastPosition}
      and exists (select from other_configurations)
    returning source_id, kind, through`
}

/** Part 5: stores the position, with a copy of the checkpoints as they are after part 4. */
function savePositionSql(s: string): string {
  const replayedAt = `coalesce((select replayed_at from start_position), ${param.runStart})`
  const copyOfCheckpoints = `coalesce(jsonb_object_agg(${checkpointKey}, coalesce(r.through, c.through)), '{}')`
  return `
    insert into ${s}catch_ups as u (source, workflow, version, event_types, listed_at, replayed_at, checkpoints)
    select ${param.source}, ${param.workflow}, ${param.version}, ${param.eventTypes}, ${param.runStart},
      ${replayedAt},
      ${copyOfCheckpoints}
    from ${s}reconciliation_checkpoints c
    left join rewound r using (source_id, kind)
    where c.source_id = any (${param.sourceIds})
    on conflict (source, workflow, version) do update
    set listed_at = greatest(u.listed_at, excluded.listed_at),
      replayed_at = excluded.replayed_at,
      checkpoints = excluded.checkpoints`
}
