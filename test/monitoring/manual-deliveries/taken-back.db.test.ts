// @module-tag slow
// @module-tag isolated
/** An undo or a settlement whose reason ends leaves no buyer unserved in silence, and serves none twice. */
import { describe, expect, it } from 'vitest'
import {
  isWinOrVoidedCredit,
  withoutSkipped,
} from '../../../src/billing/rules/sale/skipped-paid.ts'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'
import {
  alarms,
  broken,
  fix,
  give,
  hookOf,
  openBilling,
  replayHandler,
  settleAsEarlier,
  withHandler,
} from './apps.ts'

const { open } = useTable()
const once = { served: 1 }

async function failing(kind, app = {}) {
  const deploy = { serve: broken, ...app }
  const shop = await (kind === 'billing' ? openBilling(open, deploy) : open({ kind, ...deploy }))
  const sale = await shop.buy('ada', kind === 'billing' ? 'pack' : 'book')
  await shop.deliver()
  const answer = (flags = '--myself') => shop.cli(`payments delivered ${sale.id} ${flags}`.trim())
  return { shop, answer, ...sale }
}

async function refundAndSettle(shop, paymentIntent) {
  const refund = shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  const { id } = (await shop.findings('dead_event')).find((each) => each.order_id !== null)
  await shop.cli(`problems dismiss ${id} --refunded --reason refunded`)
  return refund
}

async function replaySettled(shop) {
  await settleAsEarlier(shop)
  await fix(shop)
  await shop.pass(16 * minute)
  expect(await findProblem(shop, 'sales_unserved')).toBeDefined()
  await shop.cli('replay --failed --include-settled')
  await shop.work()
}

async function expectEnd(shop, money) {
  await shop.pass(11 * minute)
  await shop.pass(day + hour)
  await shop.pass(2 * hour)
  expect([await shop.money(), await alarms(shop)]).toEqual([money, []])
}

it.each(['rows', 'sales', 'billing'])(
  'reports the failing undo of %s that an earlier release has settled',
  async (kind) => {
    const { shop, answer } = await failing(kind)
    await answer()
    await answer('--undo')
    await shop.work()
    await replaySettled(shop)
    await expectEnd(shop, { ada: { ...once, ...(kind === 'billing' && { tokens: 500 }) } })
  },
)

it.each(['rows', 'sales'])('settles the failing undo of %s after a refund', async (kind) => {
  const { shop, answer, paymentIntent } = await failing(kind)
  await answer()
  await answer('--undo')
  await shop.work()
  await refundAndSettle(shop, paymentIntent)
  await fix(shop)
  await expectEnd(shop, { stripe: { refunded: 4900 } })
})

it('reopens the handler of a settled order that a failed refund has fulfilled', async () => {
  const { shop, paymentIntent } = await failing('sales', { handler: broken, options: withHandler })
  const refund = await refundAndSettle(shop, paymentIntent)
  await fix(shop)
  await expectEnd(shop, { stripe: { refunded: 4900 } })
  shop.stripe.failRefund(refund.id)
  await shop.pass(11 * minute)
  await (await findProblem(shop, 'hook_fails')).run(/^replay/)
  await expectEnd(shop, { ada: once, handler: once })
})

/** The sale and its handler were settled, and the refund has then failed. */
async function settledInVain(kind) {
  const sale = await failing(kind, { handler: broken, options: withHandler })
  sale.shop.stripe.failRefund((await refundAndSettle(sale.shop, sale.paymentIntent)).id)
  await sale.shop.pass(11 * minute)
  return sale
}

it.each([
  ['--undo', { ...once, tokens: 500 }],
  ['--rest --given tokens=0', { tokens: 500 }],
])('reopens the handler of a settled sale of billing after %s', async (flags, ada) => {
  const { shop, answer } = await settledInVain('billing')
  await fix(shop)
  expect(await shop.money()).toEqual({})
  await answer(flags)
  await shop.pass(11 * minute)
  await (await findProblem(shop, 'hook_fails')).run(/^replay/)
  await (await findProblem(shop, 'refund_failed')).dismiss()
  await expectEnd(shop, { ada, handler: once })
})

