/** Plain words for stored values, shared by the console and the command line. */

const labels = new Map([
  ['delayed', 'retrying'],
  ['absorbed', 'no change'],
  ['contradicted', 'rejected'],
  ['contradiction', 'records differ'],
  ['lag', 'late work'],
  ['deferred', 'waiting'],
  ['looked', 'fetched'],
  ['acted', 'action'],
  ['found', 'problem'],
  ['redecided', 're-evaluated'],
  ['adopted', 'imported'],
])

/** `waiting_approval` → `waiting approval`. */
export function wordsOf(name: string): string {
  return labels.get(name) ?? name.replaceAll('_', ' ')
}

/** The stored reason of a hold keeps the words of earlier releases, because a change to it would end a dismissal. */
export function inPresentWords(stored: string): string {
  return stored.replace(/\bits finding\b/g, 'its problem')
}

/** The audit log stores two commands under their earlier names. */
export function commandOf(act: string): string {
  return act.replace(/^findings /, 'problems ').replace(/^takings /, 'payments ')
}

/** A dismissal answers these kinds of problem, so they close instead of reopening at its end. */
export const finalDismissalKinds: readonly string[] = [
  'handler_removed',
  'sale_unhandled',
  'account_changed',
]

export function isDismissalFinal(kind: string): boolean {
  return finalDismissalKinds.includes(kind)
}

/** What the two choices that fulfill an order mean to an owner. */
export function deliveryLabel(choice: string): string | undefined {
  if (choice === 'accept') return 'Deliver now'
  return choice === 'delivered' ? 'Already delivered' : undefined
}
