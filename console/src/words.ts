/** Names of the wire as words, and what each state means to somebody who looks at it. */
import { wordsOf as plainWords } from '../../src/base/core/labels.ts'
import { findingLabels } from './api.generated.ts'
import { visibleText } from './visible-text.ts'

/** How loud a state is: nothing to do, under way, look at it, act. */
export type Tone = 'calm' | 'good' | 'busy' | 'warn' | 'bad'

const tones: Readonly<Record<string, Tone>> = {
  // events
  pending: 'busy',
  deferred: 'warn',
  retrying: 'warn',
  processed: 'good',
  ignored: 'calm',
  dead: 'bad',
  // deliveries
  new: 'good',
  duplicate: 'calm',
  // operations
  sending: 'busy',
  sent: 'good',
  uncertain: 'bad',
  canceled: 'calm',
  discarded: 'calm',
  // findings
  open: 'bad',
  repairing: 'busy',
  closed: 'good',
  dismissed: 'calm',
  lag: 'warn',
  contradiction: 'bad',
  // decisions
  fulfilled: 'good',
  moved: 'good',
  reversed: 'warn',
  absorbed: 'calm',
  skipped: 'calm',
  contradicted: 'bad',
  opened: 'calm',
  adopted: 'calm',
  // runs and bulk acts
  running: 'busy',
  planned: 'calm',
  waiting_approval: 'warn',
  complete: 'good',
  done: 'good',
  failed: 'bad',
  rejected: 'calm',
  // severities
  high: 'bad',
  medium: 'warn',
  low: 'calm',
  critical: 'bad',
  warning: 'warn',
}

/** The tone of a state; calm for one that is not known here (a workflow's own). */
export function toneOf(state: string): Tone {
  return tones[state] ?? 'calm'
}

/** The app's own orders grant no access, so their color follows from their state. */
export function orderTone({
  state,
  entitles,
  workflow,
}: {
  state: string
  entitles: boolean | null
  workflow: string | null
}): Tone {
  if (state === 'failing') return 'bad'
  if (['held', 'disputed', 'past_due'].includes(state)) return 'warn'
  return (workflow === 'app-orders' ? state === 'paid' : entitles) ? 'good' : 'calm'
}

export function wordsOf(name: string): string {
  if (name === 'finding' || name === 'findings') return name.replace('finding', 'problem')
  return findingLabels.get(name) ?? plainWords(name)
}

/** The first letter large: for headings made from a name. */
export function sentence(name: string): string {
  const text = wordsOf(name)
  return text.slice(0, 1).toUpperCase() + text.slice(1)
}

/** A problem's title without the name of the app's function, which only a developer knows. */
export function plainTitle(title: string): string {
  return visibleText(
    title
      .replace(/^.* fails(?= for \d+ \w+$|$)/s, 'The app fails')
      .replace(' to billing-hooks ', ' to the app '),
  )
}

/** Advice without the command line's names for two buttons. */
export function adviceText(advice: string): string {
  return visibleText(
    advice.replace(/(?<=Deliver now|Already delivered) \((?:accept|delivered)\)/g, ''),
  )
}

/** A subject that is an email address is shown as that address. */
export function buyerText(subject: string): string {
  return subject.startsWith('erased:') ? 'Erased buyer' : subject.replace(/^email:/, '')
}
