/** One thing that is wrong, and the pieces of its sentence. */

export interface Cause {
  /** A stable name, such as `hook_fails`. */
  readonly code: string
  /** The source, hook, destination or kind of finding. Empty if there is none. */
  readonly name: string
  readonly count: number
  readonly since: string | null
  /** What is wrong. It can quote a stored error, and name a customer. */
  readonly text: string
  /** What to do first. */
  readonly action: string
  /** With `id`, what to open. */
  readonly kind: 'order' | 'event' | 'operation' | 'finding' | null
  readonly id: string | null
}

/** A cause with what only Hookledger's own code needs. */
export interface FoundCause extends Cause {
  /** The sentence and the action for a notification, without error texts or ids. Null if none is sent. */
  readonly brief: string | null
  /** The older notifications that it explains, as `type name`. */
  readonly explains: readonly string[]
  /** Its `code` in the overview's `todo`, which had other names first. */
  readonly todoCode: string
  /** When the last of the things that it counts came about, or 0. A new one is announced even if the count has not grown. */
  readonly newestAt: number
}

type Draft = Partial<Omit<FoundCause, 'since'>> &
  Pick<Cause, 'code' | 'text' | 'action'> & { readonly since?: number | null }

export function cause({ since, ...draft }: Draft): FoundCause {
  const defaults = { name: '', count: 1, kind: null, id: null, explains: [], todoCode: draft.code }
  const brief = `${draft.text} ${draft.action}`
  return {
    ...defaults,
    brief,
    newestAt: 0,
    ...draft,
    since: since == null ? null : new Date(since).toISOString(),
  }
}

/** A cause that quotes an error. Its notification gets only the error's class and HTTP status, and `safeAction`. */
export function quoting(
  head: string,
  error: string,
  { safeAction, ...draft }: Omit<Draft, 'text'> & { readonly safeAction?: string },
): FoundCause {
  const name = /^[A-Z][A-Za-z]*Error(?=:)|SQLSTATE [0-9A-Z]{5}\b|(?<=\()HKL_[A-Z_]+(?=\)$)/.exec(
    error,
  )?.[0]
  const safe = [name, statusIn(error)].filter(Boolean).join(', ')
  const brief = `${head}${safe && ` (${safe})`}. ${safeAction ?? draft.action}`
  return cause({ brief, ...draft, text: `${head}: ${error.replace(/\.$/, '')}.` })
}

export function statusIn(error: string): string | undefined {
  return /\b(?:HTTP|status|returned|answered) ([1-5]\d\d)\b/.exec(error)?.[1]
}

export const minuteMs = 60_000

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
