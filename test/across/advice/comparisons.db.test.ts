// @module-tag long
// @module-tag isolated
/** The advice about orders that differ from the provider's records, or from each other. */
import { skip } from 'hookledger'
import { expect } from 'vitest'
import { day, minute, products } from './shop.ts'
import { useTable } from './table.ts'
import { checkOut, deciding, expectOffer, openOrder, running, sale } from './workflow-shop.ts'

const { row } = useTable()
const billing = { kind: 'billing' }
const [pro, once] = [{ pro: 1 }, { served: 1 }]
const skipping = (types) => running(deciding(types, () => skip('a mistake')))
const broken = () => Promise.reject(new TypeError('a bad deploy'))

async function delivered(shop, paying) {
  const paid = await paying
  await shop.deliver()
  return paid
}

async function correctAndRepair(problem, shop) {
  await shop.deploy(running(sale))
  await problem.repair()
}

row('paid_there', 'correct a workflow that skipped the payment, and repair', {
  app: skipping(/^checkout/),
  cause: (shop) => checkOut(shop, 'ada'),
  follow: correctAndRepair,
  money: { ada: pro },
})

row('paid_there', 'repair a row whose fulfill had failed, and replay its event', {
  app: { kind: 'rows', serve: broken },
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    await shop.deploy({ serve: undefined })
    await shop.cli(`repair apply ${problem.id} --reason fixed`)
    await shop.work()
    await problem.run(/^replay/)
  },
  money: { ada: once },
})

row('paid_there', 'fix fulfill, and replay its events', {
  app: { kind: 'rows', serve: broken },
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    await shop.deploy({ serve: undefined })
    await problem.run(/^replay/)
  },
  money: { ada: once },
})

/** Stripe has nothing of Ada's sale, as if its webhook had come from another sandbox. */
async function unknownSale(shop, buy) {
  await delivered(shop, buy('bob'))
  await buy('ada')
  const ids = shop.queued.flatMap(({ id, data }) => [id, data.object.id])
  await shop.deliver()
  for (const id of ids) shop.stripe.forget(id)
}

const moveTo = (state) => async (problem, shop) => {
  await expectOffer(problem, shop, '--to')
  await problem.repair(`--to ${state}`)
}

row('paid_here', 'end the access that a workflow gave', {
  app: running(sale),
  cause: (shop) => unknownSale(shop, (buyer) => checkOut(shop, buyer)),
  follow: moveTo('pending'),
  money: { bob: pro },
})

row('paid_here', 'end the access that billing gave', {
  app: billing,
  cause: (shop) => unknownSale(shop, (buyer) => shop.buy(buyer)),
  follow: moveTo('foreign'),
  money: { bob: { book: 1 } },
})

const skippedRefund = {
  app: skipping(/^refund/),
  async cause(shop) {
    const { paymentIntent } = await delivered(shop, checkOut(shop, 'ada'))
    shop.stripe.refund({ paymentIntent })
  },
  money: { stripe: { refunded: 4900 } },
}

row('refunded_there', 'correct the workflow and repair', {
  ...skippedRefund,
  follow: correctAndRepair,
})
row('refunded_there', 'name the state', { ...skippedRefund, follow: moveTo('refunded') })

/** The workflow only handles the end of a dispute. */
const disputed = (outcome) => ({
  app: running(sale),
  async cause(shop) {
    const { paymentIntent } = await delivered(shop, checkOut(shop, 'ada'))
    return shop.stripe.openDispute({ paymentIntent })
  },
  async follow(problem, shop, { id }) {
    await expectOffer(problem, shop, '--choice keep')
    await problem.repair('--choice keep')
    problem.says(/respond to the dispute/)
    await shop.pass(day)
    shop.stripe.closeDispute(id, outcome)
  },
})

row('dispute_unseen', 'keep the access, and win', { ...disputed('won'), money: { ada: pro } })
row('dispute_unseen', 'keep the access, and lose', { ...disputed('lost'), money: {} })

row('order_stuck', 'dismiss an abandoned checkout', {
  app: running(sale),
  cause: (shop) => openOrder(shop, 'ada'),
  follow: (problem) => problem.dismiss(),
  money: {},
})

row('fulfilled_twice', 'serve what the second order lacks', {
  app: billing,
  async cause(shop) {
    const customer = shop.stripe.createCustomer({}).id
    const rest = shop.stripe.createPrice({ unitAmount: 3900 }).id
    const lines = [{ price: 'price_pack' }, { price: rest }]
    const { id } = shop.stripe.createInvoice({
      customer,
      lines,
      metadata: { hookledger: 'app:ada' },
    })
    const { paymentIntent } = await delivered(shop, shop.buy('ada', 'book', { customer }))
    shop.stripe.attachPayment(id, paymentIntent)
  },
  async follow(problem, shop) {
    problem.says(/which order the buyer meant/)
    await shop.cli('credits grant ada tokens 500 --key meant --reason advised')
    await problem.dismiss()
  },
  money: { ada: { book: 1, tokens: 500 } },
})

row('fulfilled_twice', 'serve a row whose payment billing has recorded', {
  app: billing,
  async cause(shop) {
    await shop.rows(`insert into shop.carts (id) values ('ada')`)
    const paymentIntentMetadata = { hookledger_order: 'shop:ada' }
    await delivered(shop, shop.buy('ada', 'book', { paymentIntentMetadata }))
    await shop.deploy({ kind: 'rows', options: { billing: { products } } })
  },
  async follow(problem, shop) {
    problem.says(/do not refund it. Check that the buyer was served once/)
    expect(await shop.money()).toEqual({ ada: { book: 1 } })
    await problem.dismiss()
  },
  money: { ada: { book: 1 } },
})

row('mirror_differs', 'reconcile', {
  app: billing,
  async cause(shop) {
    const { id } = await delivered(shop, shop.subscribe('ada'))
    await shop.skip(minute)
    shop.stripe.cancelSubscription(id)
    for (const event of shop.queued.splice(0)) shop.stripe.forget(event.id)
    return shop.stripe.fault({
      match: { path: `/v1/subscriptions/${id}` },
      respond: { status: 400, body: { error: { type: 'invalid_request_error' } } },
    })
  },
  async follow(problem, _shop, fault) {
    fault.remove()
    await problem.run(/^reconcile/)
    await problem.run(/^explain/, { more: problem.order_id })
  },
  money: { ada: { tokens: 1000 } },
})

const editSale = (shop, data) =>
  shop.edit(`update hookledger.fulfillment_effects set data = ${data} where effect_type = 'sale'`)

row('order_unreadable', 'explain it, and restore its rows', {
  app: billing,
  async cause(shop) {
    await delivered(shop, shop.buy('ada'))
    await editSale(shop, `data || jsonb_build_object('lines', 7, 'kept', data -> 'lines')`)
  },
  async follow(problem, shop) {
    const { stdout } = await problem.run(/^explain/, { more: problem.order_id })
    expect(stdout).toContain(problem.order_id)
    await editSale(shop, `data - 'kept' || jsonb_build_object('lines', data -> 'kept')`)
  },
  money: { ada: { book: 1 } },
})
