/** How each stage stands: its name for people, where its unfinished things are, and how bad it is. */
import { groupedText } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import { durationText } from '../../moments.ts'
import type { Tone } from '../../words.ts'
import type { Overview } from '../types.ts'
import type { Stage } from './stages.tsx'

type Given = Overview['stages'][number]

const told: Readonly<
  Record<Given['stage'], { readonly name: string; readonly to: string; readonly dead: string }>
> = {
  inbox: { name: 'Inbox', to: linkTo('events', {}, { state: 'pending' }), dead: 'dead' },
  waiting: {
    name: 'Postponed events',
    to: linkTo('events', {}, { state: 'deferred' }),
    dead: 'dead',
  },
  gathering: { name: 'Asking the provider', to: linkTo('events'), dead: 'failing' },
  outbox: { name: 'Outbox', to: linkTo('outbox', {}, { state: 'unfinished' }), dead: 'dead' },
  findings: { name: 'Recorded problems', to: linkTo('findings'), dead: 'dead' },
  reconciliation: { name: 'Reconciliation', to: linkTo('reconciliation'), dead: 'failed' },
}

/** Older than this is late, in milliseconds; waiting and findings have deadlines of their own. */
const late: Readonly<Partial<Record<Given['stage'], number>>> = {
  inbox: 60_000,
  gathering: 300_000,
  outbox: 300_000,
}

/** The stages in the order in which an event goes through them. */
export function stagesOf({
  stages,
  todo,
  summary,
}: Pick<Overview, 'stages' | 'todo' | 'summary'>): Stage[] {
  const tone = summary.tone === 'warn' || summary.tone === 'bad' ? 'warn' : 'calm'
  const isUnchecked = todo.some(
    ({ code }) => code === 'never_reconciled' || code === 'reconcile_late',
  )
  return stages.map((given) => {
    const { name, to, dead } = told[given.stage]
    // Reconciliation opens most findings, so without it their absence means nothing.
    const dependsOnRuns = given.stage === 'findings' || given.stage === 'reconciliation'
    if (isUnchecked && dependsOnRuns && given.oldest_age_ms === null && given.dead === 0)
      return { name, to, age: 'not checked', about: 'no recent run', tone, notes: [] }
    return {
      name,
      to: given.stage === 'inbox' && given.dead > 0 ? linkTo('failures') : to,
      age: ageOf(given),
      about: aboutOf(given),
      tone: toneOf(given),
      notes: [
        ...note(given.dead, dead, 'bad'),
        ...note(given.uncertain, 'uncertain', 'bad'),
        ...note(given.overdue, given.stage === 'reconciliation' ? 'behind' : 'overdue', 'warn'),
      ],
    }
  })
}

function ageOf({ stage, unfinished, cases, dead, oldest_age_ms: age }: Given): string {
  if (stage === 'findings' && unfinished > 0) return `${groupedText(cases ?? unfinished)} open`
  if (age !== null) return durationText(age)
  if (unfinished > 0) return 'on time'
  return dead > 0 ? 'idle' : 'clear'
}

/** The age of reconciliation is that of what was looked at last; of all others, of the oldest unfinished. */
function aboutOf({ stage, unfinished, oldest_age_ms: age }: Given): string {
  if (stage === 'findings' && age !== null) return `oldest: ${durationText(age)}`
  if (stage === 'reconciliation')
    return unfinished === 0 ? 'since the last check' : `${groupedText(unfinished)} to verify`
  return unfinished === 0 ? 'nothing queued' : `${groupedText(unfinished)} unfinished`
}

function toneOf({ stage, unfinished, overdue, oldest_age_ms: age }: Given): Tone {
  if (overdue > 0) return 'warn'
  const limit = late[stage]
  if (limit !== undefined && (age ?? 0) > limit) return 'warn'
  return unfinished === 0 ? 'good' : 'calm'
}

function note(count: number, word: string, tone: Tone): Stage['notes'] {
  return count === 0 ? [] : [{ text: `${groupedText(count)} ${word}`, tone }]
}
