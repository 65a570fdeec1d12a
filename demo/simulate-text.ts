/** The summary of a simulation, and what to try next. */
import type { overview } from '../src/operator/status/overview.ts'
import type { StatusReport } from '../src/operator/status/status.ts'
import type { EffectCount } from './summary.ts'
import {
  isAfterTheWork,
  mailFaults,
  type MailFault,
} from '../src/testing/simulators/mail/mail-faults.ts'
import type { SimulationCounts } from './simulation/simulation-report.ts'
import { casesOf } from '../src/monitoring/health/summary.ts'
import type { Style } from '../src/cli/format/output.ts'
import type { BuyersReport } from './simulate-buyers.ts'
import type { MailReport, MailService } from './simulate-mail.ts'
import type { ReconciliationReport } from './simulate-reconciliation.ts'
import type { TeamsReport } from './simulate-teams.ts'
import type { TicketsReport } from './simulation/ticket-lives.ts'
import { columns, duration, plural } from '../src/cli/format/table.ts'

/** What a simulation came to; the keys are what `--json` prints. */
export interface SimulationReport {
  readonly counts: SimulationCounts
  readonly elapsed_ms: number
  readonly now: StatusReport
  /** What the console shows, so that the summary has the same figures and names. */
  readonly overview: Pick<Awaited<ReturnType<typeof overview>>, 'prevented' | 'summary' | 'causes'>
  readonly effects: readonly EffectCount[]
  /** The organizations' subscriptions; null where nobody subscribed. */
  readonly teams: TeamsReport | null
  /** Absent if the configuration does not have the demo's catalogue. */
  readonly catalogue?: BuyersReport & { readonly store_url: string }
  /** Absent if the configuration does not have the ticket shop. */
  readonly tickets?: TicketsReport & { readonly shop_url: string }
  readonly emails: MailReport
  readonly reconciliation: ReconciliationReport
  /** Orders about which the database and the provider's own objects disagree, one line each; what was tampered with apart. */
  readonly differences: readonly string[]
  readonly audit: {
    readonly holds: boolean
    readonly broken: readonly string[]
    /** What it found that open findings name already. */
    readonly known: number
  }
  /** Orders of the run that are worth an `explain`. */
  readonly examples: readonly string[]
  /** Where the emails can be looked at; null where they went elsewhere. */
  readonly emails_url: string | null
}

/** The summary for a person. `program` is how the command line is called here. */
export function simulationText(report: SimulationReport, program: string, style: Style): string {
  const rows = [whatCame, whatWasSold, whatBecame, whatWasFound, whatHolds]
    .flatMap((part) => Object.entries(part(report, style)))
    .flatMap(([label, text]) => (text ? [[`  ${label}`, text]] : []))
  return [
    '',
    style.strong('What happened'),
    columns(rows),
    '',
    style.strong('Try next'),
    columns(nextThings(report, program)),
    '',
  ].join('\n')
}

/** Texts by their labels. A row without a text is left out. */
type Rows = Readonly<Record<string, string | false | null | undefined>>

function whatCame({ counts, now, elapsed_ms: elapsedMs }: SimulationReport): Rows {
  const { total, duplicates } = now.deliveries
  // what a pass found before, or instead of, a delivery
  const listed = now.events.total - (total - duplicates)
  const organizations =
    counts.organizations === 0 ? '' : `, ${plural(counts.organizations, 'organization')}`
  return {
    simulated: `${counts.orders} orders and ${counts.subscriptions} subscriptions of the shop${organizations} in ${duration(elapsedMs)}`,
    sent: `${counts.deliveries} deliveries of ${counts.events} events: ${counts.duplicatedEvents} sent twice or more, ${counts.reordered} out of order`,
    duplicates: `${duplicates} absorbed: ${total} deliveries${listed === 0 ? '' : ` and ${plural(listed, 'record')} of the provider`} became ${now.events.total} events`,
  }
}

