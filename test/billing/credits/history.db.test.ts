import { expect, it } from 'vitest'
import { useStore } from '../store.ts'

const open = useStore()
const account = { subject: 'ada', credit: 'tokens' }

async function statement(store) {
  await store.deliver()
  const { entries } = await store.billing.history(account)
  return entries
    .map(({ kind, product, cause, reason }) => `${kind} ${product} ${cause} ${reason ?? ''}`.trim())
    .reverse()
}

it('labels packs, refunds, lost disputes and what support did', async () => {
  const store = await open()
  const [pack, bundle] = [store.buy('pack'), store.buy('bundle')]
  await store.deliver()
  store.buy('pack', { lines: [{ price: 'price_pack' }, { price: 'price_bundle' }] })
  await store.deliver()
  store.stripe.refund({ paymentIntent: pack.paymentIntent })
  await store.deliver()
  const { id } = store.stripe.openDispute({ paymentIntent: bundle.paymentIntent })
  store.stripe.closeDispute(id, 'lost')
  await store.deliver()
  const by = { ...account, actor: 'eve', amount: 5 }
  await store.billing.grantCredits({ ...by, key: 'a', reason: 'Sorry for the outage' })
  await store.billing.takeBackCredits({ ...by, key: 'b', reason: 'Granted by mistake' })
  await store.billing.spend({ ...account, amount: 1, key: 'job' })
  const lines = await statement(store)
  expect(lines.slice(0, 2).sort()).toEqual(['grant bundle purchase', 'grant pack purchase'])
  expect(lines.slice(2)).toEqual([
    'grant null purchase',
    'revoke pack refund',
    'revoke bundle dispute',
    'grant null manual Sorry for the outage',
    'spend null manual Granted by mistake',
    'spend null null',
  ])
})

it('tells a first period, a renewal and a plan change apart', async () => {
  const store = await open()
  const { id } = store.subscribe('solo')
  await store.deliver()
  store.clockMs += 1000
  store.stripe.renewSubscription(id)
  await store.deliver()
  store.clockMs += 1000
  store.stripe.changeSubscription(id, { price: 'price_team', proration: 'invoice', elapsed: 0.5 })
  expect(await statement(store)).toEqual([
    'grant solo subscription',
    'grant solo renewal',
    'grant team change',
    'revoke solo change',
  ])
})
