// @module-tag long
// @module-tag isolated
/** The overview counts `event_missing` as recovered webhooks, so it must open for the lost sales and for no others. */
import { describe, expect, test } from 'vitest'
import { everyProvider, MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { hour } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)

describe.each(everyProvider)('on %s', (from) => {
  /** Ada pays for two months. Returns the findings about lost webhooks. */
  async function renew({ isLost }) {
    const shop = await open({ from })
    await shop.start({ days: 1, adds: false })
    if (isLost) shop.silent.add('old')
    await shop.passEnd()
    await shop.cli('reconcile --deep')
    expect(await shop.billing.balance(subject, 'tokens')).toBe(2000)
    return shop.rows(
      `select evidence ->> 'type' as type from ${shop.schema}.findings where kind = 'event_missing'`,
    )
  }

  test('a delivered sale is no lost webhook', async () => {
    expect(await renew({ isLost: false })).toEqual([])
  })

  test('a renewal whose webhook was lost counts once', async () => {
    const saleType = /^(invoice\.paid|transaction\.completed|order\.paid|order_created|.*_success)$/
    const lost = await renew({ isLost: true })
    expect(lost.filter(({ type }) => saleType.test(type))).toHaveLength(1)
  })

  test('the lost refund of a delivered sale is recovered', async () => {
    const shop = await open({ from })
    await shop.start({ days: 1, adds: false })
    shop.silent.add('old')
    shop.old.refund(shop.first.sale, 500)
    await shop.pass(hour)
    await shop.cli('reconcile --deep')
    await shop.work()
    const refunds = await shop.rows(
      `select amount::integer from ${shop.schema}.fulfillment_effects where effect_type = 'refund'`,
    )
    expect(refunds).toEqual([{ amount: 500 }])
  })
})