it('does not run the handler of a settled sale whose work the owner has done', async () => {
  const { shop, answer } = await settledInVain('billing')
  await shop.serveByHand('handler')
  expect((await answer('--handler')).stdout).toContain('1 sale marked')
  await fix(shop)
  await answer('--undo')
  await shop.pass(11 * minute)
  await (await findProblem(shop, 'refund_failed')).dismiss()
  await expectEnd(shop, { ada: { ...once, tokens: 500 }, handler: once })
})

it('does not run the handler of a settled sale whose refund stands', async () => {
  const app = { handler: broken, options: withHandler }
  const { shop, paymentIntent, answer } = await failing('billing', app)
  await refundAndSettle(shop, paymentIntent)
  await fix(shop)
  await answer('--undo')
  await expectEnd(shop, { stripe: { refunded: 1000 } })
})

describe.each(['rows', 'sales', 'billing'])('a sale of %s is settled after --handler', (kind) => {
  async function settled() {
    const sale = await failing(kind, { handler: broken, options: withHandler })
    await sale.answer('--handler')
    const refund = await refundAndSettle(sale.shop, sale.paymentIntent)
    await fix(sale.shop)
    return { ...sale, refund }
  }

  it('keeps that answer when the refund fails, until its event is replayed by id', async () => {
    const { shop, answer, refund } = await settled()
    shop.stripe.failRefund(refund.id)
    await shop.pass(11 * minute)
    if (kind === 'billing') await answer('--undo')
    // The refund has closed a row, so its payment is held.
    for (const { id } of await shop.findings('payment_held'))
      await shop.cli(`repair apply ${id} --choice accept --reason paid`)
    await shop.pass(11 * minute)
    await fix(shop)
    const ada = { ...once, ...(kind === 'billing' && { tokens: 500 }) }
    expect(await shop.money()).toEqual({ ada })
    await replayHandler(shop)
    expect(await shop.money()).toEqual({ ada, handler: once })
  })
})

describe.each(['rows', 'sales', 'billing'])(
  'a reminder for the handler of a sale of %s',
  (kind) => {
    async function remindAfter(settle) {
      const sale = await failing(kind, { handler: broken, options: withHandler })
      const [{ id }] = await sale.shop.rows(`select finding_id as id from hookledger.findings
      join hookledger.inbox_events using (event_key) where event_type = 'checkout.session.completed'`)
      await settle(sale)
      await fix(sale.shop)
      const { stdout } = await sale.shop.cli(
        `problems dismiss ${id} --until 7d --reason seen --json`,
      )
      expect(JSON.parse(stdout)).toMatchObject({ settled: true })
      await fix(sale.shop)
      return sale.shop.money()
    }

    it('does not end its settlement by a refund', async () => {
      const money = await remindAfter((sale) => refundAndSettle(sale.shop, sale.paymentIntent))
      expect(Object.keys(money)).toEqual(['stripe'])
    })

    it('does not end its settlement by a recorded delivery', async () => {
      expect(Object.keys(await remindAfter(({ answer }) => answer('--handler')))).toEqual(['ada'])
    })
  },
)

it.each([
  ['settled', ({ shop, paymentIntent }) => refundAndSettle(shop, paymentIntent)],
  [
    'withheld',
    ({ shop, paymentIntent, answer }) => answer().then(() => shop.stripe.refund({ paymentIntent })),
  ],
])('grants a %s sale whose refund fails after the undo', async (_, refunding) => {
  const sale = await failing('billing')
  const { shop, answer } = sale
  const refund = await refunding(sale)
  await shop.deliver()
  await fix(shop)
  expect((await answer('--undo')).stderr).toBe('')
  await expectEnd(shop, { stripe: { refunded: 1000 } })
  shop.stripe.failRefund(refund.id)
  await shop.pass(11 * minute)
  await (await findProblem(shop, 'refund_failed')).dismiss()
  await expectEnd(shop, { ada: { ...once, tokens: 500 } })
})

