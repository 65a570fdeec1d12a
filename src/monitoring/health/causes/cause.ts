/** One thing that is wrong: a short title, its reason and one next step. */
import { statusIn } from '../../../base/core/codes-in-text.ts'
import { minuteMs } from '../../../base/core/durations.ts'
import { formatMoney } from '../../../base/core/money.ts'
import { isoOf, type Amount } from '../signals/signal.ts'
import { classIn } from '../stored-errors.ts'

export interface Cause {
  /** A stable name, such as `hook_fails`. */
  readonly code: string
  /** The source, hook, destination or kind of finding. Empty if there is none. */
  readonly name: string
  /** It has no id but that of a price, no error text and no period. */
  readonly title: string
  /** It can quote a stored error, and name a customer. */
  readonly reason: string
  /** What to do first. */
  readonly action: string
  /** `bad` if a buyer may be unserved, or money may be wrong. */
  readonly severity: 'bad' | 'warn'
  readonly count: number
  /** How many separate cases those are, if that can be fewer. Two failing events of one sale are one. */
  readonly cases?: number | undefined
  /** What is at stake. Empty if that is not known. */
  readonly money: readonly Amount[]
  readonly since: string | null
  /** What is wrong, for a reader that shows only one text. */
  readonly text: string
  /** With `id` and `order_id`, the first thing that it counts. */
  readonly kind: 'order' | 'event' | 'operation' | 'finding' | null
  readonly id: string | null
  readonly order_id: string | null
  /** The path of the console's page that lists them all. */
  readonly link: string | null
}

/** A cause with what only Hookledger's own code needs. */
export interface FoundCause extends Cause {
  /** The text of its notification, without error texts or ids. Null if none is sent. */
  readonly brief: string | null
  /** The older notifications that it explains, as `type name`. */
  readonly explains: readonly string[]
  /** When the last of the things that it counts came about, or 0. A new one is announced even if the count has not grown. */
  readonly newestAt: number
}

/** The kind of reason, which names no buyer, and the step that ends it. */
export type Advice = Pick<Cause, 'reason' | 'action'>

type Draft = Partial<Omit<FoundCause, 'since'>> &
  Pick<Cause, 'code' | 'title'> &
  Advice & { readonly since?: number | null }

export function cause({ since = null, ...draft }: Draft): FoundCause {
  const { title, reason, action, money = [] } = draft
  return {
    ...{
      name: '',
      count: 1,
      severity: 'bad',
      money,
      kind: null,
      id: null,
      order_id: null,
      link: null,
    },
    ...{ explains: [], newestAt: 0 },
    text: `${title}. ${reason}`,
    brief: `${titleWith(title, [moneyText(money)])}. ${reason} ${action}`,
    ...draft,
    since: isoOf(since),
  }
}

/** A cause that quotes an error. Its notification gets only the error's class and HTTP status. */
export function quoting(error: string, draft: Draft): FoundCause {
  const { title, reason, action } = draft
  const quote = `${error.replace(/\.$/, '')}.`
  return cause({
    brief: `${titleWith(title, [classIn(error), statusIn(error)])}. ${reason} ${action}`,
    ...draft,
    reason: `${reason} The error: ${quote}`,
    text: `${title}: ${quote}`,
  })
}

/** Adds the details that exist, in parentheses. */
export function titleWith(
  title: string,
  details: readonly (string | number | false | undefined)[],
): string {
  const known = details.filter(Boolean)
  return known.length === 0 ? title : `${title} (${known.join(', ')})`
}

export function moneyText(money: readonly Amount[]): string {
  return money
    .map(({ amount, currency }) => formatMoney({ amount: BigInt(amount), currency }))
    .join(' and ')
}

/** A fetch or a run that fails for less than this is only having a bad moment. */
export const failingMs: number = 5 * minuteMs

export function plural(count: number, noun: string): string {
  return `${count.toLocaleString('en-US')} ${noun}${count === 1 ? '' : 's'}`
}

/** `1 message is`, `2 messages are`. */
export function are(count: number, noun: string): string {
  return `${plural(count, noun)} ${count === 1 ? 'is' : 'are'}`
}

export function moment(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}
