// @module-tag slow
import express from 'express'
import { Hono } from 'hono'
import { expect, it } from 'vitest'
import { routes } from '../../../src/web/buyer/routes.ts'
import { listen } from '../../across/cases/case-stripe.ts'
import { mount, offers, origin, useShop } from './shop.ts'

const open = useShop()
const bodies = {
  checkout: { product: 'pack' },
  confirm: { id: 'cs_none' },
  quote: { product: 'plus', quantity: 3 },
  change: { product: 'plus', quantity: 3, key: 'k', dueNow: 9999 },
  cancel: { key: 'k' },
  resume: { key: 'k' },
  keep: { key: 'k' },
  portal: {},
  'top-up': { product: 'pack', on: true },
}
const traces = async ({ store, stripe }) => [
  await store.column('select count(*) from operator_acts'),
  ...['event', 'checkout.session'].map((kind) => stripe.all(kind).length),
]

it("refuses a visitor, a member, another team's manager and a foreign origin on every route", async () => {
  const shop = await open()
  const { ask, agreed, subscribe } = shop
  const { latest_invoice } = await subscribe('ada')
  await subscribe('bob', { quantity: 7 })
  const { body: session } = await shop.post('ada', 'checkout', bodies.checkout)
  shop.stripe.completeSession(session.id)
  const before = await traces(shop)
  for (const name of Object.keys(routes)) {
    const [method, path] = name.split(' /')
    const body = method === 'POST' ? await agreed('ada', bodies[path]) : undefined
    const status = async (who, headers?) => (await ask(who, path, body, headers)).status
    const isOpen = path === 'account' || path === 'confirm'
    expect(
      [await status(''), await status('team:undefined'), await status('ada/member')],
      name,
    ).toEqual([401, 401, isOpen ? 200 : 403])
    expect(await status('bob'), name).toBe(body && !isOpen ? 409 : 200)
    if (!body) expect((await ask('bob', `${path}?subject=ada`)).status).toBe(400)
    else {
      for (const headers of [
        { origin: 'https://proxy.example' },
        { origin: 'null' },
        { 'sec-fetch-site': 'same-site' },
      ])
        expect(await status('ada', headers), name).toBe(403)
      expect(await status('ada', { 'content-type': 'text/plain' }), name).toBe(415)
      expect((await ask('ada', path)).status).toBe(404)
    }
  }
  expect((await ask('bob', 'confirm', { id: session.id })).body).toEqual({ outcome: 'unknown' })
  expect(
    JSON.stringify((await ask('bob', `invoices?cursor=${latest_invoice}`)).body),
  ).not.toContain('6000')
  for (const [authorize, status] of [
    [() => Promise.reject(new Error('expired session')), 401],
    [() => ({ subject: 'ada', canManage: 'true' }), 403],
  ])
    expect((await mount(shop.store.hookledger, { authorize }).ask('', 'invoices')).status).toBe(
      status,
    )
  expect(await traces(shop)).toEqual(before)
})

it('gives 400 for any other field and for what is not on offer, and records nothing', async () => {
  const shop = await open()
  await shop.subscribe('ada')
  const before = await traces(shop)
  const { revision } = await shop.agreed('ada')
  const expectRefused = async (path, body) =>
    expect(
      await mount(shop.store.hookledger).ask('ada', path, body),
      `${path} ${JSON.stringify(body)}`,
    ).toMatchObject({ status: 400, body: { code: 'HKL_API_INPUT_INVALID' } })
  const fields =
    'subject subscription when prorate coupon promotionCode endTrial params allowLoss successUrl returnUrl __proto__'
  for (const [path, body] of Object.entries(bodies)) {
    for (const field of fields.split(' '))
      await expectRefused(path, { ...body, revision, [field]: 'now' })
    for (const text of ['', '[]', 'null', '{', JSON.stringify({ ...body, revision }).padEnd(4097)])
      await expectRefused(path, text)
  }
  for (const choice of [
    { product: 'secret' },
    { product: 'constructor' },
    { product: 'a\0' },
    { product: 'base', price: 'base_private_monthly', quantity: 1 },
    { product: 'base', quantity: 2 },
    { product: 'plus', price: 'plus_retired_monthly' },
    ...[0, 1.5, 51, '2'].map((quantity) => ({ product: 'plus', quantity })),
    ...[{ servers: 4 }, { secret: 1 }, { events: 0 }].map((addOns) => ({
      product: 'plus',
      addOns,
    })),
  ])
    for (const path of ['checkout', 'quote', 'change'])
      await expectRefused(path, { ...bodies[path], ...choice, revision })
  await expectRefused('top-up', { product: 'plus', on: true, revision })
  expect((await shop.post('ada', 'checkout', { product: 'base' })).status).toBe(409)
  expect(await traces(shop)).toEqual(before)
})

