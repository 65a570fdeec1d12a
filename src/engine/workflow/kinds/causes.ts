/**
 * What selects a kind's advice. A check stores it in the evidence as `cause_code`, with `cause_detail` for a value that
 * the advice quotes. No comparison of evidence sees them, or the `fix` in which earlier releases stored the advice itself.
 */
import { callCodeIn } from '../../../base/core/codes-in-text.ts'

type Evidence = Readonly<Record<string, unknown>>

/** SQL for the part of a finding's evidence whose change ends a dismissal. `keep_dismissal` in sql/ledger.sql also spares errors' sentences. */
export const comparedSql = (evidence: string): string =>
  `(${evidence} - '{fix,cause_code,cause_detail}'::text[])`

/** The sentences that releases up to 0.12.0 stored. A group captures the detail. Never change them. */
const olderCauses: readonly (readonly [code: string, fix: RegExp])[] = [
  ['live', /^live events are ignored .+ --from ([\d-]+)/],
  ['paused', /^resume collection at the provider, add '(\w+)'/],
  ['draft_invoice', /^finalize and collect/],
  ['same_product', /^cancel and refund one of the subscriptions/],
  ['replaced', /^the purchase replaces/],
  ['running', /^cancel the subscription at the provider/],
  ['settled', /^this sale was settled as refunded/],
  ['hook_skipped', /^the paid hook has not run/],
  ['uncharged', /^the total was below the provider's smallest charge/],
  ['catalogue', /^add the price to billing\.products/],
  ['unapplied', /^end the order with/],
  ['voidChange', /^(.*); then void the invoice/s],
  ['dropChange', /^(.*); then withdraw the scheduled change/s],
  ['dropPause', /^(.*); then withdraw the scheduled pause/s],
  ['stopRetries', /^(.*); then stop the retries/s],
  ['collect', /^(.*); then collect the draft invoice/s],
  ['collectArrears', /^(.*); then collect the last invoice/s],
  ['resume', /^(.*); then withdraw the cancellation/s],
]

/** The evidence of a built-in kind as this release stores it: an older `fix` becomes the cause that it stood for. */
export function presentEvidence(kind: string, stored: unknown): Evidence {
  const { fix, ...evidence } = Object(stored) as Evidence
  if (typeof fix !== 'string') return evidence
  const [code, pattern] = olderCauses.find(([, each]) => each.test(fix)) ?? []
  const detail = pattern?.exec(fix)?.[1]
  // Only the `fix` of this kind has the error.
  if (kind === 'key_refused')
    return { ...evidence, cause_code: callCodeIn(fix), cause_detail: detail ?? fix }
  return {
    ...evidence,
    ...(code !== undefined && { cause_code: code }),
    ...(detail !== undefined && { cause_detail: detail }),
  }
}

/** What a person does in place of a step of an action that the provider has refused. */
const manualSteps: Readonly<Record<string, string>> = {
  voidChange: 'void the invoice of the unpaid change',
  dropChange: 'withdraw the scheduled change',
  dropPause: 'withdraw the scheduled pause',
  stopRetries: 'stop the retries of the open invoices',
  collect: 'collect the draft invoice',
  collectArrears: "collect the last invoice's usage and prorations",
  resume: 'withdraw the cancellation',
}

/** Undefined if `step` is no step of an action. */
export function manualAdvice(step: unknown, error: unknown): string | undefined {
  if (!Object.hasOwn(manualSteps, String(step))) return undefined
  const steps = `${manualSteps[String(step)]} at the provider, and dismiss this`
  return sentenceOf(typeof error === 'string' ? `${error}; then ${steps}` : steps)
}

/** An option such as apiKey keeps its spelling. */
export function sentenceOf(text: string): string {
  return `${text.replace(/^[a-z](?![a-z]*[A-Z])/, (first) => first.toUpperCase())}.`
}
