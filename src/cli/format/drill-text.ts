/** The report of a drill for people: the verdict, what broke, and what did not run. */
import { caseOf, crashPoints } from '../../testing/drill/drill-case.ts'
import type { DrillReport, FaultReport, PromiseReport } from '../../testing/drill/drill-report.ts'
import type { Style } from './output.ts'
import { duration, joinLines, plural } from './table.ts'

export function drillText(report: DrillReport, isVerbose: boolean, style: Style): string {
  const { promises, faults, cases, not_a_release_decision: no } = report
  const plays = Object.values(report.in_memory).reduce((sum, count) => sum + count, 0)
  const shown = promises.filter((each) => isVerbose || each.lacks_case)
  const titled = (text: string): string =>
    text.replace(/\bP\d+\b/g, (id) => `"${promises.find((each) => each.id === id)?.title ?? id}"`)
  return joinLines([
    report.no_go === null
      ? style.good('GO: every case that ran passed')
      : style.bad(`NO GO: ${isVerbose ? report.no_go : titled(report.no_go)}`),
    ...faults.flatMap((fault) => faultLines(fault, isVerbose, style)),
    ...crashPointLines(report, isVerbose),
    '',
    // After an early stop, no guarantee has a case, which the lines above already say.
    ...(report.stopped_early && !isVerbose ? [] : shown).map(
      (each) => `${isVerbose ? each.id.padEnd(4) : ''}${promiseLine(each, faults, style)}`,
    ),
    no !== null && !report.stopped_early && `${style.warning('not a release decision')}: ${no}`,
    ...report.not_covered.map((what) => `not covered: ${what}`),
    leftOutLine(report.left_out, isVerbose),
    ...(isVerbose ? recoveryLines(report) : []),
    style.faint(
      `${plural(cases.length, 'case')} with processes and a database, ${plural(plays, 'play')} in memory, in ${duration(report.took_ms)}, seed ${report.seed}`,
    ),
  ])
}

function faultLines(fault: FaultReport, isVerbose: boolean, style: Style): string[] {
  const { cases, replay } = fault
  const history = caseOf(fault.case)?.history.replaceAll('-', ' ')
  // One event is no schedule, and the case's name already says which it is.
  const schedule = fault.schedule.length > 1 ? fault.schedule : []
  return [
    '',
    style.bad(`Failed${history === undefined ? '' : ` in the case "${history}"`}: ${fault.detail}`),
    isVerbose
      ? `  ${fault.fault} (${fault.promise}, ${plural(cases, 'case')}), first seen in ${fault.case}`
      : `  ${fault.fault} (${plural(cases, 'case')})`,
    ...(schedule.length === 0 ? [] : ['  smallest schedule that reproduces it:']),
    ...schedule.map((line, at) => `    ${at + 1}. ${line}`),
    ...(replay === null ? [] : [`  again: ${replay}`]),
  ]
}

function crashPointLines(
  { stopped_early: hasStopped, crash_points: points }: DrillReport,
  isVerbose: boolean,
): string[] {
  const line = (name: string, title: string, result: string): string =>
    `  ${result.padEnd(7)} ${title}${isVerbose ? ` (${name.replace('/-', '')})` : ''}`
  if (hasStopped)
    return [
      '',
      'That fails without any crash, so the drill stopped. No fault was injected, and these six crash tests have not run:',
      ...[...crashPoints].map(([name, title]) => line(name, title, 'not run')),
    ]
  if (points.length === 0) return []
  return ['', 'crash points:', ...points.map((each) => line(each.case, each.title, each.result))]
}

function promiseLine(promise: PromiseReport, faults: DrillReport['faults'], style: Style): string {
  const { id, title, holds, not_applicable: none, lacks_case } = promise
  // A case without an injected fault tests no guarantee in particular, but can break one.
  const count = Math.max(
    promise.cases,
    ...faults.flatMap((each) => (each.promise === id ? each.cases : [])),
  )
  const word = !holds
    ? style.bad('BROKEN')
    : lacks_case
      ? style.warning('unproven')
      : count > 0
        ? style.good('holds ')
        : none === null
          ? style.warning('no case')
          : style.faint('none   ')
  const why = count > 0 || none === null ? plural(count, 'case') : none
  return `${word} ${title} ${style.faint(`(${why})`)}`
}

function leftOutLine(names: readonly string[], isVerbose: boolean): string | false {
  const count = `${plural(names.length, 'test')}, which --verbose names`
  return names.length > 0 && `left out: ${isVerbose ? names.join(', ') : count}`
}

function recoveryLines({ recovery }: DrillReport): string[] {
  if (recovery.length === 0) return []
  return [
    'recovery time, from the end of the fault until all work finished:',
    ...recovery.map(
      ({ kind, cases: count, median_ms: median, longest_ms: longest }) =>
        `  ${kind}: median ${duration(median)}, maximum ${duration(longest)} (${plural(count, 'case')})`,
    ),
  ]
}
