/**
 * What the endpoints of subscriptions read from their parameters before any work begins.
 */
import { invalidRequest } from './api-error.ts'
import { createSubscription } from './billing-verbs.ts'
import type { Parameters } from './form-parameters.ts'
import { voidInvoice } from './invoice-verbs.ts'
import {
  allowOnly,
  defined,
  flag,
  integer,
  metadata,
  nested,
  nestedList,
  newMetadata,
  oneOf,
  requiredAmount,
  requiredText,
  text,
} from './parameter-readers.ts'
import { holdUpdate } from './pending-updates.ts'
import { cancelAtPeriodEnd, changeSubscription, type ChangeInput } from './subscription-changes.ts'
import type { Work } from './write-parameters.ts'

/** `POST /v1/subscriptions`. */
export function prepareSubscription(parameters: Parameters): Work {
  const [first, ...more] = nestedList(parameters, 'items').map((item) => {
    allowOnly(item, ['price', 'quantity'])
    return {
      price: requiredText(item, 'price'),
      ...defined({ quantity: integer(item, 'quantity') }),
    }
  })
  if (!first)
    throw invalidRequest('Missing required param: items.', {
      code: 'parameter_missing',
      param: 'items',
    })
  const input = {
    customer: requiredText(parameters, 'customer'),
    ...first,
    more,
    metadata: newMetadata(parameters),
    ...defined({ trialDays: integer(parameters, 'trial_period_days') }),
    ...(oneOf(parameters, 'collection_method', ['charge_automatically', 'send_invoice']) ===
      'send_invoice' && { daysUntilDue: requiredAmount(parameters, 'days_until_due') }),
  }
  return (tx) => createSubscription(tx, input)
}

/** `POST /v1/subscriptions/:id`: items with their proration, metadata, and how it will end. */
export function prepareSubscriptionChange(parameters: Parameters, id: string): Work {
  const ends = flag(parameters, 'cancel_at_period_end')
  const items = nestedList(parameters, 'items').map((item) => {
    allowOnly(item, ['deleted', 'id', 'price', 'quantity'])
    return defined({
      id: text(item, 'id'),
      price: text(item, 'price'),
      quantity: integer(item, 'quantity'),
      deleted: flag(item, 'deleted'),
    })
  })
  const behavior = oneOf(parameters, 'proration_behavior', [
    'always_invoice',
    'create_prorations',
    'none',
  ])
  const update = metadata(parameters)
  const payment = oneOf(parameters, 'payment_behavior', [
    'allow_incomplete',
    'pending_if_incomplete',
  ])
  const isChanged = items.length > 0 || update !== undefined
  const input: ChangeInput = {
    items,
    proration: behavior === 'always_invoice' ? 'invoice' : behavior === 'none' ? 'none' : 'next',
    ...defined({ metadata: update }),
  }
  return (tx) => {
    const { pending_update: replaced, latest_invoice: earlier } = tx.get('subscription', id)
    if (replaced && items.length > 0) voidInvoice(tx, earlier as string)
    const before = tx.get('subscription', id)
    const billed = isChanged ? changeSubscription(tx, id, input).latest_invoice : earlier
    const isUnpaid = billed !== earlier && tx.get('invoice', billed as string).status !== 'paid'
    if (isUnpaid && payment === 'pending_if_incomplete') holdUpdate(tx, before)
    if (ends !== undefined) cancelAtPeriodEnd(tx, id, ends)
    return tx.get('subscription', id)
  }
}

/** `POST /v1/invoices/create_preview`, for a change that is invoiced at once. Nothing is stored. */
export function preparePreview(parameters: Parameters): Work {
  const id = requiredText(parameters, 'subscription')
  const details = nested(parameters, 'subscription_details')
  allowOnly(details, ['items', 'proration_behavior'])
  const change = prepareSubscriptionChange(details, id)
  return (tx) => {
    const earlier = tx.get('subscription', id, 'subscription').latest_invoice
    change(tx)
    const invoice = tx.get('invoice', tx.get('subscription', id).latest_invoice as string)
    if (invoice.id === earlier)
      throw invalidRequest('The simulator previews only a change that is invoiced at once.')
    tx.retract(() => true)
    const unpaid = { status: 'draft', amount_paid: 0, amount_remaining: invoice.amount_due }
    return { ...invoice, ...unpaid, id: `upcoming_${invoice.id}`, hosted_invoice_url: null }
  }
}
