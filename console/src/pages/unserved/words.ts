/** An unserved sale in words that need no knowledge of the app's code. */
import { shortId } from '../../figures.ts'
import { buyerText } from '../../words.ts'
import type { UnservedSale } from '../types.ts'

export const causeNames: Readonly<Record<UnservedSale['cause'], string>> = {
  failing: 'Still retried',
  stopped: 'Needs a replay',
  held: 'Held',
  no_user: 'No user',
  unknown_price: 'Unknown price',
}

/** The sale's id stands in for a buyer who is unknown, or hidden from the reader. */
export function buyerOf({ address, buyer, sale, id }: UnservedSale): string {
  return address ?? (buyer === null ? `Sale ${shortId(sale ?? id)}` : buyerText(buyer))
}

/** It names only buttons that the sale has. */
export function adviceOf({ cause, actions }: UnservedSale): string {
  const fixes: Record<typeof cause, string | false> = {
    failing: 'Ask a developer to correct the error. The sale is then delivered by itself.',
    stopped: `Ask a developer to correct the error${actions.includes('replay') ? ', and then choose Replay' : ''}.`,
    held: actions.includes('repair') && 'Choose Resolve the hold to see your options.',
    no_user: actions.includes('link') && 'Find out who bought it, and choose Link to a user.',
    unknown_price: 'Ask a developer to add the price to the catalogue.',
  }
  const byHand =
    actions.includes('delivered') &&
    'If you serve the buyer yourself, choose Already delivered first.'
  return [fixes[cause], byHand].filter(Boolean).join(' ')
}
