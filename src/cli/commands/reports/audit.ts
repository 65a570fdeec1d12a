/** `hookledger audit`: every promise as a query. Exit 3 when one of them is broken. */
import type { CommandDef } from 'citty'
import { promiseNames } from '../../../library/calls/audit-check.ts'
import { auditFor, type AuditReport, type AuditResult } from '../../../operator/audit/audit.ts'
import { flag, option } from '../../args.ts'
import { usageError } from '../../command.ts'
import type { Style } from '../../format/output.ts'
import { databaseCommand } from '../../project.ts'
import { duration, plural } from '../../format/table.ts'
import { findCauses } from '../../../monitoring/health/diagnose.ts'
import { neverRunText } from '../../format/diagnosis-text.ts'

const ownTables = ({ checks }: AuditReport): string =>
  checks.some(({ check }) => check === 'access_differs_unreported')
    ? 'your own tables, apart from orders.rows and the access that it returns'
    : 'your own tables, apart from orders.rows: audit cannot see the access or goods that your hooks and handlers record there'

/** The command. */
export const auditCommand: CommandDef = databaseCommand(
  'Run the integrity checks; exit 3 if one fails',
  {
    bodies: option(
      'Verify the hashes of this many stored bodies and requests (default: 1000)',
      'N',
    ),
    verbose: flag('Also show the number that each guarantee has in the manual'),
  },
  async ({ args, out, db, parts }) => {
    const bodies = args.bodies === undefined ? undefined : Number(args.bodies)
    if (bodies !== undefined && (!Number.isInteger(bodies) || bodies < 0))
      throw usageError(`--bodies must be a whole number, not "${args.bodies}"`)
    let done = 0
    const report = await auditFor(db, parts.config, bodies, () =>
      out.progress(`audit: ${plural(++done, 'check')} run so far`),
    )
    const { unchecked } = await findCauses(db, parts.config)
    const warnings = unchecked.flatMap(({ code, text }) => (code === 'not_audited' ? [] : text))
    out.result(
      { ...report, not_covered: [ownTables(report)], never_run: warnings },
      (safe, style) =>
        [
          auditText(safe, args.verbose === true, style),
          ...neverRunText(safe.never_run, style),
        ].join('\n'),
    )
    return report.holds ? 0 : 3
  },
)

/** The report for a person: a line a promise, and every violation. */
export function auditText(report: AuditReport, isVerbose: boolean, style: Style): string {
  const lines = Object.entries(promiseNames).flatMap(([promise, title]) => {
    const checks = report.checks.filter((each) => each.promise === promise)
    const broken = checks.filter((each) => !each.holds)
    const time = duration(checks.reduce((sum, each) => sum + each.duration_ms, 0))
    const verdict = broken.length === 0 ? style.good('holds ') : style.bad('BROKEN')
    return [
      `${isVerbose ? `${promise} ` : ''}${verdict} ${title} ${style.faint(`(${plural(checks.length, 'check')}, ${time})`)}`,
      ...broken.flatMap((each) => brokenLines(each, style)),
      ...checks.flatMap((each) => (each.known === 0 ? [] : [knownLine(each, style)])),
      ...checks
        .filter((each) => each.skipped !== null)
        .map((each) => `   ${style.warning('not checked')} ${each.check}: ${each.skipped}`),
    ]
  })
  const broken = report.checks.filter((each) => !each.holds).length
  return [
    ...lines,
    `not covered: ${ownTables(report)}`,
    report.holds
      ? style.good("every guarantee holds in Hookledger's tables")
      : style.bad(`${plural(broken, 'check')} failed`),
  ].join('\n')
}

/** What reconciliation found first is no news, and the finding calls a person when its time is over. */
function knownLine({ check, known }: AuditResult, style: Style): string {
  return `   ${style.warning('known')} ${check}: ${plural(known, 'row')} covered by open or dismissed problems: hookledger problems list --state all`
}

function brokenLines(result: AuditResult, style: Style): string[] {
  const more = result.violations - result.examples.length
  return [
    `   ${style.bad(result.check)}: ${plural(result.violations, 'violation')} of "${result.says}"`,
    ...result.examples.map(({ key, detail }) => `      ${key}: ${detail}`),
    ...(more > 0 ? [`      and ${more} more`] : []),
  ]
}
