/** Who bought. Stripe does not copy a Checkout Session's metadata or reference to its subscription. */
import type Stripe from 'stripe'
import type { BuyerSearch } from '../../../billing/rules/adapter.ts'
import type { Buyer } from '../../../billing/rules/facts.ts'
import { listedSession, sessionOfSubscription, type Found } from '../origins.ts'
import { idIn, recordIn, textIn, type Json } from '../records/json-fields.ts'
import { unlessMissing } from '../subscription/pages.ts'
import { metadataIn } from './fields.ts'

/** The buyer of a Checkout Session. */
export function sessionBuyer(session: Json): Buyer {
  return {
    metadata: metadataIn(session),
    reference: textIn(session, 'client_reference_id') ?? undefined,
    email:
      textIn(recordIn(session, 'customer_details') ?? {}, 'email') ??
      textIn(session, 'customer_email') ??
      undefined,
  }
}

/** An invoice of the subscription that is at hand, with the intent that paid it. */
interface Billed {
  readonly invoice?: Json | undefined
  readonly paidBy?: string | undefined
}

/**
 * The buyer of the Checkout Session that created a subscription. Empty if there is none. It waits for a session
 * of which there is a sign, and with `isNeeded` for a moment also without one.
 */
export async function fetchSessionBuyer(
  api: Stripe,
  subscription: Found,
  isNeeded = false,
  { invoice = {}, paidBy }: Billed = {},
): Promise<Buyer> {
  const search = { api, ...(!isNeeded && { blindMs: 0 }) }
  // A session completes with the first payment, which 3-D Secure can delay. Until then, no subject is fixed.
  const isFirst = invoice['billing_reason'] === 'subscription_create'
  const paidAt = isFirst ? recordIn(invoice, 'status_transitions')?.['paid_at'] : undefined
  const begun = { ...subscription, created: paidAt ?? subscription['created'] }
  const session = await unlessMissing(
    subscription['status'] === 'incomplete' && paidAt == null
      ? listedSession(search, { subscription: subscription.id })
      : sessionOfSubscription(search, begun, isFirst ? paidBy : undefined),
  )
  return sessionBuyer(session ?? {})
}

/** The buyer of a subscription. Its own metadata overrides its session's. */
export async function fetchSubscriber(
  api: Stripe,
  subscription: Found,
  { needsBuyer, needsEmail, needsCheckout, known }: BuyerSearch,
  billed: Billed & { readonly email?: string | undefined } = {},
): Promise<Buyer> {
  const metadata = metadataIn(subscription)
  if (!needsBuyer || metadata['hookledger'] !== undefined) return { metadata }
  const isNeeded = needsCheckout?.({ metadata, email: billed.email })
  const session = known ?? (await fetchSessionBuyer(api, subscription, isNeeded, billed))
  const buyer = {
    ...session,
    metadata: { ...session.metadata, ...metadata },
    email: session.email ?? billed.email,
  }
  const id = idIn(subscription, 'customer')
  if (id === null || !needsEmail(buyer)) return buyer
  const customer = await unlessMissing(api.customers.retrieve(id))
  return { ...buyer, email: textIn({ ...customer }, 'email') ?? undefined }
}