function whatWasSold({ catalogue, tickets }: SimulationReport): Rows {
  return {
    ...(catalogue && {
      catalogue: `${plural(catalogue.sales, 'sale')} to ${plural(catalogue.buyers, 'buyer')}, ${catalogue.with_access} with access after refunds, disputes and cancellations`,
      credits: `${catalogue.tokens_spent} tokens spent on ${plural(catalogue.jobs, 'job')}, each requested twice at once; ${catalogue.tokens_left} left`,
    }),
    tickets:
      tickets &&
      `${plural(tickets.orders, 'order')} in the app's own table: ${tickets.paid} paid, ${tickets.held} held because the cart had expired`,
  }
}

function whatBecame({ now, effects, teams, emails }: SimulationReport, style: Style): Rows {
  const { service } = emails
  const states = now.orders.map(
    (each) =>
      `${each.orders} ${each.state}${each.workflow === 'license' ? '' : ` (${each.workflow})`}`,
  )
  const teamStates = Object.entries(teams?.states ?? {}).map(
    ([state, count]) => `${count} ${state}`,
  )
  return {
    orders: list(states),
    effects: `${list(effects.map((each) => `${each.effects} ${each.effect_type}`))}, each exactly once`,
    entitlements: `${now.entitlements.active} active`,
    ...(teams && {
      subscriptions: `${teams.subscriptions} started by ${plural(teams.organizations, 'organization')}: ${list(teamStates)}; ${plural(teams.seats, 'seat')}, ${plural(teams.credits, 'credit')}`,
      fetches: `${plural(teams.hints, 'event')} caused ${plural(teams.requests, 'request')} to the provider`,
    }),
    emails: emailsText(emails, style),
    'mail faults': service && faultsText(service),
    retried: service && `${plural(service.absorbed, 'duplicate')} prevented by idempotency keys`,
  }
}

/** What went wrong on purpose, and what reconciliation made of it. */
function whatWasFound(
  { now, overview: { causes }, reconciliation }: SimulationReport,
  style: Style,
): Rows {
  const { lost, recovered, missing, tampered, passes, calls, records, complete } = reconciliation
  const seen = tampered.filter((each) => each.finding_id !== null).length
  const problems = causes.map((each) => `${each.title} (${casesOf(each)})`)
  const waiting = now.findings.flatMap((each) =>
    each.class === 'lag' ? `${each.open} ${each.kind} (lag)` : [],
  )
  if (now.waiting.events > 0)
    waiting.unshift(`${plural(now.waiting.events, 'event')} with a missing prerequisite`)
  return {
    reconciled: complete
      ? `${plural(passes, 'run')}: ${records} records in ${plural(calls, 'call')}`
      : style.bad(`no complete run yet: hookledger status`),
    lag:
      missing.length === 0
        ? `${plural(lost, 'event')} never delivered: ${style.good(`${recovered} recovered`)} by reconciliation`
        : style.bad(`${missing.length} of ${plural(lost, 'dropped event')} missing`),
    'tampered with':
      tampered.length > 0 &&
      `${plural(tampered.length, 'order')} changed by SQL: ${seen === tampered.length ? style.good('all detected') : style.bad(`${seen} found`)}`,
    problems: problems.length === 0 ? 'none' : `${list(problems)}: these need an operator`,
    waiting: waiting.join(', ') || 'nothing',
    dead: now.events.dead === 0 ? 'nothing' : style.bad(`${now.events.dead} events`),
  }
}

/** Everything on which the database disagrees with the simulated services. */
export function differencesIn(report: SimulationReport): string[] {
  const { differences, catalogue, teams, emails } = report
  return [
    ...differences,
    ...(catalogue?.differences ?? []),
    ...(report.tickets?.differences ?? []),
    ...(teams?.differences ?? []),
    ...emails.differences,
  ]
}

const shownDifferences = 5

