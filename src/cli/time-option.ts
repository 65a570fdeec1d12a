/** The one way in which every command reads a time. */
import { dayMs } from '../base/core/durations.ts'
import { exampleTime, strictTime } from '../base/core/strict-time.ts'
import { usageError } from './command.ts'

/** Whether a bare duration such as `2h` counts back or forward from now. */
export type Direction = 'past' | 'future'

const units: readonly (readonly [name: RegExp, ms: number])[] = [
  [/^ms$/, 1],
  [/^(?:s|secs?|seconds?)$/, 1000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:h|hours?)$/i, 3_600_000],
  [/^(?:d|days?)$/i, dayMs],
  [/^(?:w|weeks?)$/i, 7 * dayMs],
]

/** The milliseconds of a duration such as `45s`, `1h30m` or `2 days`, or NaN. */
export function durationMs(text: string): number {
  if (!/^(?: ?\d{1,9} ?[a-z]{1,7}){1,4}$/i.test(text)) return NaN
  let ms = 0
  for (const [, count, unit = ''] of text.matchAll(/(\d{1,9}) ?([a-z]+)/gi))
    ms += Number(count) * (units.find(([name]) => name.test(unit))?.[1] ?? NaN)
  return ms
}

/** Milliseconds since 1970, or NaN. */
function informalTime(text: string, direction: Direction): number {
  const now = Date.now()
  const day = ['yesterday', 'today', 'tomorrow'].indexOf(text.toLowerCase())
  if (day !== -1) return (Math.floor(now / dayMs) + day - 1) * dayMs
  if (text === 'now') return now
  if (/^\d{10}$/.test(text)) return Number(text) * 1000
  const [, ahead, duration = '', ago] = /^(in )?(.*?)( ago)?$/i.exec(text) ?? []
  const ms = ahead && ago ? NaN : durationMs(duration)
  return ahead || (!ago && direction === 'future') ? now + ms : now - ms
}

/**
 * Reads a date, a timestamp, Unix seconds, a duration or `yesterday`. Times without a zone are UTC.
 *
 * @throws HookledgerError HKL_CLI_USAGE for anything else, and outside the years 2000 to 9999
 */
export function timeOption(option: string, text: string, direction: Direction = 'past'): Date {
  const informal = new Date(informalTime(text.trim(), direction))
  const at = strictTime(Number.isNaN(informal.getTime()) ? text.trim() : informal.toISOString())
  if (at !== null) return at
  throw usageError(
    `--${option} must be a time such as 2h, 30d, ${exampleTime}, in the years 2000 to 9999, not "${text.slice(0, 80)}"`,
  )
}

/** The same for an option that may be left out. */
export function optionalTime(
  option: string,
  text: string | undefined,
  direction?: Direction,
): Date | undefined {
  return text === undefined ? undefined : timeOption(option, text, direction)
}

/** Reads `--since` and `--until`. @throws HookledgerError HKL_CLI_USAGE if the range is empty */
export function timeRange(args: {
  readonly since?: string | undefined
  readonly until?: string | undefined
}): { since: Date | undefined; until: Date | undefined } {
  const [since, until] = [optionalTime('since', args.since), optionalTime('until', args.until)]
  if (since && until && since >= until) throw usageError('--since must be before --until')
  return { since, until }
}
