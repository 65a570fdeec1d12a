/** `hookledger doctor`: what the promises rest on, asked of the live server. Exit 3 when something is found. */
import type { CommandDef } from 'citty'
import { catalogueProblems } from '../../billing/calls/check-ids.ts'
import { meterProblems, sendingProblems } from '../../billing/calls/check-meters.ts'
import { fenceFileProblem } from '../../maintenance/fence-file.ts'
import { runningOf } from '../../maintenance/registration.ts'
import { describeRollback } from '../../maintenance/rollbacks.ts'
import { HookledgerError } from '../../core/errors.ts'
import { checkOrders } from '../../orders/start/first-start.ts'
import type { Diagnosis } from '../../postgres/schema/diagnosis.ts'
import { schemaGuards } from '../../features/guards.ts'
import { diagnose } from '../../postgres/schema/doctor.ts'
import type { Database } from '../../postgres/executor.ts'
import { newestMigration, schemaVersion } from '../../postgres/schema/migrate.ts'
import { adviseRoles } from '../../postgres/schema/role-advice.ts'
import { destinationProblems } from '../../operator/outbox/destination-problems.ts'
import { destinationStatus } from '../../operator/outbox/destinations.ts'
import { connectProblems } from '../../health/setup/connect-endpoints.ts'
import { sourceNeeds, type SourceNeeds } from '../../health/setup/source-needs.ts'
import { diagnoseUpkeep } from '../../operator/status/upkeep.ts'
import { fenceLimits, wentBackProblems } from '../../health/setup/went-back.ts'
import { command } from '../command.ts'
import type { Style } from '../format/output.ts'
import { openProject, withConnection, type Parts } from '../project.ts'
import { joinLines, plural } from '../format/table.ts'
import { diagnoseCauses, type DiagnosisReport } from '../../health/diagnose.ts'
import { causesText, takingsText, withNeverRun } from '../format/diagnosis-text.ts'
import { queryTexts } from '../../operator/shared/row-values.ts'

/** The command. */
export const doctorCommand: CommandDef = command(
  'Check the setup, server and schema; exit 3 on a problem',
  {},
  async ({ args, out, world }) => {
    const project = await openProject(world, args.config)
    return withConnection(world, project, async (db) => {
      const report = await examine(db, project.parts)
      const { report: diagnosis } = await diagnoseCauses(db, project.parts.config)
      out.result({ ...report, ...diagnosis }, withNeverRun(doctorText))
      return report.healthy ? 0 : 3
    })
  },
)

type DoctorReport = Awaited<ReturnType<typeof examine>> & DiagnosisReport

async function examine(db: Database, parts: Parts) {
  const { config } = parts
  const { limits, environment, acceptDurability: accepted } = config
  const { lockTimeoutMs } = limits
  const found = await diagnose(db, { lockTimeoutMs, environment, guards: schemaGuards })
  const [message] = await asked(db, async () => [await describeRollback(runningOf(db, config))])
  if (message !== undefined) found.push({ code: 'advice', message })
  found.push(...(await asked(db, () => ignoredLiveEvents(db))))
  found.push(...(await asked(db, () => diagnoseUpkeep(db))))
  const open = found.filter((each) => each.acceptable !== true || accepted === undefined)
  const present = await asked(db, () => destinationStatus(db))
  const destinations = destinationProblems(await parts.destinations(), [...present])
  const [wentBack] = await asked(db, async () => [await wentBackProblems(db)])
  const fence = wentBack?.lost ?? []
  const sellerNotes: string[] = []
  const catalogue = await catalogueProblems(config, sellerNotes)
  catalogue.push(...(await meterProblems(config)))
  destinations.push(...(await asked(db, () => sendingProblems(db))))
  const orders = await asked(db, () => rowProblems(db, parts))
  const endpoints = await connectProblems(config)
  return {
    healthy: [open, destinations, fence, catalogue, orders, endpoints].flat().length === 0,
    accept_durability: accepted ?? null,
    found,
    /** What is wrong with destinations, one line each. */
    destinations,
    /** Whether the database lost commits and is not whole yet. */
    fence,
    /** Ids that their provider does not know. */
    catalogue,
    /** What is wrong with `orders.rows`. */
    orders,
    /** What is wrong with the endpoints for connected accounts. */
    connect: endpoints,
    /** The kinds of the open findings of high severity. They do not change the exit code. */
    open_findings: await asked(db, () => seriousFindings(db)),
    sources: sourceNeeds(config),
    /** What the roles and the fence leave open (P9): told, and no reason to fail. */
    roles: [
      ...(await adviseRoles(db)),
      ...(wentBack?.perhaps ?? []),
      ...(await asked(db, () => fenceNotes(db, parts))),
      ...sellerNotes,
      ...channelNotes(parts),
    ],
  }
}

