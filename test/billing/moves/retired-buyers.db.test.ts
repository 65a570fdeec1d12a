// @module-tag slow
// @module-tag isolated
/** The buyers of a source that was removed, or that now reads another account. */
import { expect, it } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { audit } from '../../../src/operator/audit/audit.ts'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day, hour } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const held = async (shop) =>
  (await shop.billing.overview(subject)).entitlements.map(
    ({ entitlement, quantity, validUntil }) => [entitlement, quantity, validUntil],
  )
const troubles = async (shop) => [
  ...(await shop.problems()),
  ...(await audit(partsOf(shop.hookledger).database())).checks.filter(({ holds }) => !holds),
]

/** Ada has paid a year of two seats at a source that is now retired. */
async function retired(from) {
  const shop = await open({ from })
  await shop.start({ interval: 'year', quantity: 2 })
  await shop.retire()
  await shop.cli('billing sync --apply --problem source_removed')
  return shop
}

function redefine(shop, name, changes) {
  const { products } = partsOf(shop.hookledger).config.billing.options
  const billing = { products: { ...products, [name]: { ...products[name], ...changes } } }
  return shop.deploy({ billing })
}

it.each(['stripe', 'lemonSqueezy'])(
  'a paid year on %s gets a renamed entitlement',
  async (from) => {
    const shop = await retired(from)
    const { end } = shop.first
    await redefine(shop, 'pro', { entitlements: { members: 1 } })
    expect(await shop.problems()).toEqual(['entitlement_missing'])
    expect((await shop.cli('billing sync')).stdout).toContain('members: 0 to 2')
    expect(await held(shop)).toEqual([['seats', 2, end]])

    await shop.cli('billing sync --apply --problem entitlement_missing')
    expect(await held(shop)).toEqual([
      ['members', 2, end],
      ['seats', 2, end],
    ])
    expect(await troubles(shop)).toEqual([])
    await shop.cli('billing sync --apply --lower')
    expect([await held(shop), await troubles(shop)]).toEqual([[['members', 2, end]], []])
    expect((await shop.cli('billing sync --apply --lower')).stdout).toContain('nothing to change')
  },
)

it.each(['removed', 'rekeyed'])('a lifetime buyer of a %s source is reached', async (how) => {
  const shop = await open({ from: 'stripe', source: { account: undefined } })
  const sells = (entitlements, ...sources) => {
    const ids = Object.fromEntries(sources.map((source) => [source, 'course']))
    return { billing: { products: { course: { ids, entitlements } } } }
  }
  for (const { api } of [shop.old, shop.next])
    api.createPrice({ lookupKey: 'course', unitAmount: 4900 })
  await shop.deploy(sells(['course'], 'old'))
  await shop.checkout({ product: 'course' })
  await shop.pass(day)
  const name = how === 'removed' ? 'next' : 'old'
  if (how === 'removed')
    await shop.deploy({
      sources: { old: 'old', next: 'next' },
      ...sells(['course'], 'old', 'next'),
    })
  await shop.retire({ sources: { [name]: 'next' }, ...sells(['course'], name) })
  await shop.pass(day)
  if (how === 'rekeyed') await (await findProblem(shop, 'account_changed')).dismiss()
  await shop.pass(hour)
  await shop.deploy(sells(['videos'], name))
  expect(await shop.problems()).toEqual(['entitlement_missing'])
  await shop.cli('billing sync --keep-terms --apply')
  expect(await shop.problems()).toEqual([])
  await shop.cli('billing sync --apply')
  expect(await held(shop)).toEqual([
    ['course', 1, null],
    ['videos', 1, null],
  ])
  expect(await troubles(shop)).toEqual([])
})

it.each(['stripe', 'lemonSqueezy'])('cancel --now ends a retired year on %s', async (from) => {
  const shop = await retired(from)
  const cancel = `billing cancel ${subject} --now`
  const apply = () => shop.cli(`${cancel} --apply --key chargeback --reason chargeback`)
  const tokens = () => shop.billing.balance(subject, 'tokens')
  expect((await shop.cli(cancel)).stdout).toContain('in Hookledger alone')
  await expect(shop.billing.cancel({ subject, key: 'app', when: 'now' })).rejects.toThrow(
    'no source',
  )
  expect(await shop.seats()).toBe(2)

  expect((await apply()).stdout).toContain(`Ended ${shop.first.order}`)
  expect([await shop.seats(), await tokens()]).toEqual([0, 2000])
  expect(await shop.billing.account(subject)).toMatchObject({ status: 'ended' })
  await shop.pass(50 * day)
  expect([await shop.seats(), await tokens(), await troubles(shop)]).toEqual([0, 2000, []])

  await shop.checkout()
  expect((await apply()).stdout).toContain(`Ended ${shop.first.order}`)
  expect([await shop.seats(), await tokens()]).toEqual([1, 3000])
})
