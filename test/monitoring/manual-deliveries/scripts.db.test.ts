// @module-tag slow
// @module-tag isolated
/** What an earlier release has settled keeps its result. Each of these would break if an answer guessed what it means. */
import { expect, it } from 'vitest'
import { day, hour } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { booked, broken, fix, give, openBilling, settleAsEarlier, withHandler } from './apps.ts'

const { open } = useTable()

it('does not run a settled event again, whatever is answered about its sale', async () => {
  const shop = await open({ kind: 'handlers', serve: broken })
  const { id } = await shop.buy('ada')
  await shop.deliver()
  await shop.serveByHand('ada')
  await settleAsEarlier(shop)
  await fix(shop)
  await shop.cli(`payments delivered ${id}`)
  await shop.cli(`payments delivered ${id} --undo`)
  await shop.deliver(shop.delivered.map(([event]) => event))
  await shop.pass(day + hour)
  expect(await shop.money()).toEqual({ ada: { served: 1 } })
})

it.each(['rows', 'billing'])(
  'still delivers a sale of %s that an earlier release has settled',
  async (kind) => {
    const shop = await (kind === 'rows'
      ? open({ kind, serve: broken })
      : openBilling(open, { serve: broken }))
    await shop.buy('ada', kind === 'rows' ? 'book' : 'pack')
    await shop.deliver()
    await settleAsEarlier(shop)
    expect(await shop.rows('select from hookledger.hand_deliveries')).toEqual([])
    await fix(shop)
    await shop.pass(day + hour)
    expect(await shop.money()).toEqual({
      ada: { served: 1, ...(kind === 'billing' && { tokens: 500 }) },
    })
  },
)

it('does not deduct a sign-up bonus', async () => {
  const shop = await openBilling(open, { serve: broken })
  const { id } = await shop.buy('ada', 'pack')
  await shop.deliver()
  await give(shop, 100, 'bonus')
  await shop.cli(`payments delivered ${id} --rest --given tokens=0`)
  await fix(shop)
  await shop.pass(day + hour)
  expect(await shop.money()).toEqual({ ada: { tokens: 600 } })
})

it('does not double the credits of a script that answers first and grants afterwards', async () => {
  const shop = await openBilling(open, { serve: broken })
  const { id } = await shop.buy('ada', 'pack')
  await shop.deliver()
  const { stderr } = await shop.cli(`payments delivered ${id} --myself`)
  expect(stderr).toContain('its buyer will not get 500 tokens')
  expect(await booked(shop)).toBe(1)
  await give(shop, 500)
  await fix(shop)
  await shop.cli('billing sync --apply')
  await shop.pass(day + hour)
  expect(await shop.money()).toEqual({ ada: { tokens: 500 } })
})

it('does not run a handler between an answer for its sale and its dismissal', async () => {
  const shop = await openBilling(open, { serve: broken, options: withHandler })
  const { id } = await shop.buy('ada', 'pack')
  await shop.deliver()
  await shop.serveByHand('handler')
  const { stderr } = await shop.cli(`payments delivered ${id} --myself`)
  expect(stderr).toContain('does not stop the handler')
  expect(await booked(shop)).toBe(1)
  await settleAsEarlier(shop)
  await fix(shop)
  await shop.pass(day + hour)
  expect(await shop.money()).toEqual({ handler: { served: 1 } })
})
