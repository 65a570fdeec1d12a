import { describe, expect, it } from 'vitest'
import { license } from '../../../examples/shop/license.ts'
import { drillText } from '../../../src/cli/format/drill-text.ts'
import { caseOf, slugOf } from '../../../src/testing/drill/drill-case.ts'
import { DrillFindings, type FindingsOptions } from '../../../src/testing/drill/drill-findings.ts'
import type { DrillReport } from '../../../src/testing/drill/drill-report.ts'
import type { PureFault } from '../../../src/testing/drill/messages.ts'
import type { PlannedCase } from '../../../src/testing/drill/plan.ts'
import { drillJunit } from '../../../src/testing/drill/report/drill-junit.ts'

const [history] = license.histories ?? []
if (history === undefined) throw new Error('the shop has no history')
const played = {
  workflow: license,
  history,
  slug: slugOf(history.name),
  sends: true,
  looks: false,
  recorded: true,
  refunds: [],
}

function planned(what: string): PlannedCase {
  const drillCase = caseOf(`${what}/license/${played.slug}/0`)
  if (drillCase === null) throw new Error(`no case: ${what}`)
  return { played, drillCase }
}

/** A drill that planned cases and came to some of them, in which nothing was wrong; `faults` were found in memory. */
function reported(
  plan: readonly string[],
  done: readonly string[],
  more: Partial<FindingsOptions> & {
    readonly exercised?: boolean
    readonly faults?: readonly PureFault[]
  } = {},
): DrillReport {
  const findings = new DrillFindings({
    config: { destinations: new Map([['email', {}]]), sources: new Map() } as never,
    histories: [played],
    budgetMs: 45_000,
    seed: 1,
    only: null,
    named: null,
    replay: () => '',
    signal: new AbortController().signal,
    ...more,
  })
  const cases = { orders: 9, twice: 9, io: 9, refund: 9 }
  findings.addInMemory({ faults: more.faults ?? [], cases, ends: {}, outlooks: {} })
  for (const what of done) {
    const { drillCase } = planned(what)
    findings.add(planned(what), {
      name: what,
      drillCase,
      exercised: more.exercised ?? true,
      violations: [],
      end: null,
      recoveryMs: null,
      tookMs: 1,
    })
  }
  return findings.report(1, plan.map(planned))
}

const plan = ['kill/R8.kill', 'kill/W6.kill', 'kill/D2.kill', 'permutation/-']

describe('go', () => {
  it('rests on a case with a database for each promise that has one', () => {
    const whole = reported(plan, plan)
    expect([whole.no_go, whole.go]).toEqual([null, true])
    const short = reported(plan, plan.slice(0, 1))
    expect(short.go).toBe(false)
    expect(short.no_go).toBe('not enough time: no database case tested P2, P3, P6, P10')
  })

  it('is not said before the destination has refused, although a kill tested the same promise', () => {
    const report = reported([...plan, 'destination/refuse'], plan)
    expect(report.no_go).toBe('not enough time: no database case tested P6')
    const text = (isVerbose) => drillText(report, isVerbose, new Proxy({}, { get: () => String }))
    expect(text(true)).toMatch(/^P6 +unproven/m)
    expect(text(false)).toMatch(/^unproven/m)
    expect(text(false)).not.toMatch(/\b[A-Z]\d/)
  })

  it('is not said of what was interrupted', () => {
    const report = reported(plan, plan, { signal: AbortSignal.abort() })
    expect([report.go, report.no_go]).toEqual([false, 'it was interrupted'])
  })

  it('is not said of a named case in which nothing happened', () => {
    const named = ['kill/W6.kill']
    expect(reported(named, named, { named }).go).toBe(true)
    const idle = reported(named, named, { named, exercised: false })
    expect(idle.no_go).toBe('planned faults were not triggered: kill/W6.kill')
  })
})

describe('the JUnit report', () => {
  const casesOf = (xml: string, word: string): string[] =>
    [...xml.matchAll(/<testcase classname="drill\.promises" name="(P\d+) [^>]*><(\w+) /g)]
      .filter(([, , how]) => how === word)
      .map(([, id = '']) => id)

  it('skips promises that the selection left out, and says so: the drill is go', () => {
    const report = reported(['twin/-'], ['twin/-'], { only: ['twin'], budgetMs: null })
    const xml = drillJunit(report)
    expect(report.go).toBe(true)
    expect(xml).toContain('failures="0"')
    expect(casesOf(xml, 'skipped')).toEqual(['P1', 'P3', 'P7'])
    expect(xml).toMatch(/name="P1 [^>]*><skipped message="it ran only twin"/)
  })

  it('fails those for want of which the drill is no go', () => {
    const report = reported(plan, plan.slice(0, 1))
    expect(report.no_go).toContain('P2, P3, P6, P10')
    expect(casesOf(drillJunit(report), 'failure')).toEqual(['P2', 'P3', 'P6', 'P10'])
  })

  it('tells all of a fault that was found in memory', () => {
    const xml = drillJunit(
      reported([], [], {
        only: ['pure'],
        replay: () => 'hookledger drill --only pure',
        faults: [
          {
            fault: 'refund_ignored',
            workflow: 'license',
            history: 'bought',
            detail: 'paid back, and it still entitles',
            schedule: ['refund.created re_1'],
          },
        ],
      }),
    )
    expect(xml).toContain('name="refund_ignored: in memory, license, bought"')
    expect(xml).toContain('message="paid back, and it still entitles"')
    expect(xml).toContain('1. refund.created re_1')
    expect(xml).toContain('again: hookledger drill --only pure')
  })
})
