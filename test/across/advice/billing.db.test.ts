// @module-tag slow
// @module-tag isolated
/** The advice about subscriptions, credits and usage. */
import { expect } from 'vitest'
import { day, hour, minute, products } from './shop.ts'
import {
  billing,
  by,
  faulty,
  giveTokens,
  link,
  metered,
  selling,
  solo,
  subscribed,
  team,
} from './subscriber.ts'
import { useTable } from './table.ts'

const { row } = useTable()
const dismiss = (problem) => problem.dismiss()
/** For a cause that opens two problems, as a fault in the adapter also opens `record_differs`. */
async function dismissAll(problem, shop) {
  await shop.pass(day)
  for (const { id } of await shop.findings()) await problem.dismiss(id)
}

row('refund_failed', 'return it by bank transfer', {
  app: billing,
  async cause(shop) {
    const { paymentIntent } = await shop.buy('ada', 'book')
    await shop.deliver()
    const { id } = shop.stripe.refund({ paymentIntent, amount: 700 })
    await shop.deliver()
    shop.stripe.failRefund(id)
  },
  follow: dismiss,
  money: { ada: { book: 1 } },
})

row('paid_twice', 'keep both subscriptions', {
  app: billing,
  cause: (shop) => subscribed(shop).then(() => subscribed(shop)),
  follow: dismiss,
  money: { ada: { pro: 1, tokens: 2000 } },
})

row('refunded_but_running', 'leave the period as a gift', {
  app: billing,
  cause: async (shop) => shop.stripe.refund(shop.paymentOf(await subscribed(shop))),
  follow: dismiss,
  money: { ada: { pro: 1 }, stripe: { refunded: 2000 } },
})

row('wait_overdue', 'link the customer', {
  app: billing,
  cause: (shop) => subscribed(shop, 'solo', { metadata: {} }),
  follow(problem, shop, { customer }) {
    problem.says(/Link the customer/)
    return shop.hookledger.linkCustomer(shop.world.pool, {
      source: 'stripe',
      customer,
      subject: 'ada',
      ...by,
    })
  },
  money: { ada: solo },
})

row('credits_differ', 'grant the credits that are due', {
  app: faulty({ line: (each) => ({ ...each, share: 0.25 }) }),
  cause: (shop) => subscribed(shop, 'team'),
  follow: (problem, shop) => giveTokens(shop, 3000).then(() => dismissAll(problem, shop)),
  money: { ada: team },
})

row('record_differs', 'correct the credits', {
  app: faulty({ line: (each) => ({ ...each, quantity: 2, amount: 2000, total: 2000 }) }),
  cause: (shop) => shop.buy('ada', 'pack'),
  async follow(problem, shop) {
    problem.says(/takeBackCredits/)
    await shop.billing.takeBackCredits({
      subject: 'ada',
      credit: 'tokens',
      amount: 500,
      key: 'fix',
      ...by,
    })
    await problem.dismiss()
  },
  money: { ada: { tokens: 500 } },
})

row('quantity_differs', 'leave it as intended', {
  app: faulty({
    read: (each) => ({ ...each, items: each.items.map((item) => ({ ...item, quantity: 5 })) }),
  }),
  cause: (shop) => subscribed(shop, 'team'),
  follow: dismissAll,
  money: { ada: { ...team, seats: 5 } },
})

row('access_missing', 'give the paid time by hand', {
  app: faulty({ read: (each) => ({ ...each, status: 'paused', bills: [] }) }),
  cause: subscribed,
  async follow(problem, shop) {
    await problem.run(/^grant/, { more: 'ada --entitlement pro --until 30d --reason advised' })
    await dismissAll(problem, shop)
  },
  money: { ada: solo },
})

row('balance_unbacked', 'clear the balance', {
  app: billing,
  async cause(shop) {
    const subscription = await subscribed(shop, 'team')
    const payment = shop.paymentOf(subscription)
    shop.stripe.changeSubscription(subscription.id, { price: 'price_solo', proration: 'invoice' })
    shop.stripe.refund(payment)
    await shop.deliver()
    shop.stripe.cancelSubscription(subscription.id)
  },
  follow: dismiss,
  money: { stripe: { refunded: 8000 } },
})

row('cancellation_failed', 'refund what was charged', {
  app: billing,
  async cause(shop) {
    const { id } = await subscribed(shop, 'team')
    shop.stripe.renewSubscription(id, { early: true, outcome: 'failed' })
    await shop.deliver()
    await shop.billing.cancel({ subject: 'ada', key: 'bye' })
    await shop.pass(11 * minute)
    shop.stripe.payInvoice(shop.stripe.find('subscription', id).latest_invoice)
    return `stripe:sale:${shop.stripe.find('subscription', id).latest_invoice}`
  },
  async follow(problem, shop, order) {
    await shop.deploy({ billing: { operatorActions: ['refund'] } })
    await problem.run(/^billing refund/, { more: `${order} --apply --key back --reason advised` })
  },
  money: { ada: { tokens: 4000 }, stripe: { refunded: 8000 } },
})

row('credits_unusable', 'give the lost credits', {
  app: billing,
  failsAudit: true,
  async cause(shop) {
    await shop.buy('ada', 'pack')
    await shop.deliver()
    await shop.edit('update hookledger.credit_lots set frozen = true')
  },
  async follow(problem) {
    await problem.run(/^credits grant/, { more: 'ada tokens 500 --key gift --reason advised' })
    await problem.dismiss()
  },
  money: { ada: { tokens: 500 } },
})

