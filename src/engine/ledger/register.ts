/**
 * Registers a configuration at the start: its states, for the foreign keys of guarantee P4; its versions, so that
 * only the newest worker ignores unknown events; and the rules that combine entitlements. It refuses a workflow
 * that no longer declares a state or effect that the ledger has.
 */
import { HookledgerError } from '../../base/core/errors.ts'
import { fingerprint } from '../../base/core/fingerprint.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { reversedSuffix } from '../workflow/order.ts'
import type { PlainHandler } from '../workflow/define/registry.ts'
import { entitles, type Workflow } from '../workflow/workflow.ts'

/** How the rows of one subject and entitlement are combined. */
export type Combine = 'any' | 'max' | 'sum'

/**
 * The version of a whole configuration: its workflows, sources and plain handlers. A process with an older one
 * must not ignore an event that a newer one handles.
 */
export interface ConfigurationVersion {
  readonly version: string
  /** Sorted texts such as `license@3f…` for a workflow, `source …` and `handler …`. */
  readonly members: readonly string[]
}

/** Each text in `sources` must change whenever its source does. */
export function configurationVersion(
  workflows: readonly Workflow[],
  sources: readonly string[],
  handlers: readonly PlainHandler[],
): ConfigurationVersion {
  const members = [
    ...workflows.map((each) => `${each.name}@${each.version}`),
    ...sources.map((each) => `source ${each}`),
    ...handlers.flatMap(({ source, types }) => types.map((type) => `handler ${source} ${type}`)),
  ].sort()
  return { version: fingerprint(members), members }
}

/** Configurations are stored beside workflow versions under this name, which no workflow can have. */
export const configurationName = '(configuration)'

/** A newer version is retired once no worker has run it for this long. */
export const silentMinutes = 15

/** SQL that waits for batches that are ignoring an event, and makes the next ones wait. */
export function lockVersions(schema: string): string {
  return `select from ${schema}workflow_versions order by workflow, version for update`
}

/** The result of a registration. */
export interface Registered {
  readonly warnings: readonly string[]
}

/**
 * Registers workflows and entitlement rules. The transaction must have run {@link lockVersions}.
 *
 * @throws HookledgerError HKL_WORKFLOW_STATE_RETIRED, or HKL_WORKFLOW_INVALID if a registered state has changed
 * whether it entitles
 */
export async function registerWorkflows(
  db: Database,
  tx: Executor,
  workflows: readonly Workflow[],
  rules: Readonly<Record<string, Combine>>,
  { version, members }: ConfigurationVersion,
): Promise<Registered> {
  const warnings: string[] = []
  for (const workflow of [...workflows].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    await refuseRetired(db, tx, workflow)
    await registerStates(db, tx, workflow)
    const types = [...workflow.handlers.keys()].sort()
    const effects = [...workflow.effects.keys()].sort()
    const added = await register(db, tx, workflow.name, workflow.version, types, effects)
    warnings.push(...(await replayable(db, tx, added, `workflow "${workflow.name}"`)))
  }
  const added = await register(db, tx, configurationName, version, members, [])
  const types = added.flatMap((member) => /^handler \S+ (.+)$/.exec(member)?.[1] ?? [])
  warnings.push(...(await replayable(db, tx, [...new Set(types)], 'a handler')))
  const names = Object.keys(rules).sort()
  await tx.query({
    text: `insert into ${db.schema}entitlement_rules as r (entitlement, combine)
      select * from unnest($1::text[], $2::text[]) on conflict (entitlement) do update set combine = excluded.combine
      where r.combine <> excluded.combine`,
    values: [names, names.map((name) => rules[name] ?? 'any')],
  })
  return { warnings }
}

/**
 * Registers a workflow's states, which its decisions reference.
 *
 * @throws HookledgerError HKL_WORKFLOW_INVALID if a registered state has changed whether it entitles
 */
export async function registerStates(
  db: Database,
  tx: Executor,
  workflow: Workflow,
): Promise<void> {
  const states = [...workflow.states.keys()].sort()
  // There is no conflict target, because two processes that start together can conflict on either unique key.
  await tx.query({
    text: `insert into ${db.schema}workflow_states (workflow, state, entitles)
      select $1, * from unnest($2::text[], $3::boolean[]) on conflict do nothing`,
    values: [workflow.name, states, states.map((state) => entitles(workflow, state))],
  })
  const registered = await tx.query<{ state: string; entitles: boolean }>({
    text: `select state, entitles from ${db.schema}workflow_states where workflow = $1`,
    values: [workflow.name],
  })
  for (const row of registered) {
    if (!workflow.states.has(row.state) || entitles(workflow, row.state) === row.entitles) continue
    throw new HookledgerError(
      'HKL_WORKFLOW_INVALID',
      `workflow "${workflow.name}": state "${row.state}" is registered as ${row.entitles ? 'entitling' : 'not entitling'}; to change that, use a new state name`,
    )
  }
}

