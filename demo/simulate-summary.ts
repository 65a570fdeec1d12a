/** The short result of a simulation, for someone who sees Hookledger for the first time. */
import { total } from '../src/monitoring/health/signals/signal.ts'
import { casesOf } from '../src/monitoring/health/summary.ts'
import type { Style } from '../src/cli/format/output.ts'
import { columns, plural } from '../src/cli/format/table.ts'
import { differencesIn, simulationText, type SimulationReport } from './simulate-text.ts'

/** Where a reader can go next. */
export interface NextSteps {
  /** How the command line is called here. */
  readonly program: string
  readonly consoleUrl: string | undefined
}

/** The summary claims that everything came out right, so any other result gets the full report. */
export function simulationSummary(report: SimulationReport, next: NextSteps, style: Style): string {
  if (!isCorrect(report)) return simulationText(report, next.program, style)
  const { counts, catalogue, tickets, emails } = report
  const { prevented, summary, causes } = report.overview
  const sales = counts.orders + (catalogue?.sales ?? 0)
  const subscriptions = counts.subscriptions + (report.teams?.subscriptions ?? 0)
  const mailFaults = Object.values(emails.service?.faults ?? {}).reduce((a, b) => a + b, 0)
  const [example] = report.examples
  const licenses = report.now.orders.filter(({ workflow }) => workflow === 'license')
  const isResumed = total(licenses, ({ orders }) => orders) > counts.orders
  const period = isResumed ? ', with the earlier runs of the last 24 hours' : ''
  const results = [
    `${plural(prevented.recovered, 'lost webhook')} recovered from Stripe${period}`,
    `${plural(prevented.duplicates, 'duplicate')} counted once${period}`,
    `${plural(counts.reordered, 'webhook')} out of order, with the same result`,
    mailFaults > 0 &&
      `${plural(mailFaults, 'failure')} of the email service, and every email arrived exactly once`,
  ]
  const problems = [
    "It also planted buyers' mistakes, failed refunds and edits of the database, which only a person can decide.",
    style.strong(summary.headline),
    columns(
      causes.map((each) => [' ', String(casesOf(each)), each.title]),
      [1],
    ),
  ]
  const steps = [
    next.consoleUrl && ['Open the console', next.consoleUrl],
    catalogue && ['Buy something yourself', catalogue.store_url],
    tickets && ['Order tickets', tickets.shop_url],
    example && ['Follow a double payment', `${next.program} explain ${example}`],
  ]
  return [
    '',
    style.strong(
      `The demo shop handled ${plural(sales, 'sale')} and ${plural(subscriptions, 'subscription')} while things went wrong on purpose:`,
    ),
    ...results.filter((line) => line !== false).map((line) => `  ${style.good(line)}`),
    '',
    ...(causes.length === 0 ? [] : problems),
    `All ${causes.length === 0 ? '' : 'other '}access and credits match the simulated Stripe's records.`,
    '',
    columns(steps.filter((step) => Array.isArray(step))),
    'The shop keeps running until you press Ctrl-C. Start it with --report for all figures.',
  ].join('\n')
}

function isCorrect(report: SimulationReport): boolean {
  const { complete, missing, tampered } = report.reconciliation
  return (
    differencesIn(report).length === 0 &&
    report.audit.holds &&
    report.now.events.dead === 0 &&
    Object.keys(report.emails.states).every((state) => state === 'sent') &&
    complete &&
    missing.length === 0 &&
    tampered.every((order) => order.finding_id !== null)
  )
}
