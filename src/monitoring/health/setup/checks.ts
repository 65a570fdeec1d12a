/** The checks of `doctor`. Unlike a signal, a check may call a provider, read a file or run the app's SQL. */
import { liveEventsSteps } from '../../../engine/workflow/kinds/operation.ts'
import { evidenceOf } from '../../registry/finding-kinds.ts'
import { setupNotes, type Feature, type SetupNote } from '../../../library/calls/feature.ts'
import type { ResolvedConfig } from '../../../library/config/options.ts'
import { schemaGuards } from '../../registry/guards.ts'
import { fenceFileProblem } from '../../../engine/maintenance/fence-file.ts'
import { runningOf } from '../../../library/start/registration.ts'
import { describeRollback } from '../../../engine/maintenance/rollbacks.ts'
import type { Destinations } from '../../../engine/outbox/record/outbox-port.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { advice, type Diagnosis } from '../../../base/postgres/schema/diagnosis.ts'
import { diagnose } from '../../../base/postgres/schema/doctor.ts'
import { hasOpenFunctions } from '../../../base/postgres/schema/open-functions.ts'
import { adviseRoles } from '../../../base/postgres/schema/role-advice.ts'
import type { Facts } from '../causes/facts.ts'
import { isoOf } from '../signals/signal.ts'
import { connectProblems } from './connect-endpoints.ts'
import { destinationProblems } from './destination-problems.ts'
import { diagnoseInlineTable } from '../../../engine/maintenance/inline-check.ts'
import { diagnoseOpenTables } from './open-tables.ts'
import { diagnoseUpkeep } from './upkeep.ts'
import { fenceLimits, wentBackProblems } from './went-back.ts'
import { repeatedSources } from './repeated-sources.ts'

interface SetupParts {
  readonly config: ResolvedConfig
  features(): Promise<Feature[]>
  destinations(): Promise<Destinations>
  installation(): Promise<{ readonly id: string }>
}

const openFunctions =
  'every role may call the functions that read payloads and erase subjects, as after a restore with --no-acl: run "hookledger migrate" as their owner'

/** The server and the schema. Without `facts`, the schema does not fit this release, so its contents are not read. */
export async function checkDatabase(
  db: Database,
  config: ResolvedConfig,
  facts: Facts | undefined,
): Promise<Diagnosis[]> {
  const {
    limits: { lockTimeoutMs },
    environment,
  } = config
  const found = await diagnose(db, { lockTimeoutMs, environment, guards: schemaGuards })
  found.push(...(await diagnoseOpenTables(db, config.inlineTable)))
  if (await hasOpenFunctions(db)) found.push(advice(openFunctions))
  if (facts === undefined) return found
  const rollback = await describeRollback(runningOf(db, config))
  if (rollback !== undefined) found.push(advice(rollback))
  const live = facts.findings.find(({ kind }) => kind === 'environment_differs')
  if (live)
    found.push({
      code: 'HKL_CONFIG_ENVIRONMENT',
      message: liveEventsSteps(evidenceOf(live)['cause_detail']),
    })
  found.push(...(await diagnoseInlineTable(db, config.inlineTable, config.statesInlineTable)))
  return [...found, ...(await diagnoseUpkeep(db))]
}

/** Everything else, including the features' own checks. */
export async function checkSetup(
  db: Database,
  parts: SetupParts,
  facts: Facts | undefined,
): Promise<SetupNote[]> {
  const queues = (facts?.destinations ?? []).map((each) => ({
    ...each,
    destination: each.name,
    closed_until: each.isBreakerOpen ? isoOf(each.closedUntil) : null,
  }))
  const notes = [
    ...setupNotes(
      'destinations',
      'problem',
      destinationProblems(await parts.destinations(), queues),
    ),
    ...setupNotes('connect', 'problem', await connectProblems(parts.config)),
    ...setupNotes('sources', 'note', facts ? await repeatedSources(db, parts.config) : []),
    ...setupNotes('roles', 'note', await adviseRoles(db)),
    ...(facts ? await fenceNotes(db, parts) : []),
  ]
  for (const { setup } of await parts.features())
    notes.push(...((await setup?.(facts && db)) ?? []))
  return [...notes, ...channelNotes(parts.config)]
}

async function fenceNotes(db: Database, parts: SetupParts): Promise<SetupNote[]> {
  const { fenceFile: file } = parts.config
  const { lost, perhaps } = await wentBackProblems(db)
  const problem = file === null ? null : fenceFileProblem(file, (await parts.installation()).id)
  return [
    ...setupNotes('fence', 'problem', lost),
    ...setupNotes('fence', 'note', [
      ...perhaps,
      ...(problem === null ? [] : [`${problem}; workers cannot start until this is fixed`]),
      ...(await fenceLimits(db, file)),
    ]),
  ]
}

/** A function usually sends an email, and then fails together with the buyers' emails. */
function channelNotes({ notifications: { channels, heartbeatUrl } }: ResolvedConfig): SetupNote[] {
  if (Object.keys(channels).join() !== 'notify-function' || heartbeatUrl !== null) return []
  return setupNotes('destinations', 'note', [
    'notifications.call is the only channel, so nobody is told when its own service fails: add slack, webhook or heartbeatUrl',
  ])
}
