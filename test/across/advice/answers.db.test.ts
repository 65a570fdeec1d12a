// @module-tag slow
// @module-tag isolated
/** The advice about deliveries by hand, and about a source whose account has changed. */
import { expect, onTestFinished } from 'vitest'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { hour, minute, signingSecret } from './shop.ts'
import { findProblem, useTable } from './table.ts'
import { settleAsEarlier } from '../../monitoring/manual-deliveries/apps.ts'

const { row } = useTable()
const once = { served: 1 }
const broken = () => Promise.reject(new TypeError('a bad deploy'))

row('hook_fails', 'answer for a row that was served by hand, and replay', {
  app: { kind: 'rows', serve: broken },
  cause: (shop) => shop.buy('ada').then(() => shop.buy('bob')),
  async follow(problem, shop) {
    await shop.serveByHand('ada')
    await problem.run(/^payments delivered/, { fill: { SALE: 'ada' } })
    await shop.deploy({ serve: undefined })
    await problem.run(/^replay/)
  },
  money: { ada: once, bob: once },
})

for (const kind of ['rows', 'sales'])
  row('dead_event', `follow the refusal to settle a sale of ${kind}`, {
    app: { kind, serve: broken },
    cause: (shop) => shop.buy('ada'),
    async follow(problem, shop, { id }) {
      await shop.serveByHand('ada')
      const { stderr } = await shop.cli(`problems dismiss ${problem.id} --reason served`, {
        mayFail: true,
      })
      expect(stderr).toMatch(/is paid and not served.+"hookledger payments delivered \w+"/)
      await shop.cli(`payments delivered ${id}`)
      expect(await shop.rows('select state from hookledger.orders')).toEqual([{ state: 'paid' }])
      await shop.deploy({ serve: undefined })
    },
    money: { ada: once },
  })

row('delivery_unmatched', 'take back a mistyped id', {
  app: { kind: 'sales' },
  cause: (shop) => shop.cli('payments delivered pi_typo --unknown'),
  follow: (problem) => problem.run(/--undo/, { fill: { SALE: 'pi_typo' } }),
  money: {},
})

/** Stripe refuses the key, and has sent no webhook. The owner serves the buyer, and names the sale by this id. */
async function answerBlindly(shop, id) {
  const body = { error: { type: 'invalid_request_error' } }
  const fault = shop.stripe.fault({ respond: { status: 401, body } })
  const sale = await shop.buy('ada')
  const events = shop.queued.splice(0)
  await shop.serveByHand('ada')
  await shop.cli(`payments delivered ${sale[id]} --unknown`)
  return { fault, events }
}

row('delivery_unmatched', 'keep the answer for a payment whose event has not come', {
  app: { kind: 'rows' },
  cause: (shop) => answerBlindly(shop, 'paymentIntent'),
  async follow(problem, shop, { fault }) {
    problem.says(/belongs to it.* keep the answer/)
    await problem.dismiss()
    fault.remove()
    await shop.cli('reconcile')
  },
  money: { ada: once },
})

row('delivery_unmatched', 'keep the answer for a checkout that can be traced again', {
  app: { kind: 'rows' },
  async cause(shop) {
    const { fault, events } = await answerBlindly(shop, 'id')
    // Only the payment of an open row is due, and so waits for the checkout to be traced.
    await shop.rows(`update shop.carts set state = 'open'`)
    await shop.deliver(events.filter(({ type }) => type === 'payment_intent.succeeded'))
    return fault
  },
  async follow(problem, shop, fault) {
    fault.remove()
    problem.says(/^Run hookledger reconcile\. If this stays open/)
    await problem.run(/^reconcile/)
    expect(await findProblem(shop, 'delivery_unmatched')).toBeUndefined()
    await shop.markRow('ada')
  },
  money: { ada: once },
})

row('payment_held', 'take back an answer whose id was that of the next order', {
  app: { kind: 'rows' },
  async cause(shop) {
    await shop.cli('payments delivered ada --unknown')
    await shop.skip(minute)
    await shop.buy('ada')
  },
  follow: (problem) => problem.run(/--undo/, { fill: { ORDER: 'ada' } }),
  money: { ada: once },
})

const own = { account: 'acct_simulated' }

async function withoutAccount(shop) {
  await shop.buy('ada')
  await shop.pass(hour)
  await shop.deploy({ source: {} })
  await shop.buy('bob')
}

row('account_changed', 'restore the option', {
  app: { kind: 'handlers', source: own },
  cause: withoutAccount,
  async follow(problem, shop) {
    problem.says(/account: 'acct_simulated'/)
    await shop.deploy({ source: own })
  },
  money: { ada: once, bob: once },
})

row('account_changed', 'confirm the change', {
  app: { kind: 'sales', source: own },
  cause: withoutAccount,
  follow: async (problem) =>
    expect((await problem.dismiss()).stdout).toMatch(/recovery now resumes/),
  money: { ada: once, bob: once },
})

row('account_changed', 'replay a dead event only afterwards', {
  app: { kind: 'handlers', source: own, serve: broken },
  async cause(shop) {
    await shop.buy('ada')
    await shop.pass(hour)
    await shop.deploy({ source: {}, serve: undefined })
  },
  async follow(problem, shop) {
    const { items } = await (await shop.api()).get('/findings?kind=dead_event')
    expect(items).toMatchObject([{ advice: expect.stringMatching(/^Run nothing again/) }])
    await problem.dismiss()
    await (await findProblem(shop, 'dead_event')).run(/^replay/)
  },
  money: { ada: once },
})

row('account_changed', 'restore the key', {
  app: { kind: 'sales' },
  async cause(shop) {
    await shop.buy('ada')
    await shop.pass(hour)
    const other = await serveStripeDouble(
      createStripeDouble({ signingSecret, account: 'acct_new' }),
    )
    onTestFinished(other.close)
    await shop.deploy({ source: { apiKey: 'sk_test_new', apiBase: other.url } })
  },
  async follow(problem, shop) {
    await shop.deploy({ source: {} })
    await problem.run(/^reconcile/)
  },
  money: { ada: once },
})

row('sales_unserved', 'answer for a sale that an earlier release has settled', {
  app: { kind: 'rows', serve: broken },
  async cause(shop) {
    await shop.buy('ada')
    await shop.deliver()
    await settleAsEarlier(shop)
  },
  async follow(problem, shop) {
    expect((await problem.run(/^payments unserved/)).stdout).toContain('ada is paid and not served')
    await shop.deploy({ serve: undefined })
    await shop.serveByHand('ada')
    await shop.rows(`update shop.carts set state = 'paid'`)
    await problem.run(/^payments delivered/, { fill: { SALE: 'ada' } })
  },
  money: { ada: once },
})
