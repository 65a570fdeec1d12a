// @module-tag slow
// @module-tag isolated
/** The two choices of an answer for billing. */
import { expect, it } from 'vitest'
import { audit } from '../../../src/operator/audit/audit.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { day, hour, minute, products } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import {
  alarms,
  booked,
  broken,
  fix,
  give,
  openBilling,
  remindAll,
  settleAsEarlier,
  spend,
} from './apps.ts'

const { open } = useTable()
const answer = (shop, id, flags) => shop.cli(`payments delivered ${id} ${flags}`.trim())
const rest = (shop, id, given) => answer(shop, id, `--rest --given tokens=${given}`)
const sync = 'billing sync --apply --problem unknown_price'
const refusal = async (shop, line) => (await shop.cli(line, { mayFail: true })).stderr
const withGold = (shop) => {
  const gold = { ids: { stripe: 'price_gold' }, credits: { tokens: 9000 } }
  return { billing: { ...shop.app.billing, products: { ...products, gold } } }
}

async function failing(price = 'pack') {
  const shop = await openBilling(open, { serve: broken })
  const sale = await shop.buy('ada', price)
  await shop.deliver()
  return { shop, ...sale }
}

async function expectLasting(shop, money) {
  expect(await shop.money(), 'at once').toEqual(money)
  await fix(shop)
  await shop.cli('billing sync --apply')
  await shop.pass(day + hour)
  const { checks } = await audit(partsOf(shop.hookledger).database())
  expect([await shop.money(), await alarms(shop), checks.filter(({ holds }) => !holds)]).toEqual([
    money,
    [],
    [],
  ])
}

it('gives a yearly subscriber the other eleven months', async () => {
  const { shop, id, invoice } = await failing('year')
  await give(shop, 3000)
  const api = await shop.api()
  expect(await api.get('/takings/question', { sale: `stripe:sale:${invoice}` })).toMatchObject({
    feature: 'billing',
    gives: ['3000 tokens', '33000 tokens in 11 later months'],
    credits: ['tokens'],
    manual_grants: ['3000 tokens (ticket)'],
    refunded: false,
  })
  const { problems } = await api.get('/subjects/ada/summary')
  expect(problems).toMatchObject([{ unserved: [`stripe:sale:${invoice}`] }])
  expect((await shop.cli('explain ada')).stdout).toContain('a bad deploy')

  expect((await answer(shop, id, '--myself')).stderr).toContain(
    'will not get 3000 tokens, 33000 tokens in 11 later months',
  )
  const { stderr } = await rest(shop, id, 3000)
  expect(stderr).toMatch(/taken back the 3000 tokens.*\n.*are a gift/)
  expect((await shop.cli(`explain ${invoice}`)).stdout).toMatch(
    /marked as delivered by \S+ on 20\d\d.* given the rest/,
  )
  await expectLasting(shop, { ada: { pro: 1, tokens: 3000 } })
  expect(await shop.rows('select upcoming::int from hookledger.credit_balances')).toEqual([
    { upcoming: 33_000 },
  ])
})

it('does not take the second month for an advance on the first', async () => {
  const { shop, id } = await failing('year')
  await give(shop, 3000)
  await spend(shop, 3000)
  await shop.skip(40 * day)
  expect((await rest(shop, id, 3000)).stderr).toContain('The other 3000 were not taken')
  expect(await shop.money()).toEqual({ ada: { pro: 1, tokens: 3000 } })
})

it('takes a spent advance from the sale, so that a refund leaves the usual debt', async () => {
  const { shop, id, paymentIntent } = await failing()
  await give(shop, 500)
  await spend(shop, 400)
  await rest(shop, paymentIntent, 500)
  expect((await rest(shop, id, 500)).stdout).toContain('nothing changed')
  expect((await answer(shop, id, '')).stdout).toContain('nothing changed')
  await expectLasting(shop, { ada: { tokens: 100 } })
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  expect((await shop.money()).ada).toEqual({ tokens: -400 })
})

