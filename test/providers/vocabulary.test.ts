/**
 * The statuses and event types that the adapters know, against those in the providers' installed SDKs. If an update of
 * an SDK fails a test here, read what the new value means, and teach it to the adapter and its simulator.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { polarBilling } from '../../src/providers/polar/billing.ts'
import { returnsOf, statuses } from '../../src/providers/polar/events.ts'
import { billsOf } from '../../src/providers/polar/orders.ts'
import { Vocabulary } from '../../src/providers/shared/payments/vocabulary.ts'
import { unknownOfInvoice } from '../../src/providers/stripe/billing/invoice-lines.ts'
import { returnFacts } from '../../src/providers/stripe/billing/returns.ts'
import { subscriptionEvents } from '../../src/providers/stripe/billing/subscriptions.ts'
import { createStripeDouble } from '../../src/testing/simulators/stripe/stripe-double.ts'
import { stripe, stripeSubscription } from '../../src/index.ts'

const installed = (file) =>
  readFileSync(join(import.meta.dirname, '../../node_modules', file), 'utf8')

/** The strings of the first declaration of this union type. */
function unionIn(declarations, name, indent = '') {
  const [, union] = new RegExp(`^${indent}(?:export )?type ${name} = (.+);$`, 'm').exec(
    declarations,
  )
  const values = [...union.matchAll(/['"]([\w.]+)['"]/g)].map(([, value]) => value)
  expect(values.length).toBeGreaterThan(1)
  return values
}

const typesOf = ({ sales, subscriptions, internalTypes = [] }) =>
  new Set([...sales, subscriptions].flatMap(({ types }) => types)).difference(
    new Set(internalTypes),
  )
const without = (all, known) => [...new Set(all).difference(new Set(known))].sort()

describe('Polar', () => {
  const [models] = /models-[\w-]+/.exec(installed('@polar-sh/sdk/dist/2027-01/index.d.mts'))
  const values = (name) => unionIn(installed(`@polar-sh/sdk/dist/${models}.d.mts`), name)
  /** Polar's OpenAPI file has these, and its SDK may not have them yet. */
  const newer = ['trial_ended', 'dispute.created', 'dispute.updated']

  it('has the statuses of a subscription that the adapter knows', () => {
    expect(without(values('SubscriptionStatus'), Object.keys(statuses))).toEqual([])
    expect(without(Object.keys(statuses), [...values('SubscriptionStatus'), ...newer])).toEqual([])
  })

  it('has no unknown status of an order, refund or dispute, and no unknown billing reason', () => {
    const words = new Vocabulary()
    const order = { id: 'o', created_at: '2027-01-01T00:00:00Z', total_amount: 1, items: [] }
    const orders = values('OrderStatus').flatMap((status) =>
      values('OrderBillingReason').map((billing_reason) => ({ ...order, status, billing_reason })),
    )
    const money = { id: 'r', order_id: 'o', amount: 1, tax_amount: 0, currency: 'usd' }
    const each = (name) => values(name).map((status) => ({ ...money, status }))
    billsOf({ orders }, false, words)
    returnsOf({ refunds: each('RefundStatus'), disputes: each('DisputeStatus') }, words)
    expect(words.unknown).toEqual([])
  })

  it('has the events that billing handles, and no other about money than those it can do without', () => {
    const all = values('WebhookEventType')
    const handled = typesOf(polarBilling)
    const aboutMoney = all.filter((type) => /^(subscription|order|refund|dispute)\./.test(type))
    expect(without(handled, [...all, ...newer])).toEqual([])
    expect(without(aboutMoney, handled)).toEqual([
      // `order.paid` and the events of refunds have what these announce.
      'order.created',
      'order.refunded',
      'order.updated',
      // An imported subscription's activation also sends `subscription.updated`.
      'subscription.migrated',
    ])
  })
})

describe('Stripe', () => {
  const values = (resource, name) =>
    unionIn(installed(`stripe/esm/resources/${resource}.d.ts`), name, ' {4}')

  it('has the statuses of a subscription that billing and stripeSubscription know', () => {
    const all = values('Subscriptions', 'Status')
    const double = createStripeDouble({ signingSecret: 'whsec_x' })
    const { id: price } = double.createPrice({ unitAmount: 1000, interval: 'month' })
    const object = double.createSubscription({ customer: double.createCustomer({}).id, price })
    const event = { type: 'customer.subscription.updated', data: { object } }
    const read = (status) => subscriptionEvents.read({ ...object, status }, event).status
    expect([...all, 'new'].map(read).filter((status) => typeof status !== 'string')).toEqual([
      { unknown: 'new' },
    ])
    const { states } = stripeSubscription({ plans: { price_1: 'pro' } }).workflow
    expect(without(Object.keys(states), ['unseen', 'gone'])).toEqual(all.toSorted())
  })

  it('has no unknown status of an invoice, refund or dispute, and no unknown billing reason', () => {
    // Only the preview of an invoice has the reason `upcoming`.
    const reasons = without(values('Invoices', 'BillingReason'), ['upcoming'])
    const invoices = values('Invoices', 'Status').flatMap((status) =>
      reasons.map((billing_reason) => ({ status, billing_reason })),
    )
    expect(invoices.flatMap((invoice) => unknownOfInvoice(invoice, []))).toEqual([])
    // The SDK has a refund's statuses only in a comment.
    const [comment] = /Status of the refund\..+/.exec(
      installed('stripe/esm/resources/Refunds.d.ts'),
    )
    const object = (status) => ({ id: 'x', charge: 'ch_1', amount: 1, currency: 'usd', status })
    const refunds = [...comment.matchAll(/`(\w+)`/g)].map(([, status]) => object(status))
    const facts = returnFacts({ refunds, disputes: values('Disputes', 'Status').map(object) })
    expect([facts.unknown, facts.refunds.length]).toEqual([[], 5])
  })

  it('has the events that billing handles, and no other about money than those it can do without', () => {
    const all = values('Events', 'Type')
    const handled = typesOf(stripe({ signingSecrets: ['whsec_x'], apiKey: 'sk_test_x' }).billing)
    const kinds =
      /^(customer\.subscription|invoice(_payment)?|charge\.dispute|refund|credit_note|checkout)\./
    expect(without(handled, all)).toEqual([])
    expect(
      without(
        all.filter((type) => kinds.test(type)),
        handled,
      ),
    ).toEqual([
      // None of these alone changes what was paid or what a buyer is owed.
      'checkout.session.expired',
      'credit_note.updated',
      'invoice.created',
      'invoice.deleted',
      'invoice.finalization_failed',
      'invoice.finalized',
      'invoice.marked_uncollectible',
      'invoice.overdue',
      'invoice.overpaid',
      'invoice.payment_action_required',
      'invoice.payment_attempt_required',
      'invoice.payment_failed',
      'invoice.payment_succeeded',
      'invoice.sent',
      'invoice.upcoming',
      'invoice.updated',
      'invoice.will_be_due',
    ])
  })
})