it('gives 400 for a malformed value or query, and records nothing', async () => {
  const shop = await open()
  await shop.subscribe('ada')
  const before = await traces(shop)
  const { revision } = await shop.agreed('ada')
  const posts = [
    ['checkout', { embedded: true }],
    ['checkout', { revision: undefined }],
    ...[0, null, 2 ** 53].map((shownQuantity) => ['checkout', { shownQuantity }]),
    ...['', 7].map((id) => ['confirm', { id }]),
    ['quote', { cancel: true }],
    ...[-1, '9999', undefined].map((dueNow) => ['change', { dueNow }]),
    ...['', 'k'.repeat(256), '\ud800'].map((key) => ['resume', { key }]),
    ...['a\0', '\ud800', 'a'.repeat(501), {}].map((feedback) => ['cancel', { feedback }]),
    ['portal', { flow: 'subscription_cancel' }],
    ['top-up', { on: 'true' }],
  ].map(([path, bad]) => [path, { ...bodies[path], revision, ...bad }])
  const reads = ['account', 'statement', 'invoices'].map((path) => `${path}?subject=bob`)
  const cursors = ['', '%00', 'in_none'].map((cursor) => `invoices?cursor=${cursor}`)
  for (const [path, body] of [...posts, ...[...reads, ...cursors].map((path) => [path])]) {
    const { status, body: answer } = await mount(shop.store.hookledger).ask('ada', path, body)
    expect
      .soft(`${status} ${answer.code}`, `${path} ${JSON.stringify(body)}`)
      .toMatch(/^400 HKL_\w+_INVALID$/)
  }
  expect(await traces(shop)).toEqual(before)
})

it('lists only what is on offer, with tiers and exponents', async () => {
  const { body, headers } = await (await open()).ask('', 'offers')
  expect(JSON.stringify(body)).not.toMatch(/secret|private|retired|forever/)
  expect(body.offers[2].with[0].prices).toMatchObject([
    {
      exponent: 2,
      tiers: [
        { upTo: 10_000, unitAmount: 0 },
        { upTo: null, unitAmount: 0.5 },
      ],
    },
  ])
  expect(headers.get('cache-control')).toContain('public')
})

it.each([
  ['more seats', {}, { product: 'plus', quantity: 3 }, 'now'],
  ['a longer interval', {}, { product: 'plus', price: 'plus_yearly' }, 'now'],
  ['an add-on', {}, { product: 'plus', addOns: { servers: 2 } }, 'now'],
  ['a higher flat plan', {}, { product: 'scale' }, 'now'],
  [
    'a higher flat plan that costs less than the seats',
    { quantity: 20 },
    { product: 'scale' },
    'period_end',
  ],
  ['a lower plan', {}, { product: 'base' }, 'period_end'],
  [
    'a longer interval with fewer seats',
    {},
    { product: 'plus', price: 'plus_yearly', quantity: 1 },
    'period_end',
  ],
  [
    'a shorter interval with more seats',
    { price: 'plus_yearly' },
    { product: 'plus', price: 'plus_monthly', quantity: 9 },
    'period_end',
  ],
  ['a lower plan in a trial', { trialDays: 14 }, { product: 'base' }, 'now'],
  [
    'more seats at a retired price',
    { price: 'plus_retired_monthly' },
    { product: 'plus', quantity: 3 },
    'now',
  ],
])('times %s, and charges its quote', async (_, start, choice, when) => {
  const { subscribe, change, charges, billing, act } = await open()
  await subscribe('ada', start)
  const { quote, result } = await change('ada', choice)
  expect([quote.when, result.status]).toEqual([when, 'done'])
  expect(charges('ada')[1] ?? 0).toBe(quote.dueNow)
  expect((await billing.statement({ subject: 'ada' })).next).toMatchObject(quote.next)
  expect((await billing.account('ada')).scheduled === null).toBe(when === 'now')
  if (when === 'now') return
  expect(await act('ada', 'keep')).toMatchObject({ status: 'done' })
  expect([(await billing.account('ada')).scheduled, charges('ada').length]).toEqual([null, 1])
})