it.each([
  ['a recorded delivery', ({ answer }) => answer('--handler'), ['ada']],
  ['a refund', (sale) => refundAndSettle(sale.shop, sale.paymentIntent), ['stripe']],
])('keeps a dismissed handler settled after %s and a reminder', async (_, answering, served) => {
  const sale = await failing('sales', { handler: broken, options: withHandler })
  const { shop } = sale
  const { id } = (await shop.findings('dead_event')).find((each) => each.order_id === null)
  await settleAsEarlier(shop, [{ id }])
  await answering(sale)
  await shop.cli(`problems dismiss ${id} --reason seen --until 7d`)
  await fix(shop)
  expect(Object.keys(await shop.money())).toEqual(served)
})

const other = { ids: { stripe: 'price_year' }, entitlements: ['pro'] }

async function unknownSale() {
  const shop = await openBilling(open, {}, { products: { other } })
  const sale = await shop.buy('ada', 'pack')
  await shop.deliver()
  expect(await shop.findings('unknown_price')).toHaveLength(1)
  return { shop, ...sale }
}

describe('the paid hook of a refunded sale is skipped, and a failed refund says so', () => {
  async function expectReported(shop, refund) {
    await expectEnd(shop, { stripe: { refunded: 1000 } })
    shop.stripe.failRefund(refund.id)
    await shop.pass(11 * minute)
    const problem = await findProblem(shop, 'refund_failed')
    problem.says(/paid hook has not run.+by hand/)
    await shop.serveByHand('ada')
    await problem.dismiss()
    await shop.cli('billing sync --apply')
    await expectEnd(shop, { ada: { ...once, tokens: 500 } })
    await shop.cli('audit')
  }

  it('after an undo and a sync', async () => {
    const { shop, answer, paymentIntent } = await failing('billing')
    const refund = await refundAndSettle(shop, paymentIntent)
    await fix(shop)
    await answer('--undo')
    await shop.cli('billing sync --apply')
    await expectReported(shop, refund)
  })

  it('after an undo of the rest', async () => {
    const { shop, answer, paymentIntent } = await failing('billing')
    await answer('--rest --given tokens=0')
    const refund = shop.stripe.refund({ paymentIntent })
    await shop.deliver()
    await fix(shop)
    await answer('--undo')
    await expectReported(shop, refund)
  })

  it('after the sync of its unknown price', async () => {
    const { shop, paymentIntent } = await unknownSale()
    const refund = shop.stripe.refund({ paymentIntent })
    await shop.deliver()
    await shop.deploy({ billing: hookOf(shop) })
    await shop.cli('billing sync --apply')
    await expectReported(shop, refund)
  })

  it('after the sync that adopts a foreign invoice', async () => {
    const shop = await openBilling(open, {}, { products: { other } })
    shop.buyers.add('ada')
    const { id } = shop.stripe.createInvoice({
      customer: shop.stripe.createCustomer({}).id,
      lines: [{ price: 'price_pack' }],
      metadata: { hookledger: 'app:ada' },
    })
    shop.stripe.payInvoice(id)
    await shop.deliver()
    const [{ payment }] = shop.stripe.all('invoice_payment')
    const refund = shop.stripe.refund({ paymentIntent: payment.payment_intent })
    await shop.deliver()
    expect(await shop.rows('select state from hookledger.orders')).toEqual([{ state: 'foreign' }])
    await shop.deploy({ billing: hookOf(shop) })
    await shop.cli('billing sync --apply')
    await expectReported(shop, refund)
  })
})

it.each([
  ['a voided credit', 'refundFailed', 'failed', { via: 'cn_1' }, true],
  ['a failed refund', 'refundFailed', 'failed', {}, false],
  ['an appeal', 'disputed', 'open', {}, false],
])('decides whether %s opens hook_withheld', (_, hook, status, data, expected) => {
  const effects = [{ type: 'refund', reference: 'r', data }]
  expect(isWinOrVoidedCredit({ hook, fact: { id: 'r', status } }, effects)).toBe(expected)
})

