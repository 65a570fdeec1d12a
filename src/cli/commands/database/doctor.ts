/** `hookledger doctor`: what the promises rest on, asked of the live server. Exit 3 when something is found. */
import type { CommandDef } from 'citty'
import type { SetupNote } from '../../../library/calls/feature.ts'
import type { Facts } from '../../../monitoring/health/causes/facts.ts'
import { checkDatabase, checkSetup } from '../../../monitoring/health/setup/checks.ts'
import { confirmationsFor } from '../../../monitoring/health/setup/confirmations.ts'
import { checkGoingLive } from '../../../monitoring/health/setup/going-live.ts'
import { sourceNeeds, type SourceNeeds } from '../../../monitoring/health/setup/source-needs.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { advice, type Diagnosis } from '../../../base/postgres/schema/diagnosis.ts'
import { schemaEnvironment } from '../../../base/postgres/schema/migrate.ts'
import { otherLedgerWarnings } from '../../../base/postgres/schema/other-ledgers.ts'
import { unreachableHandlers } from '../../../providers/shared/source/unreachable-handlers.ts'
import { refusedSettings } from '../../refused-settings.ts'
import { doctorInline } from './doctor-inline.ts'
import { flag } from '../../args.ts'
import { command } from '../../command.ts'
import type { Style } from '../../format/output.ts'
import { openAnyProject, withConnection, type Parts } from '../../project.ts'
import { joinLines, plural } from '../../format/table.ts'
import { diagnoseCauses, type DiagnosisReport } from '../../../monitoring/health/diagnose.ts'
import { causesText, neverRunText, takingsText } from '../../format/diagnosis-text.ts'
import { confirmationsText, liveChecksText } from '../../format/going-live-text.ts'

/** The command. */
export const doctorCommand: CommandDef = command(
  'Check the setup, server and schema, and what going live needs; exit 3 for a problem',
  {
    verbose: flag(
      'List the event types and key permissions that each source needs, and every note',
    ),
  },
  async ({ args, out, world }) => {
    const project = await openAnyProject(world, args.config)
    if ('inline' in project) return doctorInline(project.options, out)
    return withConnection(world, project, async (db) => {
      const { report: diagnosis, facts, blocked } = await diagnoseCauses(db, project.parts.config)
      if (blocked) {
        out.result({ healthy: false, ...diagnosis }, ({ causes }, style) =>
          joinLines(causesText(causes, style)),
        )
        return 3
      }
      const hasApiBase = Boolean(world.environment.value('STRIPE_API_BASE'))
      const report = await examine(db, project.parts, facts, hasApiBase)
      const text = (safe: DoctorReport, style: Style): string =>
        doctorText(safe, style, args.verbose === true)
      out.result({ ...report, ...diagnosis }, text)
      return report.healthy ? 0 : 3
    }).catch((error: unknown) => {
      // These need no database.
      for (const message of project.parts.config.unsafe) out.warn(message)
      throw error
    })
  },
)

type DoctorReport = Awaited<ReturnType<typeof examine>> & DiagnosisReport

async function examine(db: Database, parts: Parts, facts: Facts | undefined, hasApiBase: boolean) {
  const { config } = parts
  const diagnoses = await checkDatabase(db, config, facts)
  diagnoses.push(...unreachableHandlers(config.handlers, config.sources).map(advice))
  const refused = await refusedSettings(db, config)
  const found = diagnoses.filter(({ isNote }) => !isNote)
  const notes = await checkSetup(db, parts, facts)
  const open = found.filter(
    (each) => each.acceptable !== true || config.acceptDurability === undefined,
  )
  const problems = notes.filter(({ severity }) => severity === 'problem')
  const problemsOf = (area: SetupNote['area']): string[] =>
    problems.flatMap((each) => (each.area === area ? each.message : []))
  const serious = facts?.findings.flatMap(({ kind, severity }) => (severity === 'high' ? kind : []))
  const isLive =
    facts !== undefined && config.environment === 'live' && (await schemaEnvironment(db)) === 'live'
  const live = isLive ? await checkGoingLive(db, facts, hasApiBase) : []
  const unready = live.filter(({ status }) => status === 'problem')
  return {
    healthy: refused.length + open.length + problems.length + unready.length === 0,
    /** The settings with which the app does not start. */
    refused,
    accept_durability: config.acceptDurability ?? null,
    found,
    destinations: problemsOf('destinations'),
    /** Whether the database lost commits and is not whole yet. */
    fence: problemsOf('fence'),
    catalogue: problemsOf('catalogue'),
    orders: problemsOf('orders'),
    connect: problemsOf('connect'),
    /** The kinds of the open findings of high severity. They do not change the exit code. */
    open_findings: [...new Set(serious)].sort(),
    sources: sourceNeeds(config),
    /** The notes of every area. */
    roles: [
      ...diagnoses.filter(({ isNote }) => isNote),
      ...notes.filter(({ severity }) => severity === 'note'),
    ].map(({ message }) => message),
    /** They do not change the exit code. */
    warnings: await otherLedgerWarnings(db),
    /** Both are empty unless the schema is live. */
    going_live: live,
    confirm: isLive ? confirmationsFor(config) : [],
  }
}

