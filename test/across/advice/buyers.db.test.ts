// @module-tag long
// @module-tag isolated
/** The advice about a buyer who has too little, or has what another has paid for. */
import { createInline, handle } from 'hookledger/inline'
import { expect, onTestFinished } from 'vitest'
import { createTableSql } from '../../../src/engine/inbox/inline-table.ts'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { paypalAccount } from '../../providers/shared/payments/paypal-account.ts'
import { backUpChecked } from '../../support/backup.ts'
import { hour, minute, signingSecret } from './shop.ts'
import { billing, faulty, giveTokens, link, metered, solo, subscribed } from './subscriber.ts'
import { findProblem, useTable } from './table.ts'

const { row } = useTable()

row('entitlement_without_state', 'restore the order of a refunded sale', {
  app: billing,
  async cause(shop) {
    const { paymentIntent } = await shop.buy('ada')
    await shop.deliver()
    shop.stripe.refund({ paymentIntent })
    await shop.deliver()
    await shop.edit('update hookledger.entitlements set active = true, stated = true')
    expect((await shop.money()).ada).toEqual({ book: 1 })
  },
  follow: (problem) => problem.repair(),
  money: { stripe: { refunded: 4900 } },
})

row('credit_debt', 'forgive it', {
  app: billing,
  async cause(shop) {
    const { paymentIntent } = await shop.buy('ada', 'pack')
    await shop.deliver()
    await shop.billing.spend({ subject: 'ada', credit: 'tokens', amount: 200, key: 'job' })
    shop.stripe.refund({ paymentIntent })
  },
  follow(problem, shop) {
    problem.says(/To forgive it, give credits/)
    return giveTokens(shop, -problem.evidence.balance)
  },
  money: { stripe: { refunded: 1000 } },
})

row('unknown_proration', 'give the credits that are due', {
  app: billing,
  async cause(shop) {
    const { id } = await subscribed(shop)
    shop.stripe.changeSubscription(id, { price: 'price_team', proration: 'invoice', elapsed: 0.5 })
    // Paddle, Polar and Lemon Squeezy can leave the share out. Stripe's adapter is made to do the same.
    const line = (each) => ({ ...each, share: Math.abs(each.share) < 1 ? null : each.share })
    await shop.deploy({ adapter: faulty({ line }).adapter })
  },
  async follow(problem, shop) {
    problem.says(/billing.grantCredits/)
    await giveTokens(shop, 1500)
    await problem.dismiss()
    // The advice for another problem must not give them again.
    await shop.cli('billing sync --grant-credits --apply')
  },
  money: { ada: { seats: 1, tokens: 2500 } },
})

/** The subscription has no tag, and its checkout appears only after it went to the buyer's address. */
const lateCheckout = (tag) => ({
  app: { ...billing, billing: { subject: ({ email }) => email?.split('@')[0] } },
  async cause(shop) {
    shop.buyers.add('bob').add('nobody')
    shop.stripe.setListLag(hour)
    const { id: customer } = shop.stripe.createCustomer({ email: 'bob@example.com' })
    const session = { mode: 'subscription', customer, metadata: { hookledger: tag } }
    const { subscription } = await shop.buy('ada', 'solo', session, { email: 'bob@example.com' })
    const isSession = ({ type }) => type.startsWith('checkout.session')
    const events = shop.queued.splice(0)
    await shop.deliver(events.filter((each) => !isSession(each)))
    await shop.skip(6 * minute)
    await shop.work()
    expect(await shop.money()).toEqual({ bob: solo })
    shop.stripe.setListLag(0)
    await shop.deliver(events.filter(isSession))
    return subscription
  },
})

row('subject_differs', 'move the subscription', {
  ...lateCheckout('app:ada'),
  async follow(problem) {
    const { order_id: order, evidence } = problem
    await problem.run(/^billing move/, {
      more: `${order} ${evidence.subject} --apply --reason advised`,
    })
    await problem.dismiss()
  },
  money: { ada: solo },
})

