// @module-tag slow
// @module-tag isolated
/** Answers that meet a second trouble: a provider that is down, a dispute, a refund, a merge or an undo that fails. */
import * as release from 'hookledger'
import * as sources from 'hookledger/providers'
import { expect, it } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'
import { loadRelease } from '../../across/lives/owner/release.ts'
import { tills } from '../../across/lives/owner/tills.ts'
import { alarms, broken, fix, give, hookOf, openBilling, spend, withHandler } from './apps.ts'

const { open } = useTable()
const retrying = { limits: { partitionsAheadDays: 1, maxAttempts: 10, firstRetryMs: 30_000 } }
const down = (shop, status = 401) =>
  shop.stripe.fault({ respond: { status, body: { error: { type: 'invalid_request_error' } } } })
async function say(shop, line) {
  const { code, stdout, stderr } = await shop.cli(line, { mayFail: true })
  ;(shop.said ??= []).push(`$ ${line} -> ${code}\n${stdout}${stderr}`)
}
async function ends(shop, money) {
  await fix(shop)
  await shop.pass(11 * minute)
  await shop.pass(day + hour)
  await shop.pass(2 * hour)
  expect(await shop.money(), `${shop.said?.join('\n')}\nalarms: ${await alarms(shop)}`).toEqual(
    money,
  )
}
async function failing(price = 'pack', app = {}) {
  const shop = await openBilling(open, { serve: broken, ...app })
  const sale = await shop.buy('ada', price)
  await shop.deliver()
  return { shop, ...sale }
}
async function openOn(provider, app = {}) {
  const shop = await open({ kind: 'handlers' })
  const till = await tills[provider]()
  const product = (name) => ({ ids: { shop: till.priceOf(name) }, credits: { tokens: 500 } })
  await shop.deploy({
    ...app,
    options: {
      sources: { shop: till.source({ ...release, ...sources }) },
      handlers: [],
      billing: {
        products: { book: product('book'), plan: product('plan') },
        subject: ({ reference }) => reference,
        ...hookOf(shop),
      },
    },
  })
  // The shop's usual traffic at Stripe would find no source.
  shop.stripe.createCustomer = () => {}
  async function deliver() {
    for (const { headers, body } of till.takeWebhooks())
      await shop.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
    await shop.work()
    await shop.skip(2000)
  }
  return { shop, till, deliver }
}

it.each([401, 500])('stops the handler of an event whose fetch fails with %s', async (status) => {
  const shop = await openBilling(open, {
    options: (each) => ({ ...withHandler(each), ...retrying }),
  })
  const { id } = await shop.buy('ada', 'pack')
  const fault = down(shop, status)
  await shop.deliver()
  const ranBefore = (await shop.money()).handler
  if (!ranBefore) await shop.serveByHand('handler')
  await give(shop, 500)
  await say(shop, `payments delivered ${id} --handler --myself`)
  fault.remove()
  await ends(shop, { ada: { tokens: 500 }, handler: { served: 1 } })
})

it('undoes an early answer for a Polar checkout', async () => {
  const { shop, till, deliver } = await openOn('polar')
  const { checkout_id: checkout } = till.account.get('orders', till.sell('book', 'ada').ids[0])
  await say(shop, `payments delivered ${checkout} --unknown --myself`)
  await deliver()
  await say(shop, `payments delivered ${checkout} --undo`)
  await ends(shop, { ada: { tokens: 500, served: 1 } })
})

it('undoes an early rest for a Polar checkout', async () => {
  const { shop, till, deliver } = await openOn('polar')
  const { checkout_id: checkout } = till.account.get('orders', till.sell('book', 'ada').ids[0])
  await give(shop, 200)
  await say(shop, `payments delivered ${checkout} --unknown --rest --given tokens=200`)
  await deliver()
  await say(shop, `payments delivered ${checkout} --undo`)
  await ends(shop, { ada: { tokens: 700, served: 1 } })
})

