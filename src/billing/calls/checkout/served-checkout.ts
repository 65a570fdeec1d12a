/** Answers a success page from the ledger, if the webhook came first or the page was reloaded. */
import { isPseudonym } from '../../../base/core/recorded-text.ts'
import { readOrderFor } from '../../../library/calls/confirm/confirm-reads.ts'
import type { Confirmation } from '../../../library/calls/confirm/confirm.ts'
import type { Sale } from '../../rules/facts.ts'
import { billingOrderId } from '../../rules/routing.ts'
import { billingOf, type BillingParts, type Seller } from '../sellers.ts'

/** The state in which a sale with this reason leaves its subscription. */
const stateAfter: Partial<Record<Sale['reason'], string>> = { trial: 'trialing', period: 'active' }

/**
 * The recorded result of a checkout that billing has served to this subject, if its sale has the checkout's id. Null
 * means that the provider must be asked. A subscription's result is its present state, so it is read only while the
 * subscription gives the access that the sale has started.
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
    const [served] = await db.query<{ subscription: string | null; reason: Sale['reason'] }>({
      text: `with effects as materialized (select effect_type, data from ${s}fulfillment_effects where order_id = $1)
        select data ->> 'subscription' as subscription, data ->> 'reason' as reason
        from effects where effect_type = 'sale' and data ->> 'record' = $2 and coalesce(data ->> 'app', $3) = $3
          and exists (select from effects where effect_type = 'item')
          and (select provider_account from ${s}orders where order_id = $1) = $4`,
      values: [order, adapter.checkoutRecord, app, account],
      repeated: true,
    })
    const sale = served && (await readOrderFor(db, { order, subject }))
    if (served === undefined || sale?.subject !== subject) continue
    if (served.subscription === null)
      return { outcome: 'decided', state: sale.state, entitlements: sale.entitlements }
    const started = billingOrderId(provider, 'subscription', served.subscription)
    const plan = await readOrderFor(db, { order: started, subject })
    if (plan?.subject !== subject || plan.state !== stateAfter[served.reason]) return null
    if (plan.entitlements.length === 0) return null
    const entitlements = [...plan.entitlements, ...sale.entitlements]
    return { outcome: 'decided', state: plan.state, entitlements }
  }
  return null
}