row('price_unsellable', 'stop selling it', {
  app: billing,
  async cause(shop) {
    await shop.buy('ada', 'book')
    shop.stripe.updatePrice('price_book', { active: false })
  },
  follow(problem) {
    problem.says(/dismiss with --until 2100-01-01/)
    return problem.run(/^problems dismiss/, {
      more: `${problem.id} --until 2100-01-01 --reason advised`,
    })
  },
  money: { ada: { book: 1 } },
})

row('deleted_there', 'end the access', {
  app: billing,
  async cause(shop) {
    const { id } = await subscribed(shop)
    const fault = shop.stripe.fault({
      match: { path: `/v1/subscriptions/${id}` },
      respond: {
        status: 404,
        body: { error: { type: 'invalid_request_error', code: 'resource_missing' } },
      },
    })
    await shop.edit(`set local search_path = hookledger; with deletion as (
        insert into evidence (order_id, source_id, kind, object_id, number, workflow, is_found, requested_at, body_sha256, body_bytes)
        select order_id, source_id, kind, object_id, sent + 1, workflow, false, now(), '', 0 from looked_at where kind = 'subscription' returning *)
      update looked_at l set sent = d.number, answered = d.number, evidence_id = d.evidence_id, answered_at = now() - interval '1 hour'
      from deletion d where l.order_id = d.order_id`)
    return { id, fault }
  },
  async follow(problem, shop, { id, fault }) {
    await problem.run(/^repair/, { fill: { PROBLEM: problem.id, STATE: 'ended' } })
    expect(await shop.hookledger.entitlements('ada')).toEqual([])
    // The simulator cannot delete a subscription, and would go on listing this one as active.
    fault.remove()
    shop.stripe.cancelSubscription(id)
  },
  money: { ada: { tokens: 1000 } },
})

row('unknown_price', 'add the price and sync, which lowers nobody’s access', {
  app: {
    ...billing,
    ...selling({ book: { ...products.book, entitlements: ['book', 'updates'] } }),
  },
  async cause(shop) {
    await shop.buy('bob').then(() => shop.deliver())
    await shop.deploy(selling({}))
    await shop.buy('ada', 'gold')
  },
  async follow(problem, shop) {
    problem.says(/If you have given its credits .* --rest", which skips that hook/)
    await shop.deploy(selling({ gold: { ids: { stripe: 'price_gold' }, entitlements: ['gold'] } }))
    await problem.run(/^billing sync/)
  },
  money: { ada: { gold: 1 }, bob: { book: 1, updates: 1 } },
})

row('entitlement_missing', 'give it to earlier buyers', {
  app: billing,
  async cause(shop) {
    await shop.buy('ada').then(() => shop.deliver())
    await shop.deploy(selling({ book: { ...products.book, entitlements: ['book', 'updates'] } }))
  },
  follow: (problem) => problem.run(/^billing sync --apply/),
  money: { ada: { book: 1, updates: 1 } },
})

row('credit_missing', 'sync after a rename, which refills nothing that was spent', {
  app: billing,
  async cause(shop) {
    await shop.buy('ada', 'pack').then(() => shop.deliver())
    await shop.billing.spend({ subject: 'ada', credit: 'tokens', amount: 400, key: 'job' })
    await shop.deploy(selling({ pack: { ...products.pack, credits: { gems: 500 } } }))
  },
  async follow(problem, shop) {
    await problem.run(/^billing sync --grant-credits/)
    problem.says(/restore its name/)
    await shop.deploy(selling({}))
  },
  money: { ada: { tokens: 100 } },
})

const report = (shop) =>
  shop.billing.report({ subject: 'ada', meter: 'events', amount: 30, key: 'job' })

/** Nothing runs until the invoice is final. The late units are then missing from it, which opens both problems. */
const lateUsage = {
  app: billing,
  async cause(shop) {
    await link(shop, await metered(shop))
    await report(shop)
    await shop.skip(31 * day + 3 * hour)
  },
  follow: dismissAll,
  money: { ada: { pro: 1, tokens: 2000 } },
}

row('usage_late', 'invoice the units', lateUsage)
row('usage_mismatch', 'invoice the difference', lateUsage)

row('usage_withheld', 'link the customer and invoice the units', {
  app: billing,
  async cause(shop) {
    const subscription = await metered(shop)
    await report(shop)
    return subscription
  },
  follow: (problem, shop, subscription) => link(shop, subscription).then(() => problem.dismiss()),
  money: { ada: solo },
})

row('unlisted_fee', 'say once that it is a fee', {
  app: { kind: 'billing' },
  async cause(shop) {
    const product = shop.stripe.createProduct({ id: 'prod_plan', name: 'Plan' }).id
    const terms = { product, unitAmount: 1000 }
    shop.stripe.createPrice({ ...terms, id: 'price_plan', interval: 'month' })
    const solo = { ids: { stripe: product }, credits: { tokens: 1000 } }
    await shop.deploy({ billing: { products: { solo } } })
    const fee = { oneTime: [{ price: shop.stripe.createPrice(terms).id }] }
    for (const buyer of ['ada', 'bob']) shop.subscribe(buyer, 'plan', fee)
    return fee
  },
  async follow(problem, shop, fee) {
    await problem.dismiss()
    shop.subscribe('eve', 'plan', fee)
  },
  money: { ada: { tokens: 1000 }, bob: { tokens: 1000 }, eve: { tokens: 1000 } },
})
