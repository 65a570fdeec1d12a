/**
 * Finds what an operation made at Stripe by the id that it carries in its metadata. Present is proven by
 * one object; absent only by the complete list of everything that it could be.
 */
import type StripeClient from 'stripe'
import type { LookupOutcome, OutgoingRequest } from '../../../engine/outbox/destination.ts'
import { pickReceipt } from '../../../engine/outbox/destinations/receipt.ts'
import type { Json } from '../records/json-fields.ts'
import type { Page } from '../subscription/pages.ts'
import type { StoredStripeCall } from './stripe-call.ts'
import { stripeMethod } from './stripe-method.ts'
import { operationMetadata, stripeFinding } from './stripe-objects.ts'

/** What is kept of an object in the ledger. */
export const receiptFields: readonly string[] = ['id', 'object', 'status', 'amount', 'currency']

/** Most objects that a lookup reads, in pages of 100. */
const mostPages = 50
/** How much earlier than our own record Stripe's clock may have put the object. */
const clockSlackSeconds = 3600

type ListPage = Page<{ readonly id: string; readonly metadata?: Json | null }>

/** Looks for the operation's object; rejects as the SDK does. */
export async function lookUpStripe(
  client: StripeClient,
  stored: StoredStripeCall,
  request: OutgoingRequest,
  signal: AbortSignal,
): Promise<LookupOutcome> {
  const finding = stripeFinding(stored.call)
  if (finding === undefined) {
    return { kind: 'no_answer', error: `what ${stored.call} did cannot be looked up` }
  }
  const list = stripeMethod(client, finding.list)
  const filter: Record<string, unknown> = { ...finding.always }
  for (const name of finding.filters) {
    if (typeof stored.params[name] === 'string') filter[name] = stored.params[name]
  }
  if (finding.byTime && request.recordedAt !== undefined) {
    filter['created'] = { gte: Math.floor(request.recordedAt.getTime() / 1000) - clockSlackSeconds }
  }
  const options = requestOptions(stored)
  let after: string | undefined
  for (let page = 0; page < mostPages; page++) {
    if (signal.aborted) return { kind: 'no_answer', error: 'timed out', errorCode: 'no_response' }
    const params = { ...filter, limit: 100, ...(after !== undefined && { starting_after: after }) }
    const found = (await list(...stored.ids, params, options)) as ListPage
    const made = found.data.find(
      (each) => each.metadata?.[operationMetadata] === request.operationId,
    )
    if (made !== undefined) return { kind: 'present', receipt: pickReceipt(made, receiptFields) }
    after = found.data.at(-1)?.id
    if (!found.has_more && finding.isComplete) return { kind: 'absent' }
    if (!found.has_more)
      return { kind: 'no_answer', error: `${finding.list} does not list deleted objects` }
    if (after === undefined) break
  }
  return {
    kind: 'no_answer',
    error: `there are more than ${mostPages * 100} objects to search`,
  }
}

/** The account and API version that the call was recorded with. */
export function requestOptions({
  account,
  apiVersion,
}: StoredStripeCall): StripeClient.RequestOptions {
  return {
    ...(account !== null && { stripeAccount: account }),
    ...(apiVersion !== null && { apiVersion }),
  }
}
