import { describe, expect, it } from 'vitest'
import { simulationSummary } from '../../demo/simulate-summary.ts'
import type { MailReport } from '../../demo/simulate-mail.ts'
import type { ReconciliationReport } from '../../demo/simulate-reconciliation.ts'
import type { TeamsReport } from '../../demo/simulate-teams.ts'
import { simulationText, type SimulationReport } from '../../demo/simulate-text.ts'

const plain = (text: string): string => text
const style = { good: plain, bad: plain, warning: plain, strong: plain, faint: plain }

const emails: MailReport = {
  operations: 3,
  states: { sent: 3 },
  calls: 6,
  service: { arrived: 3, absorbed: 1, faults: { rate_limited: 1, failed_before: 1, timed_out: 1 } },
  differences: [],
}

const reconciliation: ReconciliationReport = {
  lost: 0,
  recovered: 0,
  missing: [],
  tampered: [],
  passes: 1,
  calls: 9,
  records: 12,
  repaired: 0,
  complete: true,
}

const now = {
  orders: [],
  deliveries: { total: 4, duplicates: 1 },
  events: { total: 3, dead: 0 },
  entitlements: { active: 3 },
  waiting: { events: 0 },
  findings: [],
}

function summary(
  more: Partial<MailReport> = {},
  url: string | null = 'http://x/emails',
  others: object = {},
  render = (report) => simulationText(report, 'hookledger', style),
): string {
  const report = {
    counts: { orders: 3, subscriptions: 0, organizations: 0, deliveries: 4, events: 3 },
    elapsed_ms: 1000,
    now,
    overview: { prevented: { recovered: 0, duplicates: 1 }, causes: [], summary: {} },
    effects: [],
    teams: null,
    emails: { ...emails, ...more },
    reconciliation,
    differences: [],
    audit: { holds: true, broken: [], known: 0 },
    examples: [],
    emails_url: url,
    ...others,
  }
  return render(report as unknown as SimulationReport)
}

