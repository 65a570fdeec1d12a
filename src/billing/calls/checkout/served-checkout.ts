/** Answers a success page from the ledger, if the webhook came first or the page was reloaded. */
import { isPseudonym } from '../../../base/core/recorded-text.ts'
import { readOrderFor } from '../../../library/calls/confirm/confirm-reads.ts'
import type { Confirmation } from '../../../library/calls/confirm/confirm.ts'
import { billingOrderId } from '../../rules/routing.ts'
import { billingOf, type BillingParts, type Seller } from '../sellers.ts'

/**
 * The recorded state of a one-time purchase that billing has served to this subject. Null means that the provider must
 * be asked. That includes a subscription's checkout, whose result is the subscription's present state.
 */
export async function readServedCheckout(
  parts: BillingParts,
  sellers: readonly Seller[],
  { id, subject }: Readonly<Record<'id' | 'subject', string>>,
): Promise<Confirmation | null> {
  if (isPseudonym(subject)) return null
  const db = parts.database()
  const s = db.schema
  const { app } = billingOf(parts.config).catalogue
  for (const { provider, account, adapter } of sellers) {
    if (adapter.checkoutRecord === undefined) continue
    const order = billingOrderId(provider, 'sale', id)
    // Billing writes an `item` in the commit that gives the product.
    const served = await db.query({
      text: `with effects as materialized (select effect_type, data from ${s}fulfillment_effects where order_id = $1)
        select from effects where effect_type = 'sale' and data ->> 'record' = $2
          and data ->> 'subscription' is null and coalesce(data ->> 'app', $3) = $3
          and exists (select from effects where effect_type = 'item')
          and (select provider_account from ${s}orders where order_id = $1) = $4`,
      values: [order, adapter.checkoutRecord, app, account],
      repeated: true,
    })
    const found = served.length > 0 ? await readOrderFor(db, { order, subject }) : null
    if (found?.subject === subject)
      return { outcome: 'decided', state: found.state, entitlements: found.entitlements }
  }
  return null
}
