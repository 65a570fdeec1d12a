/** What a drill has found so far, and what it comes to: what was never exercised counts as well as what broke. */
import type { ResolvedConfig } from '../../library/config/options.ts'
import {
  caseKinds,
  crashPoints,
  familyOf,
  nameOf,
  promisesOf,
  userFamilies,
  type CaseKind,
} from './drill-case.ts'
import {
  promiseIds,
  type CaseReport,
  type DrillReport,
  type FaultReport,
  type PromiseReport,
  type RecoveryReport,
} from './drill-report.ts'
import type { PureReport } from './messages.ts'
import { promiseTitles, type PromiseId } from './oracle/verdict.ts'
import type { PlannedCase } from './plan.ts'
import type { CaseResult } from './run-case.ts'
import { historyOf, type PlayedHistory } from './played-history.ts'

/** What findings are judged by. */
export interface FindingsOptions {
  readonly config: ResolvedConfig
  readonly histories: readonly PlayedHistory[]
  readonly notCovered?: readonly string[]
  /** Milliseconds after which no new case begins; null: every case. */
  readonly budgetMs: number | null
  readonly seed: number
  /** Only these kinds of case; `pure` is what is played in memory. Null: all. */
  readonly only: readonly (CaseKind | 'pure')[] | null
  /** Only these cases, by their names. Null: all. */
  readonly named: readonly string[] | null
  /** Whether the crash points run beside the named cases. */
  readonly hasCrashPoints?: boolean
  /** The command that plays a case again; null: what is played in memory. */
  readonly replay: (name: string | null) => string
  readonly signal: AbortSignal
}

const promiseOfPure: Readonly<Record<string, PromiseId>> = {
  sends_outside_outbox: 'P6',
  effect_keyed_by_event: 'P2',
  credited_twice: 'P2',
  refund_ignored: 'P4',
  unpaid_granted: 'P4',
  dead_event: 'P5',
  nothing_happens: 'P5',
}

/** The promise that each check in memory puts to the test. */
const promisesOfChecks: Readonly<Record<string, PromiseId>> = {
  orders: 'P10',
  times: 'P10',
  again: 'P10',
  clock: 'P10',
  twice: 'P2',
  refund: 'P4',
  io: 'P6',
}

interface OpenFault extends FaultReport {
  readonly planned: PlannedCase | null
}

/** Gathers what a drill finds. */
export class DrillFindings {
  readonly #options: FindingsOptions
  readonly #faults = new Map<string, OpenFault>()
  readonly #cases: CaseReport[] = []
  readonly #tested = new Map<PromiseId, number>()
  /** Promises that a case with processes and a database put to the test. */
  readonly #testedForReal = new Set<PromiseId>()
  readonly #families = new Set<string>()
  #inMemory: Readonly<Record<string, number>> = {}

  constructor(options: FindingsOptions) {
    this.#options = options
  }

  get faults(): number {
    return this.#faults.size
  }

