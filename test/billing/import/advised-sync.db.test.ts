// @module-tag slow
/** A sync that a problem advises gives only what was never given. */
import { describe, expect, it } from 'vitest'
import { keepTerms } from '../../../src/billing/import/keep-terms.ts'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { syncLines } from '../../../src/cli/format/import-text.ts'
import { markDelivered } from '../../../src/monitoring/manual-deliveries/delivered.ts'
import { products, useStore } from '../store.ts'

const openStore = useStore()
const apply = { reason: 'test', actor: 'test' }
const as = (subject) => ({ metadata: { hookledger: `app:${subject}` } })
const catalogue = (changes) => ({
  billing: {
    products: Object.fromEntries(
      Object.keys({ ...products, ...changes }).map((name) => [
        name,
        { ...products[name], ...changes[name] },
      ]),
    ),
  },
})

async function open(changes = {}) {
  const store = await openStore(catalogue(changes))
  return Object.assign(store, {
    change: (next) => store.deploy(catalogue(next)),
    sync: (options) => syncBilling(store.parts, options),
    credits: (subject, credit) => store.hookledger.billing.balance(subject, credit),
    access: () =>
      store.column(
        `select subject || ' ' || entitlement from entitlements where active order by 1`,
      ),
    async problems() {
      await store.deliver()
      await store.reconcile()
      return store.column(`select concat_ws(' ', kind, (select subject from orders o where o.order_id = f.order_id))
        from findings f where state = 'open' and kind ~ '_missing$|unknown_price' order by 1`)
    },
  })
}

describe('a renamed credit', () => {
  const renamed = { pack: { credits: { gems: 500 } } }
  const advised = { apply, grantCredits: true, problem: 'credit_missing' }

  async function afterRename() {
    const store = await open()
    for (const subject of ['ada', 'bob']) store.buy('pack', as(subject))
    await store.deliver()
    await store.hookledger.billing.spend({
      subject: 'ada',
      credit: 'tokens',
      amount: 400,
      key: 'job',
    })
    await store.change(renamed)
    store.clockMs += 5000
    store.buy('pack', as('eve'))
    expect(await store.problems()).toEqual(['credit_missing ada', 'credit_missing bob'])
    return store
  }

  it.each([advised, { apply, grantCredits: true }])('is not refilled by %j', async (options) => {
    const store = await afterRename()
    const report = await store.sync(options)
    expect(report.missing_credits).toMatchObject([
      { subject: 'ada', credits: '500 gems', spent: '400 of 500 tokens', skipped: true },
    ])
    expect([await store.credits('ada', 'gems'), await store.credits('bob', 'gems')]).toEqual([
      0, 500,
    ])
    await store.sync({ ...options, includeSkipped: true })
    expect([await store.credits('ada', 'gems'), await store.credits('bob', 'gems')]).toEqual([
      500, 500,
    ])
  })

  it('lists who has bought under the new name, and serves them once it is restored', async () => {
    const store = await afterRename()
    const preview = await store.sync({})
    expect(preview.renamed_credits).toMatchObject([
      { product: 'pack', from: 'tokens', to: 'gems', bought_since: [{ subject: 'eve' }] },
    ])
    expect(syncLines(preview).join('\n')).toMatch(
      /restore the name tokens.*\n.*gems \(1\):\n.*\(eve\)/,
    )
    await store.change({})
    expect(await store.problems()).toEqual(['credit_missing eve'])
    expect(await store.sync(advised)).toMatchObject({ renamed_credits: [], missing_credits: [] })
    const balances = ['ada', 'bob', 'eve'].map((subject) => store.credits(subject, 'tokens'))
    expect([await Promise.all(balances), await store.problems()]).toEqual([[100, 500, 500], []])
  })

  it('lists the first buyer if that webhook comes after the rename', async () => {
    const store = await open()
    store.buy('pack', as('ada'))
    const late = store.take()
    store.clockMs += 5000
    store.buy('pack', as('bob'))
    await store.deliver()
    await store.change(renamed)
    await store.deliver(late)
    expect((await store.sync({})).renamed_credits).toMatchObject([
      { from: 'tokens', to: 'gems', bought_since: [{ subject: 'ada' }] },
    ])
    await store.change({})
    expect((await store.sync({})).renamed_credits).toEqual([])
  })

  it('gives a subscriber only the periods that are unspent', async () => {
    const store = await open({ solo: { credits: { tokens: 500 } } })
    const { id } = store.subscribe('solo')
    await store.deliver()
    await store.hookledger.billing.spend({
      subject: 'ada',
      credit: 'tokens',
      amount: 500,
      key: 'job',
    })
    store.stripe.renewSubscription(id)
    await store.deliver()
    await store.change({ solo: { credits: { gems: 500 } } })
    expect(await store.problems()).toEqual(['credit_missing ada'])
    await store.sync(advised)
    expect(await store.credits('ada', 'gems')).toBe(500)
  })
})

