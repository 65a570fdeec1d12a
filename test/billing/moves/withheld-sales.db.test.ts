// @module-tag long
// @module-tag isolated
/** A sale that the owner gives by hand has no items, so its product is known only from the catalogue's ids. */
import { expect, test } from 'vitest'
import { MovingShop } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)

/** Ada has paid a year at the old source. If it is withheld, its hook has failed, and the owner gives all of it. */
async function year(isWithheld) {
  let fails = isWithheld
  const paid = () => (fails ? Promise.reject(new Error('broken')) : undefined)
  const shop = await open({ from: 'stripe', billing: { inTransaction: { paid } } })
  await shop.start({ interval: 'year', days: 2 })
  if (isWithheld) await shop.cli(`payments delivered ${shop.first.sale} --myself`)
  fails = false
  return shop
}

/** The old source goes with its ids, as the guide says. In a real move, the new source has other ones. */
const retire = (shop) =>
  shop.retire({
    billing: {
      products: { pro: { ids: { next: '1002' }, group: 'plan', entitlements: { seats: 1 } } },
    },
  })

test.each([false, true])(
  'a refunded year that has moved stays a problem (withheld: %s)',
  async (isWithheld) => {
    const shop = await year(isWithheld)
    await shop.upgradeAt()
    await shop.cancelOld()
    await shop.checkout()
    shop.old.refund(shop.first.sale, 1000)
    await shop.pass(day)
    expect(await shop.problems()).toEqual(['refunded_but_running', 'refunded_but_running'])
    await retire(shop)
    await shop.pass(day)
    await shop.cli('billing sync --apply --problem refunded_but_running')
    // The new subscription is still free for a year that nobody has paid for.
    expect([await shop.seats(), await shop.problems()]).toEqual([1, ['refunded_but_running']])
  },
)

test.each([false, true])(
  'a year paid at both sources stays a problem (withheld: %s)',
  async (isWithheld) => {
    const shop = await year(isWithheld)
    await shop.cancelOld()
    await shop.checkout({ skipTrial: true })
    expect(await shop.problems()).toEqual(['paid_twice'])
    await retire(shop)
    await shop.pass(day)
    expect(await shop.problems()).toEqual(['paid_twice'])
  },
)