/** A state that has orders, or an effect that has rows, must still be declared or renamed. */
async function refuseRetired(db: Database, tx: Executor, workflow: Workflow): Promise<void> {
  const renamedStates = new Set([...workflow.states.values()].map((state) => state.renamedFrom))
  const used = await tx.query<{ state: string }>({
    // Only removed states are checked. No index covers an order's state, and a normal start must not scan all
    // orders.
    text: `select w.state from ${db.schema}workflow_states w where w.workflow = $1 and not (w.state = any ($2::text[]))
      and exists (select 1 from ${db.schema}orders o where o.workflow = w.workflow and o.state = w.state)`,
    values: [workflow.name, [...workflow.states.keys()]],
  })
  for (const { state } of used) {
    if (renamedStates.has(state)) continue
    throw new HookledgerError(
      'HKL_WORKFLOW_STATE_RETIRED',
      `workflow "${workflow.name}" no longer declares state "${state}", but orders are in it: declare it, or set renamedFrom: '${state}' on its replacement`,
    )
  }
  const renamedEffects = new Set([...workflow.effects.values()].map((effect) => effect.renamedFrom))
  const types = await tx.query<{ effect_type: string }>({
    text: `select distinct t.effect_type from ${db.schema}workflow_versions v, unnest(v.effect_types) as t(effect_type)
      where v.workflow = $1 and exists (
        select 1 from ${db.schema}ledger_decisions d join ${db.schema}fulfillment_effects e on e.decision_id = d.decision_id and e.order_id = d.order_id
        where d.workflow = v.workflow and e.effect_type in (t.effect_type, t.effect_type || '${reversedSuffix}'))
        and not (t.effect_type = any ($2::text[]))`,
    values: [workflow.name, [...workflow.effects.keys()]],
  })
  for (const { effect_type: type } of types) {
    if (renamedEffects.has(type)) continue
    throw new HookledgerError(
      'HKL_WORKFLOW_STATE_RETIRED',
      `workflow "${workflow.name}" no longer declares effect "${type}", but orders have it: declare it, or set renamedFrom: '${type}' on its replacement`,
    )
  }
}

/** Registers a version, and returns the event types that the previous newest one lacked. */
async function register(
  db: Database,
  tx: Executor,
  name: string,
  version: string,
  types: readonly string[],
  effects: readonly string[],
): Promise<readonly string[]> {
  const s = db.schema
  const [previous] = await tx.query<{ event_types: string[] }>({
    text: `select event_types from ${s}workflow_versions where workflow = $1 and retired_at is null
      order by first_registered_at desc limit 1`,
    values: [name],
  })
  await tx.query({
    text: `insert into ${s}workflow_versions as v (workflow, version, event_types, effect_types, seen_at)
      values ($1, $2, $3::text[], $4::text[], clock_timestamp())
      on conflict (workflow, version) do update set last_registered_at = clock_timestamp(), seen_at = clock_timestamp()`,
    values: [name, version, types, effects],
  })
  return previous === undefined
    ? types
    : types.filter((type) => !previous.event_types.includes(type))
}

/** Warns of events that were ignored before their type had a handler. */
async function replayable(
  db: Database,
  tx: Executor,
  added: readonly string[],
  by: string,
): Promise<string[]> {
  const s = db.schema
  if (added.length === 0) return []
  const ignored = await tx.query<{ event_type: string; account: string; events: string }>({
    // An adopted event has no body, and the app has handled it.
    text: `select i.event_type, n.provider || ':' || n.provider_account as account, count(*) as events
      from ${s}inbox_ignored i join ${s}inbox_events e using (event_key) join ${s}sources n using (source_id)
      where i.event_type = any ($1::text[]) and i.reason <> 'adopted' group by 1, 2 order by 1, 2`,
    values: [added],
  })
  return ignored.map(
    (row) =>
      `${row.events} ignored events of type ${row.event_type}, which ${by} handles now. If nothing else has served them, run: hookledger replay --type ${row.event_type} --state ignored --source ${row.account}`,
  )
}

/**
 * Whether this configuration and its workflow versions are the newest, by their first registration. Only then may
 * a process ignore unknown events. The rows stay locked until the transaction ends, so nothing is ignored while a
 * newer version is being registered.
 */
export async function areNewest(
  schema: string,
  tx: Executor,
  workflows: readonly Workflow[],
  configuration: ConfigurationVersion,
): Promise<boolean> {
  const names = [...workflows.map((each) => each.name), configurationName]
  const versions = [...workflows.map((each) => each.version), configuration.version]
  const mine = `select v.* from unnest($1::text[], $2::text[]) as m(workflow, version)
    join ${schema}workflow_versions v on v.workflow = m.workflow and v.version = m.version`
  // The read is a second statement, because one that waited for a lock would not see its holder's inserts.
  await tx.query({
    text: `${mine} order by v.workflow, v.version for key share of v`,
    values: [names, versions],
  })
  const rows = await tx.query<{ newer: boolean }>({
    text: `with mine as (${mine})
      select exists (
        select 1 from mine join ${schema}workflow_versions other on other.workflow = mine.workflow
          and other.retired_at is null and other.first_registered_at > mine.first_registered_at
        where other.workflow <> '${configurationName}' or not exists (
          select 1 from ${schema}workflow_versions gone
          where gone.retired_at is not null and gone.workflow || '@' || gone.version = any (other.event_types))) as newer`,
    values: [names, versions],
  })
  return rows[0]?.newer !== true
}
