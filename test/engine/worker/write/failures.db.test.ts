/** `event_failures` describes each failed event, whichever queue it is in. */
import { PermanentError } from 'hookledger'
import { expect, it } from 'vitest'
import { defaultLimits } from '../../../../src/base/core/limits.ts'
import { runUpkeep } from '../../../../src/engine/maintenance/upkeep.ts'
import { applyErasure } from '../../../../src/library/calls/erase.ts'
import { useStore } from '../../../billing/store.ts'

const open = useStore()

async function failSale(paid) {
  const store = await open({ billing: { inTransaction: { paid } } })
  const sale = store.buy('pack')
  await store.deliver()
  return { store, sale }
}

async function retry(store) {
  await store.bench.rows('update inbox_delayed set due_at = now()')
  await store.deliver()
}

it('has the sale from the first failure, and goes with retention after the success', async () => {
  let isBroken = true
  const { store, sale } = await failSale(() => isBroken && Promise.reject(new Error('row 17')))
  expect(await store.bench.rows('table event_failures')).toMatchObject([
    {
      order_id: sale.order,
      workflow: 'billing-stripe-sale',
      subject: 'ada',
      payment_id: sale.paymentIntent,
      amount: '1000',
      effect_type: 'hook',
      effect_reference: 'paid',
      sale_ids: [sale.id, sale.paymentIntent],
      cause: 'row *',
      retry_until: Infinity,
    },
  ])
  await runUpkeep(store.bench.db, defaultLimits)
  expect(await store.column('table event_failures')).toHaveLength(1)

  isBroken = false
  await retry(store)
  await runUpkeep(store.bench.db, defaultLimits)
  expect(await store.column('table event_failures')).toEqual([])
})

it('loses the buyer and their name in an error with an erasure', async () => {
  const subject = 'user:lovelace'
  const paid = () => Promise.reject(new PermanentError(`no ${subject}`))
  const store = await open({ billing: { inTransaction: { paid } } })
  store.buy('pack', { metadata: { hookledger: `app:${subject}` } })
  await store.deliver()
  expect(await store.bench.rows('table event_failures')).toMatchObject([
    { subject, retry_until: null },
  ])
  const by = { reason: 'asked', actor: 'test' }
  await applyErasure(store.bench.db, { subject, also: [], confirm: subject, giveUp: true, ...by })
  expect(await store.column('select f::text from event_failures f')).toEqual([
    expect.not.stringContaining('lovelace'),
  ])
})

it('skips a hook whose work was done by hand, and records the rest', async () => {
  const { store } = await failSale(() => Promise.reject(new Error('broken')))
  await store.bench.rows(`update event_failures set done_effects = '{hook:paid}'`)
  await retry(store)
  expect(await store.holdings()).toEqual({ tokens: 500 })
})