describe('the paid hook of a lost dispute is skipped, and a late win says so', () => {
  async function lose(shop, paymentIntent, amount) {
    const dispute = shop.stripe.openDispute({ paymentIntent, amount })
    await shop.deliver()
    shop.stripe.closeDispute(dispute.id, 'lost')
    await shop.deliver()
    return dispute
  }

  async function expectReported(shop, dispute) {
    await shop.cli('billing sync --apply')
    expect([(await shop.money()).ada, await shop.findings('hook_withheld')]).toEqual([
      undefined,
      [],
    ])
    shop.stripe.reverseDispute(dispute.id)
    await shop.pass(11 * minute)
    const problem = await findProblem(shop, 'hook_withheld')
    problem.says(/by hand/)
    await shop.serveByHand('ada')
    await problem.dismiss()
    await shop.cli('billing sync --apply')
    await expectEnd(shop, { ada: { ...once, tokens: 500 } })
    await shop.cli('audit')
  }

  it('after the sync of its unknown price', async () => {
    const { shop, paymentIntent } = await unknownSale()
    const dispute = await lose(shop, paymentIntent)
    await shop.deploy({ billing: hookOf(shop) })
    await expectReported(shop, dispute)
  })

  it('unless only a part was disputed', async () => {
    const { shop, paymentIntent } = await unknownSale()
    await lose(shop, paymentIntent, 100)
    await shop.deploy({ billing: hookOf(shop) })
    await shop.cli('billing sync --apply')
    expect((await shop.money()).ada).toEqual({ ...once, tokens: 450 })
  })

  it('also if a partial refund still ends the access', async () => {
    const { shop, paymentIntent } = await unknownSale()
    shop.stripe.refund({ paymentIntent, amount: 400 })
    const dispute = await lose(shop, paymentIntent, 600)
    await shop.deploy({ billing: { ...hookOf(shop), partialRefund: 'revoke' } })
    await shop.cli('billing sync --apply')
    shop.stripe.reverseDispute(dispute.id)
    await shop.pass(11 * minute)
    expect((await shop.money()).ada).toEqual({ tokens: 300 })
    expect(await shop.findings('hook_withheld')).toHaveLength(1)
  })

  it('also after a refund of the rest has failed and was made again', async () => {
    const { shop, paymentIntent } = await unknownSale()
    const refund = shop.stripe.refund({ paymentIntent, amount: 400 })
    const dispute = await lose(shop, paymentIntent, 600)
    await shop.deploy({ billing: hookOf(shop) })
    await shop.cli('billing sync --apply')
    shop.stripe.failRefund(refund.id)
    await shop.pass(11 * minute)
    shop.stripe.reverseDispute(dispute.id)
    shop.stripe.refund({ paymentIntent, amount: 400 })
    await shop.pass(11 * minute)
    expect(await shop.findings('hook_withheld')).toHaveLength(1)
  })

  it.each(['--myself', '--rest --given tokens=0'])('after an undo of %s', async (flags) => {
    const { shop, answer, paymentIntent } = await failing('billing')
    await answer(flags)
    await fix(shop)
    const dispute = await lose(shop, paymentIntent)
    await answer('--undo')
    await expectReported(shop, dispute)
  })
})

describe('a sync that is the first to see a refund', () => {
  async function hooksOfSync(shop, billing = {}) {
    const calls = []
    const note = ({ hook, items }) => void calls.push([hook, ...items.map((each) => each.product)])
    await shop.deploy({ billing: { ...billing, inTransaction: { paid: note, refunded: note } } })
    await shop.cli('billing sync --apply')
    await shop.deliver()
    return calls
  }

  it.each([
    [undefined, 'record pack × 1 (its payment has gone back)'],
    [400, 'grant pack × 1'],
  ])('says what the buyer gets after a stored refund of %s', async (amount, change) => {
    const { shop, paymentIntent } = await unknownSale()
    shop.stripe.refund({ paymentIntent, amount })
    await shop.deliver()
    await shop.deploy({ billing: hookOf(shop) })
    expect((await shop.cli('billing sync --apply')).stdout).toContain(change)
  })

  it('runs neither hook if the refund is whole', async () => {
    const { shop, paymentIntent } = await unknownSale()
    const refund = shop.stripe.refund({ paymentIntent })
    expect(await hooksOfSync(shop)).toEqual([])
    shop.stripe.failRefund(refund.id)
    await shop.pass(11 * minute)
    const problem = await findProblem(shop, 'refund_failed')
    problem.says(/paid hook has not run/)
  })

  it.each(['keep', 'revoke'])('runs both if it is partial, with %s', async (partialRefund) => {
    const { shop, paymentIntent } = await unknownSale()
    shop.stripe.refund({ paymentIntent, amount: 400 })
    expect(await hooksOfSync(shop, { partialRefund })).toEqual([
      ['paid', 'pack'],
      ['refunded', 'pack'],
    ])
  })

  it('runs the same hooks if a partial refund was stored before', async () => {
    const { shop, paymentIntent } = await unknownSale()
    shop.stripe.refund({ paymentIntent, amount: 400 })
    await shop.deliver()
    expect(await hooksOfSync(shop)).toEqual([
      ['paid', 'pack'],
      ['refunded', 'pack'],
    ])
    expect(await hooksOfSync(shop)).toEqual([])
  })

  it('takes back only the lines that were served earlier', () => {
    const pack = { product: 'pack', quantity: 1 }
    const refunded = { hook: 'refunded', items: [pack, pack] }
    expect(withoutSkipped(refunded, [{ hook: 'paid', items: [pack] }]).items).toEqual([pack])
  })
})