function whatHolds(report: SimulationReport, style: Style): Rows {
  const { teams, emails, audit, reconciliation } = report
  const all = differencesIn(report)
  const known = audit.known === 0 ? '' : `; ${plural(audit.known, 'row')} covered by open problems`
  const orders = reconciliation.tampered.length === 0 ? 'every order' : 'every other order'
  const subscriptions = teams === null ? '' : ' and every subscription'
  const logged = emails.service === null ? '' : ', and the mail service logged each email once'
  const more = all.length > shownDifferences ? ` and ${all.length - shownDifferences} more` : ''
  return {
    compared:
      all.length === 0
        ? style.good(`${orders}${subscriptions} matches the provider's records${logged}`)
        : style.bad(`${all.slice(0, shownDifferences).join('; ')}${more}`),
    audit: audit.holds
      ? style.good(`every guarantee holds${known}`)
      : style.bad(`broken: ${list(audit.broken)}`),
  }
}

/** `312 operations, 371 calls, 312 arrived, each exactly once`. */
function emailsText({ operations, calls, states, service, differences }: MailReport, style: Style) {
  const begun = `${plural(operations, 'operation')}, ${plural(calls, 'call')}`
  if (service === null) {
    const others = Object.entries(states).filter(([state]) => state !== 'sent')
    const arrived = `${begun}, ${states['sent'] ?? 0} acknowledged`
    return [arrived, ...others.map(([state, count]) => style.bad(`${count} ${state}`))].join(', ')
  }
  const arrived = `${begun}, ${service.arrived} arrived`
  return differences.length === 0 ? `${arrived}, each exactly once` : style.bad(arrived)
}

const faultTexts: Readonly<Record<MailFault, string>> = {
  rate_limited: 'times 429',
  failed_before: 'times 500',
  reset_before: 'connection resets',
  failed_after: 'times 500',
  answer_lost: 'lost responses',
  timed_out: 'timeouts',
}

/** What the mail service did to its callers: from where they stand, most of it looks alike. */
function faultsText({ faults }: MailService): string {
  const met = (isAfter: boolean): string =>
    list(
      mailFaults
        .filter((fault) => isAfterTheWork(fault) === isAfter && faults[fault] !== undefined)
        .map((fault) => `${faults[fault]} ${faultTexts[fault]}`),
    )
  return `before sending: ${met(false)}; after sending: ${met(true)}`
}

function nextThings(
  { examples, catalogue, teams, emails_url: emailsUrl, reconciliation }: SimulationReport,
  program: string,
): string[][] {
  const [first = '1001', second, third] = examples
  const tampered = reconciliation.tampered.find((each) => each.finding_id !== null)
  const finding = tampered?.finding_id?.slice(0, 8)
  return [
    catalogue && [
      `  ${catalogue.store_url}`,
      'buy from the catalogue, then refund, dispute or renew',
    ],
    [`  ${program} explain ${first}`, 'show the timeline of an order that was paid twice'],
    second && [`  ${program} explain ${second}`, 'an order that was refunded in parts'],
    third && [`  ${program} explain ${third}`, 'an underpaid order'],
    teams?.example && [`  ${program} explain ${teams.example}`, 'a subscription and its fetches'],
    [`  ${program} status`, 'show counts by state'],
    [`  ${program} problems`, 'list discrepancies and their owners'],
    finding && [
      `  ${program} repair plan ${finding}`,
      `preview the repair of order ${tampered?.order_id}`,
    ],
    finding && [
      `  ${program} repair apply ${finding} --reason "changed by hand"`,
      'apply it, with an audit record',
    ],
    [`  ${program} reconcile`, 'reconcile again; nothing changes'],
    [`  ${program} audit`, 'check the guarantees'],
    [`  ${program} outbox list --state sent`, 'list sent operations and their attempts'],
    emailsUrl && [`  curl ${emailsUrl}`, 'show the delivered emails'],
    [
      `  ${program} send stripe checkout.session.completed --order demo-1 --times 3`,
      'deliver one event three times; its unknown payment then opens a problem',
    ],
    [`  kill -9 ${process.pid}, then start again`, 'the simulation resumes'],
  ].filter((row) => Array.isArray(row))
}

function list(parts: readonly string[]): string {
  return parts.length === 0 ? 'none' : parts.join(', ')
}