it('takes the checkout of an upgrade from a free plan on Polar', async () => {
  const { shop, till, deliver } = await openOn('polar', { serve: broken })
  // Polar gives the order of such a checkout this reason.
  const { bill } = till.account
  till.account.bill = (first, fields, ...more) =>
    bill.call(till.account, first, { ...fields, billing_reason: 'subscription_update' }, ...more)
  const order = till.account.get('orders', till.sell('plan', 'ada').ids[0])
  expect(order.billing_reason).toBe('subscription_update')
  await deliver()
  await give(shop, 500)
  await say(shop, `payments delivered ${order.checkout_id} --myself`)
  await say(shop, `payments delivered ${order.checkout_id} --unknown --myself`)
  await ends(shop, { ada: { tokens: 500 } })
})

it('answers again after an undo of the rest that still fails', async () => {
  const { shop, id } = await failing()
  await give(shop, 500)
  await shop.serveByHand('ada')
  await say(shop, `payments delivered ${id} --rest --given tokens=50`)
  await say(shop, `payments delivered ${id} --undo`)
  await say(shop, `payments delivered ${id} --rest --given tokens=50`)
  await ends(shop, { ada: { tokens: 950, served: 1 } })
})

it('returns a spent advance after a refund', async () => {
  const { shop, id, paymentIntent } = await failing()
  await give(shop, 500)
  await spend(shop, 400)
  await say(shop, `payments delivered ${id} --rest --given tokens=500`)
  await fix(shop)
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await say(shop, `payments delivered ${id} --undo`)
  await ends(shop, { ada: { tokens: 100 }, stripe: { refunded: 1000 } })
})

it.each(['--undo', '--rest --given tokens=0'])(
  'serves no sale whose refund was lost, on %s',
  async (flags) => {
    const { shop, id, paymentIntent } = await failing()
    await say(shop, `payments delivered ${id} --myself`)
    await fix(shop)
    shop.stripe.refund({ paymentIntent })
    shop.queued.length = 0
    await say(shop, `payments delivered ${id} ${flags}`)
    await ends(shop, { stripe: { refunded: 1000 } })
  },
)

it('gives the rest during a dispute that is won', async () => {
  const { shop, id, paymentIntent } = await failing()
  await give(shop, 500)
  await spend(shop, 500)
  await say(shop, `payments delivered ${id} --myself`)
  const dispute = shop.stripe.openDispute({ paymentIntent })
  await shop.deliver()
  await say(shop, `payments delivered ${id} --rest --given tokens=500`)
  shop.stripe.closeDispute(dispute.id, 'won')
  await shop.deliver()
  await ends(shop, {})
})

it('takes a first invoice of Lemon Squeezy where billing sells only on Stripe', async () => {
  const shop = await open({ kind: 'billing' })
  const till = await tills.lemon()
  const handler = release.handle('shop', 'subscription_payment_success', (context) =>
    shop.serve(context, 'ada'),
  )
  await shop.deploy({
    serve: broken,
    options: (each) => ({
      sources: { stripe: each.source(), shop: till.source({ ...release, ...sources }) },
      handlers: [handler],
    }),
  })
  till.sell('plan', 'ada')
  for (const { headers, body } of till.takeWebhooks())
    await shop.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
  await shop.work()
  const [{ id }] = await shop.rows(`select hookledger.copy_body(event_key) #>> '{data,id}' as id
    from hookledger.inbox_events where event_type = 'subscription_payment_success'`)
  await shop.serveByHand('ada')
  await say(shop, `payments delivered invoice-${id}`)
  await ends(shop, { ada: { served: 1 } })
})

it('undoes an answer for a subscription checkout that was given while Stripe was down', async () => {
  const shop = await openBilling(open)
  const { id } = await shop.buy('ada', 'solo')
  const fault = down(shop)
  await say(shop, `payments delivered ${id} --unknown --myself`)
  fault.remove()
  await shop.deliver()
  await shop.skip(2 * minute)
  await shop.work()
  await say(shop, `payments delivered ${id} --undo`)
  await ends(shop, { ada: { pro: 1, tokens: 1000, served: 1 } })
})

