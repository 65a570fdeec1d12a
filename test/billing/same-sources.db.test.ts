// @module-tag slow
/** A sale counts once, whichever of the catalogue's sources brings it. */
import { stripe } from 'hookledger'
import { expect, it } from 'vitest'
import { products, secret, useStore } from './store.ts'

const open = useStore()

async function deployAs(store, names) {
  const each = (value) => Object.fromEntries(names.map((name) => [name, value]))
  const listed = Object.entries(products).map(([name, product]) => [
    name,
    { ...product, ids: each(product.ids.stripe) },
  ])
  await store.deploy({
    sources: each(
      stripe({ signingSecrets: [secret], apiKey: 'sk_test_store', apiBase: store.url }),
    ),
    billing: { products: Object.fromEntries(listed) },
  })
}

it.each([
  ['renamed', ['cards']],
  ['repeated', ['cards', 'stripe']],
])('follows sales and subscriptions through a %s source', async (_, names) => {
  const store = await open()
  const [pack, old] = [store.buy('pack'), store.buy('bundle')]
  const { id } = store.subscribe('solo')
  expect(await store.settled()).toEqual({ pro: 1, seats: 2, tokens: 1600 })

  await deployAs(store, names)
  const deliver = async () => {
    await store.receive(store.take(), 'cards')
    return store.settled()
  }
  const reconcile = async () => {
    const { runs } = await store.hookledger.reconcile({ deep: true })
    expect(runs.map(({ error }) => error)).toEqual(names.map(() => null))
    return store.settled()
  }
  store.stripe.refund({ paymentIntent: old.paymentIntent })
  store.stripe.renewSubscription(id)
  expect([await deliver(), await reconcile()]).toEqual(Array(2).fill({ pro: 1, tokens: 2500 }))
  store.stripe.closeDispute(
    store.stripe.openDispute({ paymentIntent: pack.paymentIntent }).id,
    'lost',
  )
  store.stripe.cancelSubscription(id)
  expect([await deliver(), await reconcile()]).toEqual(Array(2).fill({ tokens: 2000 }))

  expect(await store.column('select payment_id from ledger_payments')).toHaveLength(4)
  expect(
    store.hooks
      .map(({ hook }) => hook)
      .sort()
      .join(' '),
  ).toBe('disputed ended paid paid paid paid refunded subscribed')
  expect(
    await store.bench.rows(`select kind, evidence from findings where state = 'open'`),
  ).toEqual([])
  expect(await store.failedChecks()).toEqual([])
})

it('grants a sale that was queued under the former name once, by the next deep run', async () => {
  const store = await open()
  store.buy('pack')
  await store.receive(store.take())
  await deployAs(store, ['cards'])
  await store.deliver()
  await store.reconcile()
  expect([await store.holdings(), await store.findings()]).toEqual([{ tokens: 500 }, []])
})

it('applies a refund that overtook its sale through another source, by the next deep run', async () => {
  const store = await open()
  await deployAs(store, ['stripe', 'cards'])
  const { paymentIntent } = store.buy('pack')
  const sale = store.take()
  store.stripe.refund({ paymentIntent })
  await store.receive(store.take(), 'cards')
  await store.deliver()
  await store.deliver(sale)
  await store.hookledger.reconcile({ deep: true })
  expect(await store.settled()).toEqual({})
  // The first copies of the refund never learn of the sale, and must end without a finding.
  await store.bench.rows('update inbox_deferred set deadline_at = now()')
  expect([await store.settled(), await store.findings()]).toEqual([{}, []])
  expect(store.hooks.map(({ hook }) => hook)).toEqual(['paid', 'refunded'])
})