it('gives a subscriber a new credit only for the present period, unlike a plain sync', async () => {
  const store = await open()
  const { clockMs } = store
  store.clockMs -= 40 * 86_400_000
  const { id } = store.subscribe('solo')
  store.clockMs = clockMs
  store.stripe.renewSubscription(id)
  await store.deliver()
  await store.change({ solo: { credits: { ...products.solo.credits, gems: 5 } } })
  expect(await store.problems()).toEqual(['credit_missing ada'])
  const report = await store.sync({ apply, grantCredits: true, problem: 'credit_missing' })
  expect(await store.credits('ada', 'gems')).toBe(5)
  expect([report.missing_credits, await store.problems()]).toEqual([[], []])
  await store.sync({ apply, grantCredits: true })
  expect(await store.credits('ada', 'gems')).toBe(10)
})

it('does not repeat a credit that the owner has given by hand', async () => {
  const store = await open()
  store.buy('lifetime')
  await store.deliver()
  await store.change({ lifetime: { credits: { tokens: 50 } } })
  const grant = { subject: 'ada', credit: 'tokens', amount: 50, key: 'sorry', ...apply }
  await store.hookledger.billing.grantCredits(grant)
  expect(await store.problems()).toEqual(['credit_missing ada'])
  const report = await store.sync({ apply, grantCredits: true, problem: 'credit_missing' })
  expect(report.missing_credits).toMatchObject([{ manual_grants: '50 tokens', skipped: true }])
  expect(await store.credits('ada', 'tokens')).toBe(50)
})

it('does not grant or report a credit of a sale that is marked as delivered', async () => {
  const store = await open()
  const [served] = ['ada', 'bob'].map((subject) => store.buy('lifetime', as(subject)))
  await store.deliver()
  const mark = () => markDelivered(store.parts, [served.paymentIntent], apply)
  await expect(mark()).rejects.toThrow('Hookledger has delivered it')
  await store.change({ lifetime: { credits: { tokens: 50 } } })
  expect(await store.problems()).toEqual(['credit_missing ada', 'credit_missing bob'])
  expect(await mark()).toHaveLength(1)
  expect(await store.problems()).toEqual(['credit_missing bob'])
  const balances = () => Promise.all(['ada', 'bob'].map((each) => store.credits(each, 'tokens')))
  const report = await store.sync({ apply, grantCredits: true })
  expect(syncLines(report).at(-1)).toContain('(ada): 50 tokens; marked as delivered by hand')
  expect([await balances(), await store.access(), await store.problems()]).toEqual([
    [0, 50],
    ['ada pro', 'bob pro'],
    [],
  ])
  await store.sync({ apply, grantCredits: true, includeSkipped: true })
  expect(await balances()).toEqual([50, 50])
})

it('lists the sales of an earlier amount, with the manual grants since', async () => {
  const store = await open({ pack: { credits: { tokens: 50 } } })
  for (const subject of ['ada', 'bob']) store.buy('pack', as(subject))
  store.stripe.refund({ paymentIntent: store.buy('pack', as('refunded')).paymentIntent })
  await store.deliver()
  await store.change({})
  const grant = { subject: 'bob', credit: 'tokens', amount: 450, key: 'rest', ...apply }
  await store.hookledger.billing.grantCredits(grant)
  const report = await store.sync({ apply })
  expect(report).toMatchObject({ changes: [], missing_credits: [] })
  expect(
    syncLines(report)
      .slice(2)
      .map((line) => line.replace(/^ *\S+ /, ''))
      .sort(),
  ).toEqual([
    '(ada): 50 tokens, now 500',
    '(bob): 50 tokens, now 500; given 450 tokens by hand since',
  ])
  expect(await store.credits('ada', 'tokens')).toBe(50)
})