it.each([
  [[], -300],
  [['--undo'], -100],
])('lets 0.12.0 start after a rest and %j, serve and refund', async (later, tokens) => {
  const { shop, id, paymentIntent } = await failing()
  await give(shop, 200)
  await say(shop, `payments delivered ${id} --rest --given tokens=200`)
  await spend(shop, 300)
  await fix(shop)
  for (const flags of later) await say(shop, `payments delivered ${id} ${flags}`)
  await shop.buy('bob', 'pack')
  shop.stripe.refund({ paymentIntent })
  await shop.receive()
  const older = shop.instance(await loadRelease('0.12.0'))
  await older.runOnce({ budgetMs: 60_000 }).finally(() => older.stop())
  expect(await shop.money()).toMatchObject({ ada: { tokens }, bob: { tokens: 500, served: 1 } })
})

it('does not hold a sale without a row whose answer is taken back', async () => {
  const shop = await open({ kind: 'sales', serve: broken })
  const { id } = await shop.buy('ada')
  await shop.deliver()
  await say(shop, `payments delivered ${id} --myself`)
  await fix(shop)
  expect((await shop.cli(`payments delivered ${id} --undo`)).stderr).toContain('A worker')
  await shop.work()
  expect([await shop.money(), await alarms(shop)]).toEqual([{ ada: { served: 1 } }, []])
})

it.each([false, true])('reports an undo that still fails (then served: %s)', async (isServed) => {
  const shop = await open({ kind: 'rows', serve: broken })
  const { id } = await shop.buy('ada')
  await shop.deliver()
  await say(shop, `payments delivered ${id} --myself`)
  const { code, stdout, stderr } = await shop.cli(`payments delivered ${id} --undo`)
  expect([code, stdout]).toEqual([0, expect.stringContaining('no longer marked')])
  const [, explain] = /not done yet.*"hookledger (explain .+?)".*replay --failed/.exec(stderr)
  expect((await shop.cli(explain)).stdout).toContain('a bad deploy')
  await shop.pass(11 * minute)
  expect(await shop.findings('row_differs')).toEqual([])
  const [problem] = await shop.findings()
  expect((await (await shop.api()).get(`/findings/${problem.id}`)).unserved).toHaveLength(1)
  if (isServed) {
    await shop.serveByHand('ada')
    await say(shop, `payments delivered ${id} --myself`)
    expect(await shop.findings()).toEqual([])
  }
  await ends(shop, { ada: { served: 1 } })
  expect(await alarms(shop)).toEqual([])
})

const deliverInstead = async (problem) => {
  await problem.run(/--undo/)
  if ((await problem.shop.findings()).length > 0) await problem.dismiss()
}
const refundAgain = (problem, { paymentIntent }) => {
  problem.says(/has got nothing\. Refund what is missing again/)
  problem.shop.stripe.refund({ paymentIntent })
}

it.each([
  ['failed', refundAgain, { stripe: { refunded: 1000 } }],
  ['failed', deliverInstead, { ada: { tokens: 500, served: 1 } }],
  ['canceled', deliverInstead, { ada: { tokens: 500, served: 1 } }],
])('advises on a settled sale whose refund has %s: %o', async (status, follow, money) => {
  const { shop, ...sale } = await failing()
  const refund = shop.stripe.refund({ paymentIntent: sale.paymentIntent })
  await shop.deliver()
  const [dead] = await shop.findings('dead_event')
  await shop.cli(`problems dismiss ${dead.id} --refunded --reason refunded`)
  await fix(shop)
  shop.stripe.failRefund(refund.id)
  // The simulator cancels only a pending refund, but Stripe's dashboard can also cancel one that has succeeded.
  await shop.deliver(
    shop.queued.splice(0).map((event) => ({
      ...event,
      data: { ...event.data, object: { ...event.data.object, status } },
    })),
  )
  await shop.pass(11 * minute)
  await follow(await findProblem(shop, 'refund_failed'), sale)
  await ends(shop, money)
  expect(await alarms(shop)).toEqual([])
})