it('counts a reminder in bulk as unchanged if an answer has settled its problem', async () => {
  const app = { serve: undefined, handler: broken, options: withHandler }
  const { shop, answer } = await failing('sales', app)
  await answer('--handler')
  const api = await shop.api()
  const id = crypto.randomUUID()
  const { confirm } = await api.post('/bulk', {
    bulk_id: id,
    act: 'dismiss',
    filter: { states: ['dismissed'] },
    details: { until: new Date(Date.now() + day).toISOString() },
    reason: 'later',
  })
  await api.post(`/bulk/${id}/start`, { reason: 'later', confirm })
  await expect.poll(() => api.get(`/bulk/${id}`)).toMatchObject({ state: 'done' })
  expect(await api.get(`/bulk/${id}`)).toMatchObject({ done: 0, unchanged: 1 })
})

it.each(['sales', 'billing'])(
  'asks about the handler of a settled sale of %s that the owner serves after all',
  async (kind) => {
    const { shop, id, answer } = await settledInVain(kind)
    expect(await (await shop.api()).get('/takings/question', { sale: id })).toMatchObject({
      handlers: ['checkout.session.completed'],
    })
    for (const each of ['ada', 'handler']) await shop.serveByHand(each)
    expect((await answer()).stderr).toMatch(/does not stop the handler.* --handler\./)
    await answer('--handler')
    await shop.pass(11 * minute)
    await fix(shop)
    expect(await shop.money()).toEqual({ ada: once, handler: once })
  },
)

it('does not reopen the handler of a settled order that the owner has served', async () => {
  const { shop, answer } = await settledInVain('sales')
  for (const each of ['ada', 'handler']) await shop.serveByHand(each)
  await answer('--myself --handler')
  await shop.pass(11 * minute)
  await fix(shop)
  await expectEnd(shop, { ada: once, handler: once })
})

it('reports the failing undo of the rest that an earlier release has settled', async () => {
  const { shop, answer } = await failing('billing')
  await give(shop, 200)
  await answer('--rest --given tokens=200')
  await answer('--undo')
  await replaySettled(shop)
  await expectEnd(shop, { ada: { ...once, tokens: 700 } })
})

it('stops advising a delivery once the owner has served a settled sale', async () => {
  const { shop, paymentIntent, answer } = await failing('billing')
  const refund = await refundAndSettle(shop, paymentIntent)
  await fix(shop)
  shop.stripe.failRefund(refund.id)
  await shop.pass(11 * minute)
  await give(shop, 500)
  expect((await answer()).stdout).toContain('1 sale marked')
  expect((await answer()).stdout).toContain('nothing changed')
  await shop.pass(11 * minute)
  const problem = await findProblem(shop, 'refund_failed')
  expect(problem.advice).not.toContain('--undo')
  await problem.dismiss()
  await expectEnd(shop, { ada: { tokens: 500 } })
})

it('does not call an undo unfinished because of a handler that it never skipped', async () => {
  const app = { serve: undefined, handler: broken, options: withHandler }
  const { shop, answer } = await failing('billing', app)
  await answer('--myself')
  expect((await answer('--undo')).stderr).toBe('')
  expect(await shop.money()).toEqual({ ada: { ...once, tokens: 500 } })
})