/** A schema that is not there yet has nothing to tell of. */
async function asked<T>(db: Database, ask: () => Promise<readonly T[]>): Promise<readonly T[]> {
  return (await schemaVersion(db)) < newestMigration ? [] : ask()
}

async function ignoredLiveEvents(db: Database): Promise<Diagnosis[]> {
  const rows = await db.query<{ fix: string }>({
    text: `select evidence ->> 'fix' as fix from ${db.schema}findings
      where kind = 'environment_differs' and state = 'open' order by first_seen_at limit 1`,
  })
  return rows.map(({ fix }) => ({ code: 'HKL_CONFIG_ENVIRONMENT', message: fix }))
}

async function seriousFindings(db: Database): Promise<string[]> {
  const sql = `select distinct kind from ${db.schema}findings where state = 'open' and severity = 'high' order by 1`
  return queryTexts(db, sql)
}

async function rowProblems(db: Database, parts: Parts): Promise<string[]> {
  const { orders } = parts.config
  try {
    return orders === null ? [] : await checkOrders(db, orders)
  } catch (error) {
    if (error instanceof HookledgerError) return [error.message]
    throw error
  }
}

/** A function usually sends an email, and then fails together with the buyers' emails. */
function channelNotes(parts: Parts): string[] {
  const { channels, heartbeatUrl } = parts.config.notifications
  return Object.keys(channels).join() === 'notify-function' && heartbeatUrl === null
    ? [
        'notifications.call is the only channel, so nobody is told when its own service fails: add slack, webhook or heartbeatUrl',
      ]
    : []
}

async function fenceNotes(db: Database, parts: Parts): Promise<string[]> {
  const { fenceFile: file } = parts.config
  const problem = file === null ? null : fenceFileProblem(file, (await parts.installation()).id)
  return [
    ...(problem === null ? [] : [`${problem}; workers cannot start until this is fixed`]),
    ...(await fenceLimits(db, file)),
  ]
}

function doctorText(report: DoctorReport, style: Style): string {
  const isAccepted = (each: Diagnosis): boolean =>
    each.acceptable === true && report.accept_durability !== null
  const open = report.found.filter((each) => !isAccepted(each))
  const lines = report.found.map((each) => {
    if (isAccepted(each)) return `${style.warning('accepted')} ${each.message}`
    return `${each.breaks === undefined ? style.warning('look at') : style.bad(`breaks ${each.breaks}`)} ${each.message}`
  })
  const destinations = [
    ...report.destinations,
    ...report.catalogue,
    ...report.orders,
    ...report.connect,
  ].map((line) => `${style.warning('look at')} ${line}`)
  const fence = report.fence.map((line) => `${style.bad('breaks P1')} ${line}`)
  const passed =
    report.causes.length > 0
      ? style.warning(
          `the setup passes these checks, but ${plural(report.causes.length, 'problem')} at the top must be solved`,
        )
      : style.good('no problems found')
  const verdict = report.healthy
    ? passed
    : style.bad(plural(open.length + fence.length + destinations.length, 'finding'))
  return joinLines([
    ...causesText(report.causes, style),
    ...takingsText(report.takings, style),
    ...report.sources.flatMap(needsText),
    ...lines,
    ...fence,
    ...destinations,
    report.accept_durability !== null && `acceptDurability: ${report.accept_durability}`,
    ...report.roles.map((line) => `${style.faint('note')} ${line}`),
    ...report.sources.flatMap(({ source, warning }) =>
      warning ? `${style.warning('warning')} ${source}: ${warning}` : [],
    ),
    verdict,
  ])
}

function needsText(needs: SourceNeeds): string[] {
  return Object.entries({
    'enable these event types on the webhook endpoint': needs.event_types,
    'a restricted API key needs read permission for': needs.read_permissions,
    'checkout and portal need write permission for': needs.write_permissions,
    'plan changes, cancellations and refunds need write permission for': needs.action_permissions,
    'usage needs permission for': needs.usage_permissions,
  }).flatMap(([title, items = []]) =>
    items.length === 0 ? [] : [`${needs.source}: ${title}`, ...items.map((item) => `  ${item}`)],
  )
}
