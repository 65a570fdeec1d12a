/** Lists that belong to one object: session line items, the lines of invoices and credit notes, and subscription items. */
import { missing } from './api-error.ts'
import type { Parameters } from './form-parameters.ts'
import { pageOf } from './list-pages.ts'
import { allowOnly, requiredText } from './parameter-readers.ts'
import { sessionLines } from './session-lines.ts'
import type { Transaction } from './transaction.ts'

/** One page of such a list, or undefined for any other path. */
export function readLines(
  store: Pick<Transaction, 'find'>,
  path: string,
  parameters: Parameters,
): object | undefined {
  const respond = (kind: string, id: string, lines?: { id: string }[], param = 'id'): object => {
    allowOnly(parameters, ['limit', 'starting_after', 'ending_before', param])
    if (!lines) throw missing(kind, id, param)
    return pageOf(path, 'line item', [...lines].reverse(), parameters)
  }
  const session = /^\/v1\/checkout\/sessions\/([^/]+)\/line_items$/.exec(path)?.[1]
  if (session) return respond('checkout.session', session, sessionLines(store, session))
  const invoice = /^\/v1\/invoices\/([^/]+)\/lines$/.exec(path)?.[1]
  if (invoice) {
    const lines =
      store.find('invoice_lines', `lines_${invoice}`) ?? store.find('invoice', invoice)?.lines
    return respond('invoice', invoice, lines?.data)
  }
  const note = /^\/v1\/credit_notes\/([^/]+)\/lines$/.exec(path)?.[1]
  if (note) {
    const lines =
      store.find('credit_note_lines', `lines_${note}`) ?? store.find('credit_note', note)?.lines
    return respond('credit_note', note, lines?.data)
  }
  if (path !== '/v1/subscription_items') return undefined
  const id = requiredText(parameters, 'subscription')
  return respond('subscription', id, store.find('subscription', id)?.items.data, 'subscription')
}
