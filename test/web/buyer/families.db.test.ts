// @module-tag slow
/** The page neither replaces an unrelated plan nor sells the same thing twice. */
import { expect, it, vi } from 'vitest'
import { mount, products, useShop } from './shop.ts'

const open = useShop()
const subject = 'ada'
const offered = (...names) => ({ offers: names.map((product) => ({ product })) })
const grouped = (groups) => ({
  products: {
    ...products,
    ...Object.fromEntries(
      Object.entries(groups).map(([name, group]) => [name, { ...products[name], group }]),
    ),
  },
})
const answers = async (post, choice) => [
  (await post(subject, 'checkout', choice)).status,
  (await post(subject, 'quote', choice)).status,
]
const [replaces, isAdded, isRefused] = [
  [409, 200],
  [200, 422],
  [409, 422],
]

it.each([
  ['a retired plan without a group', 'base', ['secret'], { base: undefined }, replaces],
  ['an unrelated product that is not on offer', 'servers', ['secret'], {}, isAdded],
  [
    'plans without a group, beside a product with one',
    'base',
    ['base', 'secret', 'servers'],
    { base: undefined, secret: undefined, servers: 'hosting' },
    replaces,
  ],
])('tells an upgrade from a second subscription for %s', async (_, held, names, groups, right) => {
  const { subscribe, post } = await open(offered(...names), grouped(groups))
  await subscribe(subject, { price: `${held}_monthly`, quantity: 1 })
  expect(await answers(post, { product: 'secret' })).toEqual(right)
})

it('replaces a plan that has left the catalogue only with a plan', async () => {
  const { subscribe, store } = await open()
  await subscribe(subject, { price: 'secret_monthly', quantity: 1 })
  const { secret: _, ...rest } = products
  await store.deploy({ billing: { products: rest } })
  const { post } = mount(store.hookledger, offered('base', 'servers'))
  expect(await answers(post, { product: 'servers' })).toEqual(isRefused)
  expect(await answers(post, { product: 'base' })).toEqual(replaces)
})

it('upgrades from a metered price alone to the plan that comes with it', async () => {
  const { subscribe, post } = await open(offered('events', 'scale'), grouped({ scale: undefined }))
  await subscribe(subject, { price: 'events_monthly', quantity: undefined })
  expect(await answers(post, { product: 'scale' })).toEqual(replaces)
})

it('sells no second subscription with the same meter, whose usage nobody would be billed for', async () => {
  const secret = { ...products.secret, group: 'other', with: ['events'] }
  const { subscribe, post, priceOf } = await open(offered('scale', 'secret'), {
    products: { ...products, secret },
  })
  await subscribe(subject, { price: 'scale_monthly', more: [{ price: priceOf('events_monthly') }] })
  expect(await answers(post, { product: 'secret' })).toEqual(isRefused)
})

it.each([
  ['servers', { product: 'plus', addOns: { servers: 1 } }],
  ['events', { product: 'scale' }],
])('does not add %s to a plan while another subscription has it', async (product, choice) => {
  const plus = { product: 'plus', addOns: { servers: { max: 1 } } }
  const { post, stripe, store } = await open({
    offers: [plus, ...offered('base', 'scale', product).offers],
  })
  const buy = async (name) => {
    stripe.completeSession((await post(subject, 'checkout', { product: name })).body.id)
    await store.deliver()
  }
  await buy(product)
  expect((await post(subject, 'checkout', choice)).status).not.toBe(200)
  await buy('base')
  expect(await answers(post, choice)).toEqual(isRefused)
  expect(await answers(post, { product: 'plus', addOns: { servers: 0 } })).toEqual(replaces)
})

async function withSideProduct(groups = {}, names = ['base', 'plus', 'secret', 'servers']) {
  const shop = await open(offered(...names), grouped({ servers: 'hosting', ...groups }))
  const buy = async (product) => {
    shop.stripe.completeSession((await shop.post(subject, 'checkout', { product })).body.id)
    await shop.store.deliver()
  }
  const read = async (path) => (await shop.ask(subject, path)).body
  const ending = async () =>
    (await shop.billing.overview(subject)).subscriptions.flatMap(({ endsAt, items }) =>
      endsAt ? items[0].product : [],
    )
  return { ...shop, buy, read, ending }
}

it.each([
  ['is older', ['base', 'servers'], {}, undefined],
  ['is newer', ['servers', 'base'], {}, undefined],
  [
    'has no group',
    ['base', 'servers'],
    { base: undefined, plus: undefined, secret: undefined },
    undefined,
  ],
  ['is listed last', ['base', 'servers'], { servers: undefined }, ['servers', 'base', 'secret']],
])('upgrades and cancels a main plan that %s', async (_, bought, groups, names) => {
  const { buy, read, change, act, ending } = await withSideProduct(groups, names)
  for (const product of bought) await buy(product)
  expect((await read('account')).plan.product).toBe('base')
  expect((await read('statement')).next.amount).toBe(1000)
  await change(subject, { product: 'secret' })
  await act(subject, 'cancel')
  expect(await ending()).toEqual(['secret'])
})

it('offers to pay a past-due main plan, while billing.account keeps the active one', async () => {
  const { enter, buy, read, billing, act, ending, stripe, store } = await withSideProduct()
  stripe.setCard((await enter.past_due(subject)).customer, 'works')
  await buy('servers')
  const connect = vi.spyOn(store.bench.pool, 'connect')
  expect(await read('account')).toMatchObject({ status: 'past_due', can: { pay: true } })
  expect(connect).toHaveBeenCalledTimes(3)
  expect((await read('statement')).owed).toMatchObject({ amount: 6000, url: expect.any(String) })
  const { plan, revision } = await billing.account(subject)
  expect(plan.product).toBe('servers')
  await act(subject, 'cancel', { revision })
  expect(await ending()).toEqual(['servers'])
})

it("promises the plan's discount only on offers that replace it", async () => {
  const { subscribe, stripe, read } = await withSideProduct({ scale: 'other' }, [
    'base',
    'secret',
    'scale',
  ])
  const coupon = stripe.createCoupon({ id: 'loyal', amountOff: 200, duration: 'forever' }).id
  await subscribe(subject, { price: 'base_monthly', discounts: [{ coupon }] })
  const cards = (await read('statement')).offers.offers.flatMap((each) => [each, ...each.with])
  expect(cards.map(({ prices }) => prices[0].isBeforeDiscount)).toEqual([true, true, false, false])
})

it('does not guess the group of a plan that has left the catalogue', async () => {
  const { subscribe, store } = await open()
  await subscribe(subject, { price: 'secret_monthly', quantity: 1 })
  const { secret: _, ...rest } = grouped({ servers: 'hosting' }).products
  await store.deploy({ billing: { products: rest } })
  const { post } = mount(store.hookledger, offered('base', 'servers'))
  for (const product of ['servers', 'base'])
    expect(await answers(post, { product })).toEqual(isRefused)
})