it('charges once for a double click and a repeat, and never above the amount that was shown', async () => {
  const { subscribe, ask, agreed, post, charges } = await open()
  await subscribe('ada')
  await subscribe('bob')
  const { dueNow } = (await post('ada', 'quote', bodies.quote)).body
  const body = await agreed('ada', { ...bodies.change, dueNow })
  for (const shown of [dueNow - 1, null])
    expect(await ask('ada', 'change', { ...body, dueNow: shown })).toMatchObject({
      status: 409,
      body: { code: 'HKL_BUYER_STALE' },
    })
  const send = async () => (await ask('ada', 'change', body)).body
  const results = [...(await Promise.all([send(), send()])), await send()]
  expect(results).toEqual(Array(3).fill({ status: 'done', operation: results[0].operation }))
  expect((await ask('ada', 'change', { ...body, key: 'other tab' })).status).toBe(409)
  expect((await post('ada', 'cancel', { key: body.key })).status).toBe(409)
  expect((await post('bob', 'change', bodies.change)).body.status).toBe('done')
  expect([charges('ada'), charges('bob')]).toEqual(Array(2).fill([6000, dueNow]))
})

it('does not turn "keep" into an upgrade once the downgrade has applied', async () => {
  const { subscribe, change, act, stripe, charges } = await open()
  const { id } = await subscribe('ada')
  await change('ada', { product: 'base' })
  stripe.renewSubscription(id)
  expect(await act('ada', 'keep')).toMatchObject({ code: 'HKL_BUYER_STALE' })
  expect(charges('ada')).toEqual([6000, 1000])
})

it('respects agreed terms: seats outside the offer, and a retired plan that costs more a month', async () => {
  const { subscribe, post } = await open()
  const yearly = { product: 'plus', price: 'plus_yearly' }
  await subscribe('ada', { quantity: 80 })
  expect
    .soft((await post('ada', 'quote', yearly)).body)
    .toMatchObject({ when: 'now', next: { amount: 80 * 30_000 } })
  expect((await post('ada', 'quote', { ...yearly, quantity: 79 })).status).toBe(400)
  await subscribe('bob', { price: 'secret_monthly', quantity: 1 })
  for (const [quantity, when] of [
    [1, 'period_end'],
    [4, 'now'],
  ])
    expect((await post('bob', 'quote', { ...yearly, quantity })).body.when).toBe(when)
})

it('respects agreed terms: "keep" is done only if the scheduled change is gone', async () => {
  const { subscribe, negotiate, change, act, billing } = await open()
  await subscribe('ada')
  for (const servers of [2, 0]) await change('ada', { product: 'plus', addOns: { servers } })
  expect(await act('ada', 'keep')).toMatchObject({ status: 'done' })
  expect.soft((await billing.account('ada')).scheduled).toBeNull()

  await subscribe('bob', {}, negotiate)
  expect.soft(await act('bob', 'keep')).toMatchObject({ status: 'refused', code: 'would_lose' })
  const { quote } = await change('bob', { product: 'plus', quantity: 3 })
  expect((await billing.account('bob')).scheduled.items).toMatchObject([{ quantity: 9 }])
  expect(quote.keepsSchedule).toBe(true)
})

it('passes feedback on, and resumes with a change', async () => {
  const { subscribe, act, change, stripe, billing } = await open()
  const { id } = await subscribe('ada')
  for (const quantity of [3, 1]) {
    expect(await act('ada', 'cancel', { feedback: '<b>Too\nmuch</b>' })).toMatchObject({
      status: 'done',
    })
    expect(stripe.find('subscription', id).cancellation_details.comment).toBe('<b>Too\nmuch</b>')
    expect(await change('ada', { product: 'plus', quantity })).toMatchObject({
      quote: { resumes: true },
      result: { status: 'done' },
    })
    expect((await billing.account('ada')).status).toBe('active')
  }
})

