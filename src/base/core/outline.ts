/** What the console and the commands show by default. The rest is behind Details or `--verbose`. */
import { phrases } from './stored-phrases.ts'

interface Step {
  readonly what: string
  readonly text: string
  readonly plain_text?: string | undefined
  readonly brief_text?: string | undefined
  readonly details: readonly string[]
  readonly event_id: string | null
}

/** An event keeps its arrival only until it has a decision. */
export function mainSteps<Entry extends Step>(timeline: readonly Entry[]): Entry[] {
  const decisions = timeline.filter(({ what }) => what === 'decided')
  // A sale's payment can follow in an event of its own, which would read as a second delivery of the same items.
  const isRepeat = (entry: Entry): boolean =>
    entry.text.includes('fulfilled, stays ') &&
    decisions[decisions.indexOf(entry) - 1]?.details[0] === entry.details[0]
  return timeline.filter((entry) => {
    if (entry.what === 'arrived') return !decisions.some((each) => each.event_id === entry.event_id)
    if (entry.what === 'decided') return !isRepeat(entry)
    return entry.what !== 'looked' && entry.what !== 'redelivered'
  })
}

/** A step with its reason, but without its effects and ids. */
export function briefStep<Entry extends Step>(entry: Entry): Entry {
  const details = entry.details.filter((line) => line.startsWith('because '))
  const text = entry.brief_text ?? entry.plain_text ?? entry.text
  return { ...entry, text, plain_text: text, details }
}

/** The lines of a repair's plan. Effects without an amount are details, unless nothing else says what it does. */
export function mainChanges(summary: readonly string[]): string[] {
  const changes = summary.filter((line) => !line.startsWith(phrases.providerRecord))
  const isDetail = /^(?:order \S+ stays \S+$|records effect (?!.*, [\d.]+ [A-Z]{3}$))/
  const main = changes.filter((line) => !isDetail.test(line))
  return (main.length > 0 ? main : changes).map((line) =>
    line
      .replace(/^records effect /, 'records ')
      .replace(/^(sends .*), because of effect \S+$/, '$1')
      .replace(/^(opens order .*) of workflow \S+,/, '$1,'),
  )
}

/** A problem's evidence without the engine's records, and without its cause, which its advice already gives. */
export function mainEvidence(evidence: unknown): Record<string, unknown> {
  const isDetail =
    /^cause_(?:code|detail)$|(?:^|_)(?:effect|decision|workflow|hash|sha256)s?(?:_|$)/
  return Object.fromEntries(
    Object.entries(Object(evidence) as object).filter(([key]) => !isDetail.test(key)),
  )
}
