// @module-tag slow
// @module-tag isolated
/** Which credits "Give the rest" takes back. */
import { expect, it } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { audit } from '../../../src/operator/audit/audit.ts'
import { day, minute, products } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { broken, openBilling, spend } from '../../monitoring/manual-deliveries/apps.ts'

const { open } = useTable()
const gold = {
  ids: { stripe: 'price_gold' },
  credits: { tokens: { amount: 300, expires: { days: 10 } } },
}
const grant = (shop, amount, key, days?) =>
  shop.billing.grantCredits({
    ...{ subject: 'ada', credit: 'tokens', amount, key, reason: key, actor: 'support' },
    ...(days && { expiresAt: new Date(Date.now() + days * day) }),
  })
const pack = (shop) => shop.buy('ada', 'pack')
const bonus = (shop) => grant(shop, 500, 'bonus')

/** The sale of 300 credits that last ten days has failed. */
async function failing(earlier?) {
  const shop = await openBilling(open, {}, { products: { ...products, gold } })
  await earlier?.(shop)
  await shop.pass(minute)
  await shop.deploy({ serve: broken })
  const { id } = await shop.buy('ada', 'gold')
  await shop.deliver()
  const balance = () => shop.billing.balance('ada', 'tokens')
  /** The balance after the answer, and after the sale's credits have expired. */
  async function answered() {
    await shop.cli(`payments delivered ${id} --rest --given tokens=300`)
    const now = await balance()
    await shop.skip(11 * day)
    const { checks } = await audit(partsOf(shop.hookledger).database())
    expect(checks.filter(({ name, holds }) => !holds && name.startsWith('credit'))).toEqual([])
    return [now, await balance()]
  }
  return { shop, id, answered }
}

it.each([
  ['a pack', 300, pack, [500, 500]],
  ['a pack', 100, pack, [700, 500]],
  ['a pack', 0, pack, [800, 500]],
  ['a pack', 700, pack, [100, 100]],
  ['a bonus', 300, bonus, [500, 500]],
  ['nothing else', 100, undefined, [200, 0]],
])(
  'leaves a buyer with %s who spends %i what a timely grant would',
  async (_, spent, had, left) => {
    const { shop, answered } = await failing(had)
    await grant(shop, 300, 'advance')
    if (spent > 0) await spend(shop, spent)
    expect(await answered()).toEqual(left)
  },
)

it('leaves a later bonus alone', async () => {
  const { shop, answered } = await failing()
  await grant(shop, 300, 'advance', 5)
  await grant(shop, 200, 'bonus')
  expect(await answered()).toEqual([500, 200])
})

it.each([
  [0, [800, 500]],
  [100, [700, 500]],
])('takes back only the %i that were spent of an advance that has expired', async (spent, left) => {
  const { shop, id, answered } = await failing(pack)
  await grant(shop, 300, 'advance', 0.5)
  if (spent > 0) await spend(shop, spent)
  await shop.skip(day)
  const question = await (await shop.api()).get('/takings/question', { sale: `stripe:sale:${id}` })
  expect(question.manual_grants).toEqual([expect.stringMatching(/^300 tokens until 20/)])
  expect(await answered()).toEqual(left)
})

it('does not take an expired bonus for the advance', async () => {
  const { shop, answered } = await failing()
  await grant(shop, 200, 'bonus', 0.5)
  await grant(shop, 300, 'advance')
  await shop.skip(day)
  expect(await answered()).toEqual([300, 0])
})