it("applies the app's quantity, refusal and return address, and switches top-up", async () => {
  const { post, ask, stripe, billing } = await open({
    offers: [offers[0], { product: 'plus', quantity: async () => 4 }, offers[3]],
    pageUrl: ({ subject }) => `${origin}/${subject}/billing`,
    refuse: (_, { product }) => product === 'base' && 'Remove two members first',
  })
  expect(await post('ada', 'checkout', { product: 'base' })).toMatchObject({
    status: 422,
    body: { message: 'Remove two members first' },
  })
  expect((await post('ada', 'checkout', { product: 'plus', quantity: 1 })).status).toBe(400)
  for (const product of ['plus', 'pack']) {
    const { id } = (await post('ada', 'checkout', { product })).body
    expect(stripe.completeSession(id).success_url).toBe(`${origin}/ada/billing?checkout=returned`)
    expect((await ask('ada', 'confirm', { id })).body.outcome).toBe('decided')
  }
  for (const on of [true, false]) {
    expect((await post('ada', 'top-up', { product: 'pack', on })).status).toBe(200)
    expect(await billing.account('ada')).toMatchObject({
      plan: { quantity: 4 },
      topUps: on ? [{ below: 100 }] : [],
    })
  }
})

it('restarts a stopped top-up when the buyer switches it on', async () => {
  const { post, enter, store, billing } = await open()
  await enter.active('ada')
  await post('ada', 'top-up', { product: 'pack', on: true })
  await store.bench.rows(`update top_up_rules set stop_reason = 'declined'`)
  expect((await post('ada', 'top-up', { product: 'pack', on: true })).status).toBe(200)
  expect((await billing.account('ada')).topUps).toMatchObject([{ state: 'on' }])
})

it("limits a subject's provider requests, and withholds the provider's words", async () => {
  const { ask, post, enter, outage } = await open()
  const asked = await Promise.all(Array.from({ length: 50 }, () => ask('bob', 'invoices')))
  expect(new Set(asked.map(({ status }) => status))).toEqual(new Set([200, 429]))
  expect((await ask('bob', 'account')).status).toBe(200)
  await enter.past_due('ada')
  expect((await post('ada', 'quote', bodies.quote)).body.refusal).toEqual({ code: 'unpaid' })
  outage()
  const { status, body, headers } = await ask('ada', 'invoices')
  expect([status, body, headers.get('cache-control')]).toEqual([
    503,
    { code: 'HKL_BILLING_UNAVAILABLE' },
    'no-store',
  ])
})

it('works in Hono, and in Express before and after its JSON parser', async () => {
  const { buyer, agreed } = await open()
  const request = {
    method: 'POST',
    headers: { origin, cookie: 'who=ada', 'content-type': 'application/json' },
    body: JSON.stringify(await agreed('ada', bodies.checkout)),
  }
  const hono = new Hono().all('/api/billing/*', (c) => buyer.fetch(c.req.raw))
  expect((await hono.request('/api/billing/checkout', request)).status).toBe(200)
  for (const app of [
    express().use(buyer.node),
    express().use(express.json()).use('/api', buyer.node),
  ]) {
    await using server = await listen(app.get('/api/own', (_, response) => response.send('own')))
    expect((await fetch(`${server.url}/api/billing/checkout`, request)).status).toBe(200)
    expect(await (await fetch(`${server.url}/api/own`)).text()).toBe('own')
  }
})

it('names a wrong option', async () => {
  const { hookledger } = (await open()).store
  for (const [options, message] of [
    [{ pageUrl: 'undefined/billing' }, /pageUrl/],
    [{ authorize: undefined }, /authorize/],
    [{ offers: [{ product: 'plsu' }] }, /plsu/],
    [{ offers: [{ product: 'base', prices: ['plus_yearly'] }] }, /plus_yearly/],
    [{ offers: [{ product: 'base', price: 'base_monthly' }] }, /price/],
  ])
    expect(() => mount(hookledger, options)).toThrow(message)
})
