/** Billing on Stripe. */
import type Stripe from 'stripe'
import type { BillingAdapter } from '../../../billing/rules/adapter.ts'
import { unlessRefused } from '../subscription/pages.ts'
import { stripeActions } from './actions.ts'
import { creditNoteEvents } from './credit-notes.ts'
import { stripeEventKind } from './event-kind.ts'
import { paymentEvents } from './invoice-payments.ts'
import { invoiceEvents } from './invoices.ts'
import { purchaseEvents } from './purchases.ts'
import { returnEvents } from './returns.ts'
import { stripeOutlook, stripeStatements } from './statements.ts'
import { subscriptionEvents } from './subscriptions.ts'
import { stripeUsage } from './usage.ts'
import { readInBulk } from './bulk.ts'
import { followDefaultCard } from './renewal-card.ts'
import { activeIds, fetchingChecks, readCatalogue } from './catalogue.ts'
import { createCheckout, createEmbeddedCheckout, findCheckout } from './checkout.ts'
import { stripePurchases } from './card-invoices.ts'

/** The adapter of every Stripe source. */
export const stripeBilling: BillingAdapter<Stripe> = {
  sales: [...purchaseEvents, ...invoiceEvents, ...returnEvents, creditNoteEvents],
  subscriptions: subscriptionEvents,
  kindOf: stripeEventKind,
  records: { sales: ['checkout.session', 'invoice'], subscription: 'subscription' },
  bulk: readInBulk,
  paymentEvents,
  permissions: {
    read: [
      'Customers',
      'Prices',
      'Products',
      'Credit notes',
      'Payment Methods',
      'Coupons',
      'Promotion Codes',
    ],
    write: ['Checkout Sessions', 'Customers', 'Customer portal'],
  },
  checkout: createCheckout,
  embeddedCheckout: createEmbeddedCheckout,
  findCheckout,
  checkoutRecord: 'checkout.session',
  portalParams: ['flow_data', 'locale', 'on_behalf_of'],
  async portal(api, { customer, returnUrl, configuration, flow, subscription, params }) {
    // A key that may only open the portal must still be able to.
    if (subscription !== undefined)
      await unlessRefused(followDefaultCard(api, customer, subscription))
    const { url } = await api.billingPortal.sessions.create({
      ...params,
      customer,
      return_url: returnUrl,
      ...(configuration !== undefined && { configuration }),
      ...(flow === 'payment_method' && {
        flow_data: {
          after_completion: { type: 'redirect', redirect: { return_url: returnUrl } },
          ...(params?.['flow_data'] as object | undefined),
          type: 'payment_method_update',
        },
      }),
    })
    return { url }
  },
  ...fetchingChecks,
  readCatalogue,
  activeIds,
  actions: stripeActions,
  statements: stripeStatements,
  outlook: stripeOutlook,
  // An invoice embeds ten lines.
  purchases: { mostAddOns: 9, ...stripePurchases },
  usage: stripeUsage,
}