it('makes no debt, and reports the remainder', async () => {
  const { shop, id } = await failing()
  await give(shop, 800)
  await spend(shop, 700)
  expect((await rest(shop, id, 800)).stderr).toMatch(/600 of the 800 tokens.*The other 200/)
  await expectLasting(shop, {})
})

it('changes nothing for a missing, wrong or late number', async () => {
  const { shop, id } = await failing()
  for (const [flags, error] of [
    ['--rest', '--given tokens=NUMBER'],
    ['--rest --given tokens=-1', 'not a number'],
    ['--rest --given tokens=', 'not a number'],
    ['--rest --given coins=5', 'no credit "coins"'],
    ['--given tokens=5', 'needs --rest'],
    ['--rest --myself --given tokens=5', 'either'],
  ])
    expect(await refusal(shop, `payments delivered ${id} ${flags}`)).toContain(error)
  expect(await shop.rows('select from hookledger.hand_deliveries')).toEqual([])
  await rest(shop, id, 0)
  for (const flags of ['--rest --given tokens=5', '--myself'])
    expect(await refusal(shop, `payments delivered ${id} ${flags}`)).toContain(
      'billing has granted',
    )
  await expectLasting(shop, { ada: { tokens: 500 } })
})

it.each([
  [false, { ada: { tokens: 700, served: 1 } }],
  [true, { ada: { tokens: 200 }, stripe: { refunded: 1000 } }],
])(
  'returns the deducted credits on --undo, and runs paid once unless refunded is %s',
  async (isRefunded, money) => {
    const { shop, id, paymentIntent } = await failing()
    await give(shop, 200)
    await rest(shop, id, 200)
    await fix(shop)
    if (isRefunded) shop.stripe.refund({ paymentIntent })
    await shop.deliver()
    await answer(shop, id, '--undo')
    await answer(shop, id, '--undo')
    await expectLasting(shop, money)
    expect(await shop.rows('select from hookledger.sale_reviews')).toEqual([])
  },
)

it.each([
  ['the rest', '--rest --given tokens=500', { ada: { tokens: 500 } }],
  ['an undo', '--undo', { ada: { tokens: 1000, served: 1 } }],
])('has reconciliation finish %s if the provider is down', async (_, flags, money) => {
  const { shop, id } = await failing()
  await give(shop, 500)
  await answer(shop, id, '--myself')
  await fix(shop)
  const fault = shop.stripe.fault({
    respond: { status: 401, body: { error: { type: 'invalid_request_error' } } },
  })
  expect((await answer(shop, id, flags)).stderr).toMatch(/has not granted|not done yet/)
  fault.remove()
  await shop.pass(11 * minute)
  await shop.work()
  await expectLasting(shop, money)
})

it('takes back the advance on an unknown price only when that is granted', async () => {
  const shop = await openBilling(open, { serve: broken })
  const { id } = await shop.buy('ada', 'pack', {
    lines: [{ price: 'price_pack' }, { price: 'price_gold' }],
  })
  await shop.deliver()
  await give(shop, 9500)
  await spend(shop, 9000)
  expect((await rest(shop, id, 9500)).stderr).toContain('not in the catalogue')
  expect([await shop.money(), await shop.findings()]).toMatchObject([
    { ada: { tokens: 500 } },
    [{ kind: 'unknown_price' }],
  ])
  await shop.deploy(withGold(shop))
  await shop.pass(11 * minute)
  await shop.work()
  await expectLasting(shop, { ada: { tokens: 500 } })
})