/** So many notes fit a screen beside the other lines of a healthy report. */
const mostNotes = 8

function doctorText(report: DoctorReport, style: Style, isVerbose: boolean): string {
  const isAccepted = (each: Diagnosis): boolean =>
    each.acceptable === true && report.accept_durability !== null
  const open = report.found.filter((each) => !isAccepted(each))
  const breaks = (code: string): string =>
    style.bad(isVerbose ? `breaks ${code}` : 'breaks a guarantee:')
  const lines = report.found.map((each) => {
    if (isAccepted(each)) return `${style.warning('accepted')} ${each.message}`
    return `${each.breaks === undefined ? style.warning('look at') : breaks(each.breaks)} ${each.message}`
  })
  const destinations = [
    ...report.destinations,
    ...report.catalogue,
    ...report.orders,
    ...report.connect,
  ].map((line) => `${style.warning('look at')} ${line}`)
  const fence = report.fence.map((line) => `${breaks('P1')} ${line}`)
  const unready = report.going_live.filter(({ status }) => status === 'problem')
  const passed =
    report.causes.length > 0
      ? style.warning(
          'the setup is in order, so doctor exits with 0; "hookledger status --check" exits with 3 for what follows',
        )
      : style.good('no problems found')
  const verdict = report.healthy
    ? passed
    : style.bad(
        `the setup has ${plural(report.refused.length + open.length + fence.length + destinations.length + unready.length, 'problem')}`,
      )
  const notes = report.roles.slice(0, isVerbose ? undefined : mostNotes)
  const more = report.roles.length - notes.length
  return joinLines([
    verdict,
    ...report.refused.map((line) => `${style.bad('refused')} ${line}`),
    ...lines,
    ...fence,
    ...destinations,
    ...neverRunText(report.never_run, style),
    '',
    ...causesText(report.causes, style),
    ...takingsText(report.takings, style),
    ...(isVerbose ? report.sources.flatMap(needsText) : []),
    report.accept_durability !== null && `acceptDurability: ${report.accept_durability}`,
    ...notes.map((line) => `${style.faint('note')} ${line}`),
    ...report.sources.flatMap(({ source, warning }) =>
      warning ? `${style.warning('warning')} ${source}: ${warning}` : [],
    ),
    ...report.warnings.map((line) => `${style.warning('warning')} ${line}`),
    !isVerbose &&
      style.faint(
        `--verbose lists the event types and key permissions that each source needs${more > 0 ? `, and ${plural(more, 'more note')}` : ''}`,
      ),
    ...liveChecksText(report.going_live, style),
    ...confirmationsText(report.confirm),
  ])
}

function needsText(needs: SourceNeeds): string[] {
  return Object.entries({
    'the webhook endpoint must send these event types': needs.event_types,
    'a restricted API key needs read permission for': needs.read_permissions,
    'checkout and portal need write permission for': needs.write_permissions,
    'plan changes, cancellations and refunds need write permission for': needs.action_permissions,
    'refunds, captures and cancellations of orders need write permission for':
      needs.request_permissions,
    'usage needs permission for': needs.usage_permissions,
  }).flatMap(([title, items = []]) =>
    items.length === 0 ? [] : [`${needs.source}: ${title}`, ...items.map((item) => `  ${item}`)],
  )
}
