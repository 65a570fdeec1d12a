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

/**
 * The buyer of the Checkout Session that created a subscription. Empty if there is none. It waits for a session
 * of which there is a sign, and with `isNeeded` for a moment also without one.
 */
export async function fetchSessionBuyer(
  api: Stripe,
  subscription: Found,
  isNeeded = false,
  paidBy?: string,
): Promise<Buyer> {
  const search = { api, ...(!isNeeded && { blindMs: 0 }) }
  // Until its first payment, a subscription has no subject, and it is fetched again then.
  const session = await unlessMissing(
    subscription['status'] === 'incomplete'
      ? listedSession(search, { subscription: subscription.id })
      : sessionOfSubscription(search, subscription, paidBy),
  )
  return sessionBuyer(session ?? {})
}

/** The buyer of a subscription. Its own metadata overrides its session's. `invoice` is the one that was paid. */
export async function fetchSubscriber(
  api: Stripe,
  subscription: Found,
  { needsBuyer, needsEmail, needsCheckout, known }: BuyerSearch,
  invoice: { readonly email?: string | undefined; readonly paidBy?: string | undefined } = {},
): Promise<Buyer> {
  const metadata = metadataIn(subscription)
  if (!needsBuyer || metadata['hookledger'] !== undefined) return { metadata }
  const isNeeded = needsCheckout?.({ metadata, email: invoice.email })
  const session = known ?? (await fetchSessionBuyer(api, subscription, isNeeded, invoice.paidBy))
  const buyer = {
    ...session,
    metadata: { ...session.metadata, ...metadata },
    email: session.email ?? invoice.email,
  }
  const id = idIn(subscription, 'customer')
  if (id === null || !needsEmail(buyer)) return buyer
  const customer = await unlessMissing(api.customers.retrieve(id))
  return { ...buyer, email: textIn({ ...customer }, 'email') ?? undefined }
}
