/** Applies the rules of `advice.ts` to a status report. The CLI names a command where the console links. */
import { adviceOf, lateMs, type AdviceFacts } from './advice.ts'
import type { StatusReport } from './status.ts'
import { retentionProblems } from './upkeep.ts'

const commands: Readonly<Record<string, string>> = {
  database_went_back: 'findings list --kind database_went_back',
  dead_events: 'dead list',
  operations_ask: 'outbox list',
  findings_overdue: 'findings list --overdue',
  contradictions: 'findings list --class contradiction',
  waits_overdue: 'findings list --kind wait_overdue',
}

/** Returns one line per problem, worst first. */
export function statusAdvice(report: StatusReport): string[] {
  const problems = adviceOf(factsOf(report)).map(({ code, text }) => {
    const command = commands[code]
    const [problem] = text.split(': ')
    return command === undefined ? text : `${problem}: hookledger ${command}`
  })
  return [...problems, ...retentionProblems(report.retention), ...report.failovers.perhaps]
}

function factsOf(report: StatusReport): AdviceFacts {
  const { events, pending, findings, destinations, workers } = report
  const contradictions = findings.filter((each) => each.class === 'contradiction')
  return {
    ...report.reconciliation,
    at: new Date().toISOString(),
    wentBack: report.failovers.lost.length > 0,
    unserved: { events: (pending.oldest_age_ms ?? 0) > lateMs ? events.pending : 0, items: [] },
    stages: [
      { stage: 'inbox', unfinished: events.pending - pending.gathering, dead: events.dead },
      { stage: 'gathering', unfinished: pending.gathering },
      { stage: 'waiting', overdue: report.waiting.overdue },
    ],
    findings: {
      overdue: findings.reduce((sum, each) => sum + each.overdue, 0),
      contradiction: contradictions.reduce((sum, each) => sum + each.open, 0),
    },
    destinations,
    gathering: report.gathering,
    processes: workers.processes.map(({ role }) => ({ alive: true, roles: [role] })),
    decided_last_minute: workers.decided_last_minute,
    asking: destinations.reduce((sum, each) => sum + each.asking, 0),
    firsts: {},
    rejections: report.rejections,
  }
}