describe('a sync for one problem', () => {
  const workshop = { ids: { stripe: 'workshop' }, entitlements: ['workshop'] }

  it('takes nothing from earlier buyers, and only one with lower does', async () => {
    const store = await open({ lifetime: { entitlements: ['pro', 'updates'] } })
    store.buy('lifetime')
    store.buy('workshop', as('bob'))
    await store.deliver()
    await store.change({ lifetime: { entitlements: ['pro', 'ai'] }, workshop })
    expect(await store.problems()).toEqual(['entitlement_missing ada', 'unknown_price bob'])
    await store.sync({ apply, problem: 'unknown_price' })
    expect(await store.access()).toEqual(['ada pro', 'ada updates', 'bob workshop'])
    const { changes } = await store.sync({ apply, problem: 'entitlement_missing' })
    expect(changes).toMatchObject([{ change: 'ai: 0 to 1' }])
    expect(await store.access()).toEqual(['ada ai', 'ada pro', 'ada updates', 'bob workshop'])
    expect(await store.problems()).toEqual([])
    await store.sync({ apply, lower: true })
    expect(await store.access()).toEqual(['ada ai', 'ada pro', 'bob workshop'])
  })

  it.each([
    [{ problem: 'entitlement_missing' }, ['ada ai', 'ada pro']],
    [{ problem: 'credit_missing', grantCredits: true }, ['ada pro']],
  ])('%j takes nothing from a sale with a refunded line', async (options, access) => {
    const store = await open()
    const { stripe } = store
    const lines = [{ price: 'price_lifetime' }, { price: 'price_bundle' }]
    const { id } = stripe.createInvoice({
      customer: stripe.createCustomer().id,
      lines,
      ...as('ada'),
    })
    const [, bundle] = stripe.payInvoice(id).lines.data
    stripe.createCreditNote({ invoice: id, line: bundle.id, refund: 3000 })
    await store.deliver()
    await store.change({ lifetime: { entitlements: ['ai'], credits: { tokens: 5 } } })
    expect([(await store.problems()).length, await store.access()]).toEqual([2, ['ada pro']])
    await store.sync({ apply, ...options })
    expect(await store.access()).toEqual(access)
  })

  it('ends the access of a line whose refund it is the first to see', async () => {
    const store = await open()
    const { stripe } = store
    const lines = [{ price: 'price_lifetime' }, { price: 'price_bundle' }]
    const { id } = stripe.createInvoice({
      customer: stripe.createCustomer().id,
      lines,
      ...as('ada'),
    })
    const [, bundle] = stripe.payInvoice(id).lines.data
    await store.deliver()
    await store.change({ lifetime: { credits: { tokens: 5 } } })
    expect(await store.problems()).toEqual(['credit_missing ada'])
    stripe.createCreditNote({ invoice: id, line: bundle.id, refund: 3000 })
    await store.sync({ apply, problem: 'credit_missing', grantCredits: true })
    expect(await store.access()).toEqual(['ada pro'])
  })

  it('leaves the buyers whose terms are kept, and the problems of another kind', async () => {
    const store = await open()
    store.buy('lifetime')
    await store.deliver()
    await store.change({ lifetime: { entitlements: ['pro', 'ai'], credits: { tokens: 5 } } })
    expect(await store.problems()).toHaveLength(2)
    await keepTerms(store.parts, { apply, problem: 'entitlement_missing' })
    expect(await store.problems()).toEqual(['credit_missing ada'])
    await store.sync({ apply, problem: 'entitlement_missing' })
    await store.sync({ apply, problem: 'credit_missing', grantCredits: true })
    expect([await store.access(), await store.credits('ada', 'tokens')]).toEqual([['ada pro'], 5])
  })

  it('serves a subscriber of an unknown price, with the credits of the invoice', async () => {
    const store = await open()
    const { solo, ...others } = catalogue({ solo: { credits: { tokens: 70 } } }).billing.products
    await store.deploy({ billing: { products: others } })
    store.subscribe('solo')
    await store.deliver()
    await store.change({ solo })
    await store.sync({ apply, problem: 'unknown_price' })
    expect([await store.access(), await store.credits('ada', 'tokens')]).toEqual([['ada pro'], 70])
    expect(await store.problems()).toEqual([])
  })
})