row('subject_differs', 'take another app’s subscription from the subject, and leave it running', {
  ...lateCheckout('blog:ada'),
  async follow(problem, shop, id) {
    problem.says(/Do not cancel it/)
    await problem.run(/^billing move/, { more: `${id} nobody --apply --reason advised` })
    await problem.dismiss()
    expect(shop.stripe.find('subscription', id).status).toBe('active')
  },
  money: { nobody: solo },
})

const inlineTable = 'shop.inline_events'

row('hook_withheld', 'serve only the buyer whom the old handler has missed', {
  app: billing,
  async cause(shop) {
    await shop.rows(createTableSql(inlineTable))
    onTestFinished(() => shop.rows(`drop table ${inlineTable}`))
    const hook = ({ db, subject }) => db.query('insert into shop.served values ($1)', [subject])
    await shop.deploy({
      billing: { inTransaction: { paid: hook } },
      options: { inlineTable },
    })
    const inline = createInline({
      database: shop.world.pool,
      environment: 'test',
      table: inlineTable,
      sources: { stripe: shop.source() },
      handlers: [
        handle('stripe', 'checkout.session.completed', ({ db }) => hook({ db, subject: 'ada' })),
      ],
    })
    // Bob's webhooks are lost, and Ada's reach a process of the old deploy.
    await shop.buy('bob', 'pack')
    const lost = shop.queued.splice(0)
    await shop.buy('ada', 'pack')
    for (const event of shop.queued) {
      const rawBody = Buffer.from(JSON.stringify(event))
      const headers = signStripe(rawBody, signingSecret)
      expect((await inline.ingest({ source: 'stripe', headers, rawBody })).status).toBe(200)
    }
    return [...lost, ...shop.queued.splice(0)]
  },
  async follow(problem, shop, events) {
    problem.says(/If not, .+ do by hand what the hook does/)
    expect(await shop.money()).toEqual({ ada: { served: 1, tokens: 500 }, bob: { tokens: 500 } })
    await shop.serveByHand('bob')
    for (const { id } of await shop.findings('hook_withheld')) await problem.dismiss(id)
    await shop.deliver(events)
  },
  money: { ada: { served: 1, tokens: 500 }, bob: { served: 1, tokens: 500 } },
})

const report = (shop, key, amount) =>
  shop.billing.report({ subject: 'ada', meter: 'events', amount, key })

row('usage_deducted', 'repeat the lost report', {
  app: billing,
  async cause(shop) {
    await link(shop, await metered(shop))
    const restore = await backUpChecked(shop.world.pool, shop.hookledger)
    await report(shop, 'lost', 100)
    await shop.pass(hour + 11 * minute)
    await restore()
    await report(shop, 'new', 30)
  },
  async follow(problem, shop) {
    await (await findProblem(shop, 'database_went_back')).dismiss()
    problem.says(/repeated with their original keys/)
    await report(shop, 'lost', 100)
    problem.says(/Wait two hours/)
    await shop.pass(2 * hour)
    await problem.dismiss()
    await shop.pass(2 * hour)
    const sent = shop.stripe.all('billing.meter_event').map(({ payload }) => payload.units)
    expect(sent).toEqual(['100', '30'])
  },
  money: { ada: solo },
})

row('reversal_unreturned', 'check PayPal’s dashboard', {
  app: { kind: 'rows' },
  async cause(shop) {
    const paypal = await paypalAccount()
    await shop.deploy({ options: { sources: { stripe: shop.source(), paypal: paypal.source } } })
    await shop.rows(`insert into shop.carts (id, currency) values ('ada', 'eur')`)
    const deliver = async () => {
      for (const { headers, body } of paypal.webhooks.splice(0)) {
        const request = { source: 'paypal', headers, rawBody: Buffer.from(body) }
        expect((await shop.hookledger.ingest(request)).status).toBe(200)
      }
      await shop.work()
    }
    const id = paypal.pay('paid', { custom_id: 'shop:ada' })
    await deliver()
    const dispute = paypal.openDispute(id)
    paypal.refund(id, 4900, 'REVERSED')
    await deliver()
    paypal.closeDispute(dispute, 'won', { isRestored: false })
    await deliver()
  },
  follow: (problem) => problem.dismiss(),
  money: { ada: { served: 1 } },
})