it('keeps the problem of a sale without a user until the rest can be given', async () => {
  const shop = await openBilling(open)
  const customer = shop.stripe.createCustomer({}).id
  const { id } = await shop.buy('ada', 'pack', { metadata: {}, customer })
  await shop.pass(11 * minute)
  await give(shop, 500)
  await answer(shop, id, '--myself')
  expect([await booked(shop), await shop.findings()]).toEqual([1, []])
  expect((await rest(shop, id, 500)).stderr).toContain('has not granted')
  await shop.pass(11 * minute)
  expect(await shop.findings()).toMatchObject([{ kind: 'wait_overdue' }])
  await shop.cli(`subject link ${customer} ada --source stripe --reason found`)
  await shop.work()
  await expectLasting(shop, { ada: { tokens: 500 } })
})

it('reports an answer whose rest a shared account takes for another app’s', async () => {
  const shop = await openBilling(open, {}, { sharedAccount: true, subject: () => 'ada' })
  const { id } = await shop.buy('ada', 'gold', { metadata: {} })
  await shop.deliver()
  await rest(shop, id, 0)
  await shop.pass(11 * minute)
  expect(await shop.findings()).toMatchObject([{ evidence: { found: 'unlisted' } }])
  await shop.deploy(withGold(shop))
  await shop.cli('reconcile')
  await expectLasting(shop, { ada: { tokens: 9000 } })
})

it('asks only for the user of such a sale once its price is listed', async () => {
  const shop = await openBilling(open, {}, { sharedAccount: true })
  const customer = shop.stripe.createCustomer({}).id
  const { id } = await shop.buy('ada', 'gold', { metadata: {}, customer })
  await shop.deliver()
  await shop.deploy(withGold(shop))
  await rest(shop, id, 0)
  await shop.pass(2 * hour)
  expect(await shop.findings()).toMatchObject([{ kind: 'wait_overdue' }])
  await shop.cli(`subject link ${customer} ada --source stripe --reason found`)
  await shop.work()
  await expectLasting(shop, { ada: { tokens: 9000 } })
})

it('counts the sale as billing’s own when its product gains a credit', async () => {
  const { shop, id } = await failing()
  await rest(shop, id, 0)
  const pack = { ...products.pack, credits: { tokens: 500, images: 5 } }
  await shop.deploy({ billing: { ...shop.app.billing, products: { ...products, pack } } })
  await shop.pass(day + hour)
  expect(await shop.findings()).toMatchObject([{ kind: 'credit_missing' }])
  await shop.cli('billing sync --grant-credits --apply --problem credit_missing')
  await expectLasting(shop, { ada: { tokens: 500, images: 5 } })
})

it.each(['', ' --until 30d'])(
  'includes an unknown price that is dismissed%s in the advised sync',
  async (until) => {
    const shop = await openBilling(open)
    await shop.buy('ada', 'gold')
    await shop.deliver()
    await (until ? remindAll(shop, '30d') : settleAsEarlier(shop))
    await shop.deploy(withGold(shop))
    await shop.cli('billing sync --apply --problem unknown_price')
    expect(
      await shop.rows(`select state from hookledger.findings where kind = 'unknown_price'`),
    ).toEqual([{ state: 'closed' }])
    await expectLasting(shop, { ada: { tokens: 9000, served: 1 } })
  },
)

it.each([
  ['the sale', (shop, id) => rest(shop, id, 9000), { tokens: 9000 }],
  ['a gift', (shop) => shop.cli(`${sync} --include-skipped`), { tokens: 18_000, served: 1 }],
])('reopens a settled unknown price until manual credits are called %s', async (_, say, ada) => {
  const shop = await openBilling(open)
  const { id } = await shop.buy('ada', 'gold')
  await shop.deliver()
  await give(shop, 9000)
  await settleAsEarlier(shop)
  await shop.deploy(withGold(shop))
  for (const isPostponed of [false, false, true]) {
    if (isPostponed) await remindAll(shop, '3d')
    const { code, stdout } = await shop.cli(sync)
    expect([code, stdout, await shop.findings(), await shop.money()]).toMatchObject([
      3,
      expect.stringMatching(/--rest.*--include-skipped/),
      [{ kind: 'unknown_price' }],
      { ada: { tokens: 9000 } },
    ])
  }
  await say(shop, id)
  await expectLasting(shop, { ada })
})

