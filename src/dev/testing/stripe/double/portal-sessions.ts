/** Sessions of the customer portal. */
import type { Parameters } from './form-parameters.ts'
import { requiredText, text } from './parameter-readers.ts'
import type { Work } from './write-parameters.ts'

/** `POST /v1/billing_portal/sessions`. */
export function preparePortalSession(parameters: Parameters): Work {
  const customer = requiredText(parameters, 'customer')
  return (tx) => {
    tx.get('customer', customer, 'customer')
    const id = tx.id('portal_session')
    return tx.create({
      id,
      object: 'billing_portal.session',
      configuration: text(parameters, 'configuration') ?? 'bpc_simulated',
      created: tx.now,
      customer,
      customer_account: null,
      flow: null,
      livemode: tx.livemode,
      locale: null,
      on_behalf_of: null,
      return_url: text(parameters, 'return_url') ?? null,
      url: `${tx.origin ?? 'https://billing.stripe.com'}/p/session/${id}`,
    })
  }
}
