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

/** What only a developer understands, and what support reads in its place. A command that has no button stays. */
const plainPhrases: readonly (readonly [technical: RegExp, plain: string])[] = [
  [/(?<=^|“)[^“]* fails(?= for [\d,]+ \w+(?:$|”| \()|$)/, 'The app fails'],
  [/ The error: .*/s, ''],
  [/(?<=so the order cannot be updated): .*/s, '.'],
  [/ to billing-hooks\b/, ' to the app'],
  [/\bthe row is closed\b/, 'the order is closed in the app'],
  [/\bmoved, (\S+) → (\S+)$/, 'changed from $1 to $2'],
  [/^runs your fulfill hook$/, 'has the app deliver the order'],
  [/^runs your changed hook$/, 'has the app update its order'],
  [/^the SQL of an effect failed.*/s, 'The app has failed, so nothing was applied.'],
  [/afterCommit hook/g, 'app’s code'],
  [/ \(outbox\.attempt\.failed\)/, ''],
  [/(?<=Deliver now|Already delivered) \((?:accept|delivered)\)/g, ''],
  [
    /(?:first run|record that first with) hookledger payments delivered SALE(?: --handler)?/,
    'record that first',
  ],
  [/For the work of a hook .*? --done\./, 'The same holds for any other work done by hand.'],
  [/ If its event is not about a payment, .*? --done\./, ''],
  [/run hookledger outbox retry .*? --reason fixed/, 'retry it'],
  [/run hookledger replay --failed --source \S+(?=\.)/, 'replay them'],
  [/ For this one alone: .*/, ''],
  [/then: hookledger outbox resolve .*/, 'and then resolve it'],
  [/(?:,? (?:as )?with|:) hookledger (?:replay|outbox) .*?(?=[.,] |\.?$)/g, ''],
]

/** A title, reason or advice for support. Show `Originals` beside it, or link to a page that does. */
export function plainText(text: string): string {
  return visibleText(
    plainPhrases.reduce((rest, [technical, plain]) => rest.replace(technical, plain), text),
  )
}

/** A subject that is an email address is shown as that address. */
export function buyerText(subject: string): string {
  return subject.startsWith('erased:') ? 'Erased buyer' : subject.replace(/^email:/, '')
}
