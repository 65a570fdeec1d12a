/** The end of `doctor` for a live schema. */
import type { LiveCheck } from '../../monitoring/health/setup/going-live.ts'
import type { Style } from './output.ts'

export function liveChecksText(checks: readonly LiveCheck[], style: Style): string[] {
  const labels: Record<LiveCheck['status'], string> = {
    ok: style.good('ok'),
    problem: style.bad('look at'),
    waiting: style.warning('not yet'),
    optional: style.faint('optional'),
    unchecked: style.warning('not checked'),
  }
  const lines = checks.map(({ status, text }) => `  ${labels[status]} ${text}`)
  return lines.length === 0 ? [] : ['', 'Going live:', ...lines]
}

export function confirmationsText(items: readonly string[]): string[] {
  const title = 'Only you can confirm these (see docs/operations/going-live.md):'
  return items.length === 0 ? [] : ['', title, ...items.map((item) => `  [ ] ${item}`)]
}