/** The owner has given the credits of an unknown price, and settled its problem. It is listed now. */
async function settledPrice(session = {}, before = async (_shop, _id) => {}) {
  const shop = await openBilling(open, {}, { subject: ({ reference }) => reference })
  const { id } = await shop.buy('ada', 'gold', session)
  await shop.deliver()
  await give(shop, 9000)
  await settleAsEarlier(shop)
  await before(shop, id)
  await shop.deploy(withGold(shop))
  return { shop, id }
}

it('reopens the settled unknown price of a sale that has no subject yet', async () => {
  const { shop, id } = await settledPrice({ metadata: {}, clientReferenceId: 'ada' })
  expect([(await shop.cli(sync)).code, await shop.money()]).toEqual([3, { ada: { tokens: 9000 } }])
  await rest(shop, id, 9000)
  await expectLasting(shop, { ada: { tokens: 9000 } })
})

it('grants such a sale if its product gives no credits', async () => {
  const { shop } = await settledPrice({ metadata: {}, clientReferenceId: 'ada' })
  const gold = { ids: { stripe: 'price_gold' }, entitlements: ['gold'] }
  await shop.deploy({ billing: { ...shop.app.billing, products: { ...products, gold } } })
  expect((await shop.cli(sync)).code).toBe(0)
  await expectLasting(shop, { ada: { gold: 1, tokens: 9000, served: 1 } })
})

it('does not ask again about a settled unknown price that has an answer', async () => {
  const { shop } = await settledPrice({}, (each, id) => rest(each, id, 9000))
  expect((await shop.cli(sync)).code).toBe(0)
  await expectLasting(shop, { ada: { tokens: 9000 } })
})

it('warns in the plan and the result of a plain sync that grants such a sale', async () => {
  const { shop } = await settledPrice()
  for (const line of ['billing sync', 'billing sync --apply'])
    expect(await shop.cli(line)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('may give them twice'),
    })
  expect(await shop.money()).toEqual({ ada: { tokens: 18_000, served: 1 } })
})

it('grants an unknown price that was never settled on top of manual credits', async () => {
  const shop = await openBilling(open)
  await shop.buy('ada', 'gold')
  await shop.deliver()
  await give(shop, 100, 'apology')
  await shop.deploy(withGold(shop))
  expect((await shop.cli(sync)).code).toBe(0)
  await expectLasting(shop, { ada: { tokens: 9100, served: 1 } })
})

it.each(['--myself', '--rest --given tokens=0'])(
  'runs paid for the subject that remains of a merge, when %s is taken back',
  async (flags) => {
    const { shop, id, paymentIntent } = await failing()
    const told = []
    const tell = ({ subject }) => void told.push(subject)
    const afterCommit = { paid: tell, refunded: tell }
    await answer(shop, id, flags)
    await shop.deploy({ serve: undefined, billing: { ...shop.app.billing, afterCommit } })
    await shop.cli('subject merge ada team --reason joined')
    await answer(shop, id, '--undo')
    await expectLasting(shop, { team: { tokens: 500, served: 1 } })
    shop.stripe.refund({ paymentIntent })
    await shop.deliver()
    expect(told).toEqual(['team', 'team'])
  },
)

it('claims no remainder once the buyer is erased', async () => {
  const subject = 'user:ada-lovelace'
  const shop = await openBilling(open, { serve: broken })
  const { id } = await shop.buy(subject, 'pack')
  await shop.deliver()
  await give(shop, 200, 'ticket', subject)
  await rest(shop, id, 200)
  await shop.cli(`erase ${subject} --apply --confirm ${subject} --reason asked`)
  expect((await shop.cli(`explain ${id}`)).stdout).toContain('Billing has given the rest.\n')
})