describe('the summary of a simulation', () => {
  it('says how many operations, calls and arrivals there were, what went wrong and what the key was good for', () => {
    const text = summary()
    expect(text).toMatch(/^ {2}emails +3 operations, 6 calls, 3 arrived, each exactly once$/m)
    expect(text).toMatch(
      /^ {2}mail faults +before sending: 1 times 429, 1 times 500; after sending: 1 timeouts$/m,
    )
    expect(text).toMatch(/^ {2}retried +1 duplicate prevented by idempotency keys$/m)
    expect(text).toMatch(/^ {2}compared +.*, and the mail service logged each email once$/m)
    expect(text).toContain('curl http://x/emails')
  })

  it('does not say "once" where ledger and mail service disagree, and says where', () => {
    const text = summary({ differences: ['email op-1 of order 1001 is sent, but arrived 2 times'] })
    expect(text).toMatch(/^ {2}emails +3 operations, 6 calls, 3 arrived$/m)
    expect(text).toMatch(/^ {2}compared +email op-1 of order 1001 is sent, but arrived 2 times$/m)
  })

  it('goes by what was answered where the emails went elsewhere', () => {
    const text = summary({ service: null, states: { sent: 2, dead: 1 } }, null)
    expect(text).toMatch(/^ {2}emails +3 operations, 6 calls, 2 acknowledged, 1 dead$/m)
    expect(text).not.toContain('mail faults')
    expect(text).not.toContain('mail service')
    expect(text).not.toContain('curl')
  })

  const teams: TeamsReport = {
    organizations: 2,
    subscriptions: 3,
    states: { active: 2, past_due: 1 },
    seats: 9,
    credits: 140,
    hints: 31,
    requests: 12,
    example: 'sub_1',
    differences: [],
  }

  it('says what the subscriptions of organizations are, and what it took to know', () => {
    const text = summary({}, null, { teams })
    expect(text).toMatch(
      /^ {2}subscriptions +3 started by 2 organizations: 2 active, 1 past_due; 9 seats, 140 credits$/m,
    )
    expect(text).toMatch(/^ {2}fetches +31 events caused 12 requests to the provider$/m)
    expect(text).toMatch(
      /^ {2}compared +every order and every subscription matches the provider's/m,
    )
  })

  it('says where a subscription is not what the provider says', () => {
    const differences = ['org-1001 may use: 2 team, the provider says nothing']
    const text = summary({}, null, { teams: { ...teams, differences } })
    expect(text).toMatch(/^ {2}compared +org-1001 may use: 2 team, the provider says nothing$/m)
  })

  it('says what was dropped for good and came back by itself, and what waits for a person', () => {
    const finding = 'a1b320ef-9b60-5a6a-8318-142cfa86b199'
    const tampered = [{ order_id: '1007', trick: 'state_changed', finding_id: finding }]
    const text = summary({}, null, {
      reconciliation: { ...reconciliation, lost: 31, recovered: 31, passes: 4, tampered },
      now: { ...now, events: { total: 40, dead: 0 } },
      audit: { holds: true, broken: [], known: 2 },
    })
    expect(text).toMatch(/^ {2}reconciled +4 runs: 12 records/m)
    expect(text).toMatch(/^ {2}lag +31 events never delivered: 31 recovered by reconciliation/m)
    expect(text).toMatch(
      /^ {2}duplicates +1 absorbed: 4 deliveries and 37 records of the provider became 40 events$/m,
    )
    expect(text).toMatch(/^ {2}tampered with +1 order changed by SQL: all detected$/m)
    expect(text).toMatch(/^ {2}compared +every other order matches the provider's/m)
    expect(text).toMatch(/^ {2}audit +every guarantee holds; 2 rows covered by open problems$/m)
    expect(text).toContain('hookledger repair plan a1b320ef')
    expect(text).toMatch(/^ {2}hookledger reconcile +reconcile again; nothing changes$/m)
  })

  it('does not call found what is not', () => {
    const tampered = [{ order_id: '1007', trick: 'state_changed', finding_id: null }]
    const missing = ['evt_1', 'evt_2']
    const text = summary({}, null, {
      reconciliation: { ...reconciliation, lost: 9, missing, tampered, complete: false },
      audit: { holds: false, broken: ['effect_twice'], known: 0 },
    })
    expect(text).toMatch(/^ {2}reconciled +no complete run yet/m)
    expect(text).toMatch(/^ {2}lag +2 of 9 dropped events missing$/m)
    expect(text).toMatch(/^ {2}tampered with +1 order changed by SQL: 0 found$/m)
    expect(text).toMatch(/^ {2}audit +broken: effect_twice$/m)
    expect(text).not.toContain('repair plan')
  })
})

describe('the short summary', () => {
  const next = { program: 'hookledger', consoleUrl: 'http://x/console' }
  const short = (others, mail = {}) =>
    summary(mail, null, others, (report) => simulationSummary(report, next, style))

  it('leads with what was prevented, and names the problems as the console does', () => {
    const tampered = [{ order_id: '1007', trick: 'state_changed', finding_id: 'a1b320ef' }]
    const text = short({
      counts: { orders: 3, subscriptions: 1, duplicatedEvents: 2, reordered: 1 },
      reconciliation: { ...reconciliation, lost: 4, recovered: 4, tampered },
      catalogue: { sales: 2, differences: [], store_url: 'http://x/store' },
      examples: ['1001'],
      overview: {
        prevented: { recovered: 4, duplicates: 2 },
        summary: { headline: '2 problems of one kind need your attention.' },
        causes: [{ kind: 'finding', title: 'Changed outside Hookledger', count: 2 }],
      },
    })
    expect(text).toContain('5 sales and 1 subscription ')
    expect(text).toMatch(
      /:\n {2}4 lost webhooks recovered from Stripe\n {2}2 duplicates counted once\n/,
    )
    expect(text).toMatch(/one kind need your attention\.\n +2 +Changed outside Hookledger\n/)
    expect(text).toMatch(/console\n.*store\n.*hookledger explain 1001\n/)
    expect(text.split('\n').filter(Boolean)).toHaveLength(13)
  })

  it.each([
    [{ differences: ['order 1 is paid'] }],
    [{ catalogue: { differences: ['user:1 has 3 tokens'] } }],
    [{ audit: { holds: false, broken: ['effect_twice'], known: 0 } }],
    [{ now: { ...now, events: { total: 3, dead: 1 } } }],
    [{ reconciliation: { ...reconciliation, complete: false } }],
    [{ reconciliation: { ...reconciliation, missing: ['evt_1'] } }],
    [{ reconciliation: { ...reconciliation, tampered: [{ finding_id: null }] } }],
    [{}, { differences: ['email op-1 arrived 2 times'] }],
    [{}, { service: null, states: { sent: 2, dead: 1 } }],
  ])('gives way to the full report after %j', (others, mail = {}) => {
    expect(short(others, mail)).toBe(summary(mail, null, others))
  })
})
