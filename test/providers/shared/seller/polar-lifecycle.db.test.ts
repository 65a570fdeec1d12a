// @module-tag slow
/** Polar's lapsed trials, dispute webhooks and product versions. */
import { expect, it } from 'vitest'
import { partsOf } from '../../../../src/hookledger.ts'
import { sourceNeeds } from '../../../../src/monitoring/health/setup/source-needs.ts'
import { actingShop, ids } from './acting-shop.ts'

const subject = 'ada'

async function polarShop(edit?) {
  const shop = await actingShop('polar', edit)
  return {
    ...shop,
    async pass(days) {
      shop.seller.advance(days)
      await shop.rows(`select advance_billing_clock(${days * 86_400_000})`)
      await shop.settle()
    },
    async reconcile() {
      const reconciler = await partsOf(shop.hookledger).reconciler({ decides: true })
      await reconciler.run({ actor: 'test', how: 'deep' })
      return shop.findings()
    },
  }
}

async function lapsedTrial() {
  const shop = await polarShop((all) => ({ ...all, pro: { ...all.pro, meter: 'events' } }))
  shop.seller.trialsHaveCard = false
  const { id, current } = await shop.subscribe(subject, { isTrial: true })
  await shop.settle()
  expect(await shop.access(subject)).toEqual({ pro: 2 })
  await shop.billing.report({ subject, meter: 'events', amount: 900, key: 'trial' })
  await shop.pass(31)
  expect([current.status, await shop.access(subject)]).toEqual(['trial_ended', {}])
  await shop.billing.report({ subject, meter: 'events', amount: 800, key: 'lapsed' })
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'lapsed',
    can: { pay: true },
  })
  expect(await shop.reconcile()).toEqual([])
  return { ...shop, id, current }
}

it('a trial without a card gives no access after its end, and raises no alarm', async () => {
  const shop = await lapsedTrial()
  await shop.pass(20)
  expect([shop.current.status, await shop.reconcile()]).toEqual(['canceled', []])
})

it('a lapsed trial that is paid gives access and credits', async () => {
  const shop = await lapsedTrial()
  const before = await shop.billing.balance(subject, 'tokens')
  shop.seller.recover(shop.id)
  await shop.pass(1)
  expect([await shop.access(subject), await shop.reconcile()]).toEqual([{ pro: 2 }, []])
  expect(await shop.billing.balance(subject, 'tokens')).toBe(before + 400)
})

it('a lapsed trial cannot be changed, and a cancellation ends it at once', async () => {
  const { billing, current, findings } = await lapsedTrial()
  const changed = await billing
    .change({ subject, key: 'up', product: 'max' })
    .catch((error) => error)
  expect(changed.detail ?? changed.message).toContain('billing.portal')
  expect(await billing.cancel({ subject, key: 'end' })).toMatchObject({ status: 'done' })
  expect([current.status, await findings()]).toEqual(['canceled', []])
})

it("a dispute's webhooks take the credits and return them, and a win ends the plan with its period", async () => {
  const shop = await polarShop()
  const [{ event_types: asked }] = sourceNeeds(partsOf(shop.hookledger).config)
  expect(asked).toEqual(expect.arrayContaining(['dispute.created', 'dispute.updated']))
  const { sale, current } = await shop.subscribe(subject)
  const after = async (status) => {
    shop.seller.dispute(sale, status)
    await shop.settle()
    return shop.billing.balance(subject, 'tokens')
  }
  await shop.settle()
  expect([await after('needs_response'), await after('won')]).toEqual([0, 400])
  expect([await shop.access(subject), await shop.reconcile()]).toEqual([{ pro: 2 }, []])
  await shop.pass(32)
  expect([current.status, await shop.access(subject)]).toEqual(['canceled', {}])
})

it('a product that a new version has replaced is reported before any checkout', async () => {
  const shop = await polarShop()
  await shop.subscribe(subject)
  await shop.settle()
  shop.seller.get('products', ids.max).is_current = false
  await shop.reconcile()
  const [problem, ...others] = await shop.rows('select evidence::text from findings')
  expect([problem.evidence, others]).toEqual([expect.stringContaining('published version'), []])
})
