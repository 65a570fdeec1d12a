/** Whether a customer's saved card works. It decides every payment whose outcome the caller leaves open. */
import type { Transaction } from './transaction.ts'

/** Sets what happens to the customer's next payments. Open invoices stay open. */
export function setCard(tx: Transaction, customer: string, state: 'declines' | 'works'): void {
  tx.get('customer', customer, 'customer')
  tx.create({ id: `card_${customer}`, object: 'saved_card', declines: state === 'declines' })
}

/** A card works until `setCard` changes it. */
export function declines(store: Pick<Transaction, 'find'>, customer: string): boolean {
  return store.find('saved_card', `card_${customer}`)?.declines === true
}
