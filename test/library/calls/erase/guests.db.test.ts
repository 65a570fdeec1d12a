// @module-tag slow
// @module-tag isolated
/** A guest has no subject, so only the address leads to the order and to the rest of its sale. */
import { expect, it } from 'vitest'
import { applyErasure } from '../../../../src/library/calls/erase.ts'
import { indexCustomers } from '../../../../src/engine/maintenance/customer-index.ts'
import { continueErasures } from '../../../../src/engine/maintenance/erasures.ts'
import { useSalesShop } from '../../../orders/sales/scene.ts'
import { withoutCreates } from '../../../orders/sales/shop.ts'

const open = useSalesShop()
const [email, street] = ['ada@example.com', '12 Marker Street']
const erase = (shop, subject) =>
  applyErasure(shop.parts.database(), { subject, confirm: subject, reason: 'asked', actor: 'bob' })
const traces = (shop, text) => shop.column(`select place from erasure_scan('{"${text}"}')`)

/** Stripe copies the shipping address to the PaymentIntent, which has no email address. */
function buyWithShipping(shop, buyer, line1) {
  const session = shop.buy({}, { email: buyer })
  const events = shop.events.splice(0).map((event) => {
    const { object } = event.data
    if (object.object !== 'payment_intent') return event
    return { ...event, data: { object: { ...object, shipping: { address: { line1 } } } } }
  })
  return shop.deliver(events).then(() => session)
}

it.each([
  ['an order', {}, 1],
  ['a sale that creates declined', { creates: () => false }, 0],
])('erases the shipping address of %s, and of no other buyer', async (_, options, orders) => {
  const shop = await open(options)
  await buyWithShipping(shop, email, street)
  await buyWithShipping(shop, 'bob@example.com', '9 Other Road')
  expect(await traces(shop, street)).not.toEqual([])
  expect(await erase(shop, email)).toMatchObject({ orders, remaining: [] })
  expect(await traces(shop, street)).toEqual([])
  expect(await traces(shop, '9 Other Road')).not.toEqual([])
})

it('keeps a guest erased through a refund and a reload of the success page', async () => {
  const shop = await open()
  const { id, payment_intent: paymentIntent } = await buyWithShipping(shop, email, street)
  await erase(shop, email)
  shop.agoMs = -2000
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.hookledger.orders.confirm({ id, source: 'stripe', payment: id })
  await shop.work()
  await indexCustomers(shop.parts.database(), Infinity)
  await continueErasures(shop.parts.database(), Infinity)
  expect(await traces(shop, email)).toEqual([])
  expect(await shop.summary()).toBe('refunded delivered')
  await shop.expectAudited()
})

it.each(['user:42', 'friend@example.com'])(
  "takes no other buyer's order that mentions %s",
  async (subject) => {
    const shop = await open()
    shop.buy({ metadata: { referrer: 'user:42', gift_for: 'friend@example.com' } }, { email })
    await shop.deliver()
    expect(await erase(shop, subject)).toMatchObject({ orders: 0 })
  },
)

it.each(['paid', 'payment_intent', 'checkout.session', 'monthly', 'Köln'])(
  "keeps other buyers' bodies that hold the plain word %s, also later ones",
  async (subject) => {
    const shop = await open()
    const db = shop.parts.database()
    const metadata = { plan_id: 'monthly', city: 'Köln', user: `user:${subject}` }
    const bodiesOf = (address) =>
      shop.column(`select event_key from payloads where readable_text(body) like '%${address}%'`)
    shop.buy({ metadata }, { email: 'bob@example.com' })
    shop.buy({ clientReferenceId: subject }, { email })
    await shop.deliver()
    await indexCustomers(db, Infinity)
    const ofBob = await bodiesOf('bob@example.com')
    expect(Math.min(ofBob.length, (await bodiesOf(email)).length)).toBeGreaterThan(0)

    await erase(shop, subject)
    expect(await bodiesOf('bob@example.com')).toEqual(ofBob)
    expect(
      await shop.column(
        `select from payloads where readable_text(body) ~ '"client_reference_id": ?"${subject}"'`,
      ),
    ).toEqual([])

    shop.buy({ metadata }, { email: 'cat@example.com' })
    await shop.deliver()
    await indexCustomers(db, Infinity)
    expect(
      await shop.column('select from erasure_matches join payloads using (event_key)'),
    ).toEqual([])
    await continueErasures(db, Infinity)
    expect(await bodiesOf('cat@example.com')).toHaveLength(ofBob.length)
  },
)

it.each([
  ['Stripe, with PayPal', { payment_method_details: { paypal: { payer_email: email } } }, 1],
  ['Stripe, in a dispute', { evidence: { customer_email_address: email } }, 1],
  ['PayPal', { payee: { email_address: 'shop@example.com' }, payer: { email_address: email } }, 1],
  ['PayPal, as the seller', { payee: { merchant_id: 'M1', email_address: email } }, 0],
  ['Mollie', { billingAddress: { email } }, 1],
  ['Mollie, with a bank transfer', { details: { billingEmail: email } }, 1],
  ['Mollie, with PayPal', { details: { consumerAccount: email } }, 1],
])('knows the field of the buyer on %s', async (_, fields, orders) => {
  const shop = await open(withoutCreates)
  await shop.rows(`insert into shop.carts (id) values ('7')`)
  const metadata = { hookledger_order: 'shop:7' }
  shop.stripe.payPaymentIntent(shop.stripe.createPaymentIntent({ amount: 4900, metadata }).id)
  const paid = shop.events.find(({ type }) => type === 'payment_intent.succeeded')
  await shop.deliver([{ ...paid, data: { object: { ...paid.data.object, ...fields } } }])
  expect(await erase(shop, email)).toMatchObject({ orders, remaining: [] })
})

it.each(['A\0da', 'Ada \ud83d', '\ude00 \ud83d\ude00 \\u0000'])(
  'reads the sale of the buyer %j',
  async (name) => {
    const shop = await open()
    const { id } = shop.buy({}, { email, name })
    await shop.deliver()
    expect(await shop.column(`select order_sale('${id}', 'bob') ->> 'email'`)).toEqual([email])
  },
)
