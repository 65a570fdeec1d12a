/** Plain words for stored values, shared by the console and the command line. */

const labels = new Map([
  ['delayed', 'retrying'],
  ['absorbed', 'no change'],
  ['contradicted', 'rejected'],
  ['contradiction', 'mismatch'],
  ['lag', 'delay'],
  ['deferred', 'waiting'],
  ['looked', 'fetched'],
  ['acted', 'action'],
  ['found', 'finding'],
  ['redecided', 're-evaluated'],
  ['adopted', 'imported'],
])

/** `waiting_approval` → `waiting approval`. */
export function wordsOf(name: string): string {
  return labels.get(name) ?? name.replaceAll('_', ' ')
}

/** What `accept` and `keep` mean to an owner. Where nothing can be delivered, `keep` only closes the finding. */
export function deliveryLabel(
  choice: string,
  offers: readonly { readonly choice: string }[],
): string | undefined {
  if (choice === 'accept') return 'Deliver now'
  const canDeliver = offers.some((each) => each.choice === 'accept')
  return choice === 'keep' && canDeliver ? 'Already delivered' : undefined
}
