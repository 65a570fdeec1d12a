/** The page neither replaces an unrelated plan nor sells the same thing twice. */
import { expect, it } from 'vitest'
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