  /** What playing in memory found. */
  addInMemory({ faults, cases }: PureReport): void {
    this.#inMemory = cases
    for (const [check, count] of Object.entries(cases)) {
      const promise = promisesOfChecks[check]
      if (promise !== undefined) this.#test(promise, count)
    }
    for (const { fault, workflow, history, detail, schedule } of faults)
      this.#fault({
        fault,
        promise: promiseOfPure[fault] ?? 'P10',
        case: `in memory, ${workflow}, ${history}`,
        detail,
        schedule,
        planned: null,
        replay: this.#options.replay(null),
      })
  }

  /** What a case came to. */
  add(planned: PlannedCase, result: CaseResult): void {
    const { drillCase, violations, exercised, name } = result
    this.#cases.push({
      case: name,
      holds: violations.length === 0,
      exercised,
      took_ms: result.tookMs,
      recovery_ms: result.recoveryMs,
      faults: [...new Set(violations.map(({ fault }) => fault))],
    })
    if (exercised) {
      this.#families.add(familyOf(drillCase))
      for (const promise of promisesOf(drillCase)) {
        this.#test(promise, 1)
        this.#testedForReal.add(promise)
      }
    }
    const replay = this.#options.replay(name)
    for (const violation of violations)
      this.#fault({ ...violation, case: name, schedule: scheduleOf(planned), planned, replay })
  }

  #test(promise: PromiseId, count: number): void {
    this.#tested.set(promise, (this.#tested.get(promise) ?? 0) + count)
  }

  #fault({ replay, ...found }: Omit<OpenFault, 'cases'>): void {
    const known = this.#faults.get(found.fault)
    if (known !== undefined) this.#faults.set(found.fault, { ...known, cases: known.cases + 1 })
    else this.#faults.set(found.fault, { ...found, cases: 1, replay })
  }

  /** Gives each fault that a schedule on a database shows the smallest case that shows it. */
  async shrink(
    smallest: (planned: PlannedCase, fault: string) => Promise<PlannedCase>,
  ): Promise<void> {
    for (const [fault, known] of this.#faults) {
      if (!known.planned || fault === 'unique_index_missing' || fault === 'did_not_start') continue
      const planned = await smallest(known.planned, fault)
      const replay = this.#options.replay(nameOf(planned.drillCase))
      this.#faults.set(fault, { ...known, planned, schedule: scheduleOf(planned), replay })
    }
  }

  /** The whole. `planned` are the cases that there were. */
  report(
    tookMs: number,
    planned: readonly PlannedCase[],
    stoppedEarly: boolean = false,
  ): DrillReport {
    const { budgetMs, seed, only, named, signal } = this.#options
    const leftOut = this.#leftOut(planned)
    const isWhole = budgetMs === null && only === null && named === null && !signal.aborted
    if (isWhole)
      for (const what of leftOut)
        this.#fault({
          fault: 'never_exercised',
          promise: promiseOfStep(what),
          case: what,
          detail: `${what} was planned but never triggered, so the result is inconclusive`,
          schedule: [],
          planned: null,
          replay: null,
        })
    const promises = this.#promises(planned)
    const why = this.#whyNot(promises)
    const partial = stoppedEarly
      ? 'it stopped before any crash test'
      : whyPartial(this.#options, leftOut.length)
    return {
      go: why === null,
      no_go: why,
      not_a_release_decision: isWhole ? null : partial,
      stopped_early: stoppedEarly,
      seed,
      took_ms: tookMs,
      promises,
      faults: [...this.#faults.values()].map(({ planned: _, ...told }): FaultReport => told),
      left_out: leftOut,
      crash_points: this.#crashPoints(planned),
      not_covered: [...this.#missingCrashPoints(planned), ...(this.#options.notCovered ?? [])],
      recovery: this.#recoveries(),
      cases: this.#cases,
      in_memory: this.#inMemory,
    }
  }

  #crashPoints(planned: readonly PlannedCase[]): DrillReport['crash_points'] {
    return [...crashPoints]
      .filter(([family]) => planned.some(({ drillCase }) => familyOf(drillCase) === family))
      .map(([family, title]) => {
        if (this.#cases.some((each) => !each.holds && each.case.startsWith(`${family}/`)))
          return { case: family, title, result: 'failed' }
        return { case: family, title, result: this.#families.has(family) ? 'passed' : 'not run' }
      })
  }

  /** Only a refund can be missing, because every history can have the other five. */
  #missingCrashPoints(planned: readonly PlannedCase[]): string[] {
    if (this.#options.hasCrashPoints !== true || planned.length === 0) return []
    return [...crashPoints]
      .filter(([family]) => !planned.some(({ drillCase }) => familyOf(drillCase) === family))
      .map(([, title]) => `${title}, because no history ends with a refundable payment`)
  }

  /** Why it is no go: what nobody asked has not held. */
  #whyNot(promises: readonly PromiseReport[]): string | null {
    const { budgetMs, named, signal } = this.#options
    const faults = this.#faults.size
    if (faults > 0) return faults === 1 ? '1 fault' : `${faults} faults`
    if (signal.aborted) return 'it was interrupted'
    if (this.#cases.length === 0 && Object.keys(this.#inMemory).length === 0) return 'no case ran'
    const idle = this.#cases.filter(({ exercised }) => !exercised).map((each) => each.case)
    if (named !== null && idle.length > 0)
      return `planned faults were not triggered: ${idle.join(', ')}`
    const without = promises.filter((each) => each.lacks_case).map(({ id }) => id)
    if (without.length === 0) return null
    const short = budgetMs === null ? '' : 'not enough time: '
    return `${short}no database case tested ${without.join(', ')}`
  }

  /** What was planned and did not happen: for steps their name and action, else the case's. */
  #leftOut(planned: readonly PlannedCase[]): readonly string[] {
    const done = new Set(this.#cases.filter((each) => each.exercised).map((each) => each.case))
    const left = new Set<string>()
    for (const { drillCase } of planned) {
      if (drillCase.kind === 'kill') {
        if (!this.#families.has(familyOf(drillCase))) left.add(drillCase.detail)
      } else if (!done.has(nameOf(drillCase))) left.add(nameOf(drillCase))
    }
    return [...left]
  }

  #promises(planned: readonly PlannedCase[]): readonly PromiseReport[] {
    const { only, named } = this.#options
    const possible = new Set(planned.flatMap(({ drillCase }) => promisesOf(drillCase)))
    const unproven = planned
      .map(({ drillCase }) => familyOf(drillCase))
      .filter((family) => !this.#families.has(family))
      .map((family) => userFamilies.get(family))
    return promiseIds.map((id) => {
      const faults = [...this.#faults.values()].filter(({ promise }) => promise === id)
      const no = possible.has(id) ? null : this.#notApplicable(id)
      const cases = this.#tested.get(id) ?? 0
      const isAsked = possible.has(id) ? this.#testedForReal.has(id) : cases > 0 || no !== null
      return {
        id,
        title: promiseTitles[id],
        holds: faults.length === 0,
        cases,
        faults: faults.map(({ fault }) => fault),
        not_applicable: no,
        // what was left out on purpose is missed by nobody
        lacks_case: only === null && named === null && (!isAsked || unproven.includes(id)),
      }
    })
  }

  #notApplicable(id: PromiseId): string | null {
    const { config, histories } = this.#options
    if (id === 'P6' && !histories.some(({ sends, history }) => sends || history.needsProbe))
      return 'no operation is sent'
    if (id === 'P7' && !hasRecords(config)) return 'no source has records that could be compared'
    if (id === 'P7' && !histories.some(({ recorded }) => recorded))
      return 'no history belongs to a source with records'
    if (id === 'P10' && histories.every(({ history }) => history.sample))
      return 'plain handlers have no guarantee about the order of events'
    if (id === 'P4' && !histories.some(({ refunds }) => refunds.length > 0))
      return 'no history ends with a refundable payment'
    return null
  }

  #recoveries(): readonly RecoveryReport[] {
    const recovered = this.#cases.filter((each) => each.exercised && each.recovery_ms !== null)
    return [...Map.groupBy(recovered, (each) => each.case.split('/')[0])].map(([kind, cases]) => {
      const sorted = cases.map((each) => each.recovery_ms!).sort((a, b) => a - b)
      return {
        kind: caseKinds[kind as CaseKind].title,
        cases: sorted.length,
        median_ms: sorted[Math.floor(sorted.length / 2)] ?? 0,
        longest_ms: sorted.at(-1) ?? 0,
      }
    })
  }
}

/** Whether there is a provider's API to reconcile with. */
export function hasRecords({ sources }: ResolvedConfig): boolean {
  return [...sources.values()].some(({ source }) => source.records ?? source.billing?.simulate)
}

function whyPartial(
  { budgetMs, only, named, hasCrashPoints }: FindingsOptions,
  left: number,
): string {
  if (hasCrashPoints && named?.length === 0) return 'only the crash points ran'
  if (named !== null) return 'only the named cases ran'
  if (only !== null) return `it ran only ${only.join(', ')}`
  if (budgetMs === null) return 'it was interrupted'
  return `its budget of ${budgetMs / 1000} s left out ${left} of a full drill`
}

function promiseOfStep(what: string): PromiseId {
  if (what.startsWith('D') || what.startsWith('destination')) return 'P6'
  if (what.startsWith('R')) return 'P1'
  if (what.startsWith('C') || what.startsWith('reconcile')) return 'P7'
  return 'P3'
}

/** A schedule for people: a line for each event as it comes. */
function scheduleOf({ played, drillCase }: PlannedCase): readonly string[] {
  const { events } = historyOf(played, drillCase)
  return drillCase.steps.map((step) => {
    const { type, id } = (events[step] ?? {}) as { readonly type?: unknown; readonly id?: unknown }
    return `${String(type)} ${String(id)}`
  })
}
