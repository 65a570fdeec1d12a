/** The verdict in one line, with which `status` and the overview begin. */
import type { TakingsStanding } from '../payments/headline.ts'
import { plural, type Cause } from './causes/cause.ts'
import { total } from './signals/signal.ts'

export interface Summary {
  readonly text: string
  /** What is shown: `text` with the number of cases, or with the time up to which it holds. */
  readonly headline: string
  /** `calm` means that nothing is wrong, but that not every payment was counted. */
  readonly tone: 'good' | 'calm' | 'warn' | 'bad'
}

interface Known {
  readonly causes: readonly Cause[]
  readonly takings: TakingsStanding | null
  readonly isUnchecked: boolean
}

/** @param isWaiting - Some work is late, although not late enough to be a cause. */
export function summaryOf(known: Known, isWaiting: boolean): Summary {
  const verdict = verdictOf(known, isWaiting)
  return { headline: verdict.text, ...verdict }
}

function verdictOf(
  { causes, takings, isUnchecked }: Known,
  isWaiting: boolean,
): Omit<Summary, 'headline'> & Partial<Summary> {
  if (causes.length > 0)
    return {
      text: needAttention(causes.length),
      headline: needAttention(total(causes, casesOf), causes.length),
      tone: causes.some(({ severity }) => severity === 'bad') ? 'bad' : 'warn',
    }
  if (isWaiting) return { text: 'Some paid customers may still be waiting.', tone: 'warn' }
  if (isUnchecked)
    return { text: 'No problems found, but not everything was checked.', tone: 'warn' }
  if (takings === null) return { text: 'No problems found.', tone: 'good' }
  if (takings.all_served)
    return {
      text: 'Every paid customer is served.',
      headline: servedBefore(takings.read_through),
      tone: 'good',
    }
  return takings.doubtful
    ? { text: 'Not every payment is known to be served.', tone: 'warn' }
    : { text: 'No problems found.', tone: 'calm' }
}

/** Each finding, failing sale, skipped buyer and dispute can need its own answer. Any other cause has one fix, however much waits for it. */
export function casesOf({
  kind,
  code,
  count,
  cases = 1,
}: Pick<Cause, 'code' | 'count' | 'cases'> & { readonly kind: string | null }): number {
  const isCounted = kind === 'finding' || code === 'buyers_skipped' || code === 'dispute_open'
  return isCounted ? count : Math.max(1, cases)
}

function needAttention(cases: number, kinds: number = cases): string {
  const ofKinds = kinds === cases ? '' : ` of ${kinds === 1 ? 'one kind' : `${kinds} kinds`}`
  return `${plural(cases, 'problem')}${ofKinds} ${cases === 1 ? 'needs' : 'need'} your attention.`
}

/** A provider's list is read hourly, so a later payment can be unserved without anything showing it. */
function servedBefore(time: string | null): string {
  if (time === null) return 'No problems found.'
  const day = time.startsWith(new Date().toISOString().slice(0, 10)) ? '' : `${time.slice(0, 10)} `
  return `Everyone who paid before ${day}${time.slice(11, 16)} UTC is served.`
}
