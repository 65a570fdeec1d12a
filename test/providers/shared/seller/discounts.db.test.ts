// @module-tag slow
/** A change keeps the buyer's discount at Paddle and Polar, or says that it does not. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { Rejection } from '../../../../src/testing/simulators/simulated-account.ts'
import { actingShop, ids } from './acting-shop.ts'

const losses = [{ kind: 'discount', detail: 'the discount half' }]

async function discountShop(name) {
  const shop = await actingShop(name)
  const { seller, billing } = shop
  let count = 0
  const change = (subject, to) => billing.change({ subject, key: `change ${++count}`, ...to })
  const { respond } = seller
  const paths = []
  const rules = { isForbidden: false, detaches: false }
  vi.spyOn(Object.getPrototypeOf(seller), 'respond').mockImplementation(function (request) {
    const { pathname } = request.url
    paths.push(pathname)
    if (rules.isForbidden && pathname.includes('/discounts'))
      throw new Rejection(403, { error: { code: 'forbidden' } })
    const response = respond.call(this, request)
    const changed =
      request.method === 'PATCH' && this.find('subscriptions', pathname.split('/').at(-1))
    if (changed && rules.detaches) Object.assign(changed, { discount: null, discount_id: null })
    return response
  })
  onTestFinished(() => vi.restoreAllMocks())

  async function subscribe(subject, fields, request = {}) {
    Object.assign((await shop.subscribe(subject, request)).current, fields)
    await shop.settle()
  }

  async function expectNoLoss(subject, to) {
    const result = await change(subject, to)
    expect(result, subject).toMatchObject({ status: 'done' })
    expect(result, subject).not.toHaveProperty('losses')
  }
  return { ...shop, subscribe, change, expectNoLoss, paths, rules }
}

async function paddleShop(restrict_to) {
  const shop = await discountShop('paddle')
  const terms = shop.seller.add('discounts', { id: 'half', type: 'percentage', restrict_to })
  const subscribe = (subject, fields = {}, request = {}) =>
    shop.subscribe(
      subject,
      { discount: { id: 'half', ends_at: null, type: 'recurring', ...fields } },
      request,
    )
  return { ...shop, terms, subscribe, subscribePlain: shop.subscribe }
}

it.each([
  ['prices', [ids.pro, ids.yearly]],
  ['products', [`pro_${ids.pro}`, `pro_${ids.yearly}`]],
])('Paddle refuses a plan outside the %s of a discount', async (_, only) => {
  const { billing, subscribe, change, expectNoLoss, money, findings } = await paddleShop(only)
  await subscribe('ada')
  expect(await billing.quote({ subject: 'ada', product: 'max' })).toMatchObject({ losses })
  expect(await change('ada', { product: 'max' })).toMatchObject({ code: 'would_lose', losses })
  expect(money('ada').plan.product).toBe('pro')
  await expectNoLoss('ada', { quantity: 3 })
  await expectNoLoss('ada', { product: 'yearly' })
  expect(await change('ada', { product: 'max', allowLoss: ['discount'] })).toMatchObject({
    status: 'done',
    losses,
  })
  await expectNoLoss('ada', { product: 'basic' })
  expect(await findings()).toEqual([])
})

it('Paddle loses a discount only while it has something left to reduce', async () => {
  const { seller, subscribe, change, expectNoLoss, rules, findings } = await paddleShop([ids.pro])
  await subscribe('free')
  seller.get('prices', ids.basic).unit_price.amount = '0'
  await expectNoLoss('free', { product: 'basic' })

  rules.detaches = true
  await subscribe('expired', { ends_at: seller.now(-1) })
  await subscribe('used', { type: 'one-off' })
  await subscribe('last', { ends_at: seller.now(27) })
  await subscribe('trial', { type: 'one-off' }, { isTrial: true })
  for (const subject of ['last', 'trial'])
    expect(await change(subject, { product: 'max' })).toMatchObject({ code: 'would_lose', losses })
  await expectNoLoss('expired', { product: 'max' })
  await expectNoLoss('used', { product: 'max' })
  await expectNoLoss('last', { product: 'max', prorate: 'none' })
  expect(await findings()).toEqual([])
})

it('Paddle keeps a discount that is unrestricted or that an add-on takes', async () => {
  const { terms, subscribe, change, expectNoLoss, findings } = await paddleShop(null)
  for (const subject of ['any', 'add-on', 'both'])
    await subscribe(subject, {}, { addOns: { servers: 1 } })
  await expectNoLoss('any', { product: 'max' })
  terms.restrict_to = [ids.servers]
  await expectNoLoss('add-on', { product: 'max' })
  terms.restrict_to = [ids.pro, ids.servers]
  expect(await change('both', { product: 'max' })).toMatchObject({ code: 'would_lose', losses })
  terms.type = 'flat'
  await expectNoLoss('both', { product: 'max' })
  expect(await findings()).toEqual([])
})

it('Paddle needs no request without a discount, and no permission to report a detached one', async () => {
  const shop = await paddleShop([ids.pro])
  await shop.subscribePlain('plain', { discount: null })
  await shop.expectNoLoss('plain', { product: 'max' })
  expect(shop.paths.filter((path) => /discounts|prices$/.test(path))).toEqual([])

  shop.rules.isForbidden = true
  for (const subject of ['kept', 'detached']) await shop.subscribe(subject)
  await shop.expectNoLoss('kept', { product: 'max' })
  expect(shop.paths).toContain('/discounts/half')
  expect(await shop.findings()).toEqual([])
  shop.rules.detaches = true
  expect(await shop.change('detached', { product: 'max' })).toMatchObject({
    status: 'done',
    losses,
  })
  expect(await shop.findings()).toEqual(['action_differs'])
})

it('Polar keeps a discount on any product, and one that disappears is reported', async () => {
  const { seller, subscribe, change, expectNoLoss, paths, rules, findings } =
    await discountShop('polar')
  const product = { product: 'max' }
  seller.add('discounts', { id: 'half', products: [{ id: ids.pro }] })
  const discount = (duration) => ({ discount_id: 'half', discount: { duration } })
  await subscribe('kept', discount('forever'))
  await expectNoLoss('kept', product)

  rules.detaches = true
  await subscribe('metered', { ...discount('once'), current_meter_period_end: seller.now(1) })
  await subscribe('trial', discount('once'), { isTrial: true })
  await expectNoLoss('metered', product)
  await expectNoLoss('trial', { ...product, endTrial: true })
  expect(await findings()).toEqual([])

  await subscribe('detached', discount('repeating'))
  expect(await change('detached', product)).toMatchObject({ status: 'done', losses })
  expect(await findings()).toEqual(['action_differs'])
  expect(paths.filter((path) => path.includes('discounts'))).toEqual([])
})
