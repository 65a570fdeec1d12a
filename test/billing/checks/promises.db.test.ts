// @module-tag slow
/** The catalogue is compared with what buyers can use, and with the prices at the provider. */
import { describe, expect, it } from 'vitest'
import { keepTerms } from '../../../src/billing/import/keep-terms.ts'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { products, useStore } from '../store.ts'
import { findCauses } from '../../../src/monitoring/health/diagnose.ts'
import { markDelivered } from '../../../src/monitoring/manual-deliveries/delivered.ts'
import { sellersOf } from '../../../src/billing/calls/sellers.ts'
import { withTakings } from '../../monitoring/payments/scene.ts'

const openStore = useStore()
const apply = { reason: 'test', actor: 'test' }
const as = (subject) => ({ metadata: { hookledger: `app:${subject}` } })
const changed = (changes) => ({
  billing: {
    products: Object.fromEntries(
      Object.keys({ ...products, ...changes }).map((name) => [
        name,
        { ...products[name], ...changes[name] },
      ]),
    ),
  },
})

async function open(changes = {}) {
  const store = await openStore(changed(changes))
  const asOwner = (sql) =>
    store.bench.rows(`begin; set local session_replication_role = replica; ${sql}; commit`)
  await asOwner(`update migrations set applied_at = now() - interval '2 hours'`)
  return Object.assign(store, {
    asOwner,
    /** Runs as the schedule would, and returns the open findings. */
    async reported(how = 'scheduled') {
      await store.deliver()
      if (how === 'deep')
        await asOwner(
          `update check_rotations set after_order = after_order::jsonb || '{"startedMs": 0}' where name like '%-round%'`,
        )
      const { runs } = await (
        await store.parts.reconciler({ decides: true })
      ).run({ how, actor: 'test', isDue: true })
      expect(runs[0].error).toBe(null)
      // Only a round over all buyers reads them again.
      await asOwner(`update ledger_decisions set decided_at = decided_at - interval '5 days'`)
      return store.column(`select concat_ws(': ', kind, evidence ->> 'subject', evidence ->> 'has', evidence ->> 'price')
        from findings where state = 'open' and kind <> 'tampered' order by 1`)
    },
  })
}

describe('after a deploy', () => {
  it('reports a renamed entitlement for those who still pay for it, until the sync', async () => {
    const store = await open()
    store.buy('lifetime')
    store.subscribe('solo', as('bob'))
    store.stripe.refund({ paymentIntent: store.buy('lifetime', as('refunded')).paymentIntent })
    store.stripe.openDispute({ paymentIntent: store.buy('lifetime', as('disputed')).paymentIntent })
    store.stripe.cancelSubscription(store.subscribe('solo', as('ended')).id)
    // The buyers are beyond the first batch.
    await store.asOwner(
      `insert into orders (order_id, workflow, state) select 'stripe:sale:0' || n, 'gone', 'paid' from generate_series(1, 500) n`,
    )
    expect(await store.reported()).toEqual([])
    await store.deploy(
      changed({ lifetime: { entitlements: ['plus'] }, solo: { entitlements: ['plus'] } }),
    )
    expect(await store.reported()).toEqual([
      'entitlement_missing: ada: no plus',
      'entitlement_missing: bob: no plus',
    ])
    expect(await store.holdings()).toEqual({ pro: 1 })
    expect(
      (await findCauses(store.parts.database(), store.parts.config)).found.filter(
        ({ name }) => name === 'entitlement_missing',
      ),
    ).toMatchObject([
      { count: 2, action: expect.stringContaining('hookledger billing sync --apply') },
    ])
    await syncBilling(store.parts, { apply })
    expect(await store.reported()).toEqual([])
  })

  it('reports a renamed credit until it is granted', async () => {
    const store = await open()
    store.buy('pack')
    await store.deliver()
    await store.deploy(changed({ pack: { credits: { coins: 500 } } }))
    expect(await store.reported()).toEqual(['credit_missing: ada: no coins'])
    await syncBilling(store.parts, { apply, grantCredits: true })
    expect(await store.reported()).toEqual([])
  })

  it('counts each purchase of seats on its own, and a grant that makes up for it', async () => {
    const store = await open({ lifetime: { entitlements: { seats: 4 } } })
    store.buy('lifetime')
    store.buy('bundle')
    await store.deliver()
    await store.deploy(changed({ lifetime: { entitlements: { seats: 5 } } }))
    expect(await store.reported()).toEqual(['entitlement_missing: ada: seats × 4'])
    await store.hookledger.grant(store.bench.pool, {
      subject: 'ada',
      entitlements: ['seats'],
      ...apply,
    })
    expect(await store.reported()).toEqual([])
  })

  it('accepts that older buyers have more, or credits of another amount and expiry', async () => {
    const store = await open({
      pack: { credits: { tokens: { amount: 500, expires: { days: 3 } } } },
    })
    for (const product of ['pack', 'bundle']) store.buy(product)
    store.subscribe('annual')
    expect(await store.reported()).toEqual([])
    await store.deploy(
      changed({ pack: { credits: { tokens: 900 } }, bundle: { entitlements: { seats: 1 } } }),
    )
    expect(await store.reported()).toEqual([])
  })

  it('does not report a sale that was delivered by hand', async () => {
    const store = await open()
    const { id } = store.buy('workshop')
    await store.deliver()
    await store.reconcile()
    await markDelivered(store.parts, [id], apply)
    await store.deploy(changed({ workshop: { ...products.bundle, ids: { stripe: 'workshop' } } }))
    await syncBilling(store.parts, { apply })
    expect([await store.reported('deep'), await store.holdings()]).toEqual([[], {}])
  })

  it('asks once about terms that are only for new buyers', async () => {
    const store = await open()
    store.buy('lifetime')
    await store.deliver()
    await store.deploy(
      changed({ lifetime: { entitlements: ['pro', 'ai'], credits: { tokens: 5 } } }),
    )
    expect(await store.reported()).toHaveLength(2)
    expect((await keepTerms(store.parts, {})).kept).toHaveLength(2)
    expect(await store.findings()).toHaveLength(2)
    await keepTerms(store.parts, { apply })
    expect([await store.reported('deep'), await store.holdings()]).toEqual([[], { pro: 1 }])
    await store.deploy(
      changed({ lifetime: { entitlements: ['plus', 'ai'], credits: { tokens: 5 } } }),
    )
    expect(await store.reported()).toEqual(['entitlement_missing: ada: no ai, no plus'])
  })

  it('still reports a refund that the ledger lacks for a buyer who keeps their terms', async () => {
    const store = await open()
    const { paymentIntent } = store.buy('lifetime')
    await store.deliver()
    await store.deploy(changed({ lifetime: { entitlements: ['pro', 'ai'] } }))
    await store.reported()
    await keepTerms(store.parts, { apply })
    await store.asOwner(`update findings set first_seen_at = now() - interval '1 day'`)
    store.stripe.refund({ paymentIntent })
    store.take()
    const shop = withTakings({ ...store.bench, parts: store.parts })
    await shop.settle()
    expect(await shop.outcomes()).toContain('refund unexplained')
  })

  it('does not read every reported buyer again when the time is up', async () => {
    const store = await open()
    await store.reported()
    await store.asOwner(`insert into findings (finding_id, kind, class, severity, owner, order_id, evidence, due_at)
      select gen_random_uuid(), 'entitlement_missing', 'contradiction', 'high', 'billing', 'stripe:sale:' || n, '{}', 'infinity' from generate_series(1, 1200) n`)
    const reconciler = await store.parts.reconciler({})
    const run = (checkUntil) => reconciler.run({ how: 'scheduled', actor: 'test', checkUntil })
    expect((await run(0)).runs).toMatchObject([{ closed: 500, error: null }])
    expect((await run(Infinity)).runs).toMatchObject([{ closed: 700, error: null }])
  })

  it('reports only what has changed since the upgrade that began these checks', async () => {
    const store = await open()
    store.buy('lifetime')
    await store.deliver()
    await store.deploy(
      changed({ lifetime: { entitlements: ['pro', 'ai'], credits: { tokens: 5 } } }),
    )
    store.stripe.updatePrice('price_team', { active: false })
    await store.asOwner(`update migrations set applied_at = now() where migration_id > 86`)
    expect(await store.reported()).toEqual([])
    store.stripe.updatePrice('price_solo', { active: false })
    await store.deploy(
      changed({ lifetime: { entitlements: ['plus', 'ai'], credits: { tokens: 5 } } }),
    )
    expect(await store.reported()).toEqual([
      'entitlement_missing: ada: no plus',
      'price_unsellable: solo',
    ])
  })
})

it('finds within a day the seats and credits that were damaged without a decision', async () => {
  const store = await open({ solo: { credits: { tokens: { amount: 2000, expires: 'period' } } } })
  const { stripe } = store
  store.buy('bundle')
  store.subscribe('solo', as('bob'))
  const { id } = stripe.openDispute({ paymentIntent: store.buy('pack', as('eve')).paymentIntent })
  expect(await store.reported()).toEqual([])
  stripe.closeDispute(id, 'won')
  expect(await store.reported()).toEqual([])
  await store.asOwner(`update entitlements set quantity = 1;
    update credit_lots set expires_at = period_start + interval '3 days' where product = 'solo';
    update credit_lots set frozen = true where product = 'pack'`)
  expect(await store.reported('deep')).toEqual([
    expect.stringMatching(/^credits_unusable: bob: tokens that end on /),
    'credits_unusable: eve: tokens that are frozen without an open dispute',
    'entitlement_missing: ada: seats × 1',
  ])
})

describe('the prices on sale', () => {
  it('are reported while they are archived or unknown', async () => {
    const store = await open({
      pack: { ids: { stripe: ['price_pack', 'gold'] } },
      typo: { ids: { stripe: 'tpyo' }, entitlements: ['pro'] },
    })
    const { stripe } = store
    expect(await store.reported()).toEqual(['price_unsellable: tpyo'])
    for (const id of ['price_solo', 'price_gold']) stripe.updatePrice(id, { active: false })
    expect(await store.reported('deep')).toEqual([
      'price_unsellable: solo',
      'price_unsellable: tpyo',
    ])
    stripe.updatePrice('price_solo', { active: true })
    await store.deploy()
    expect(await store.reported()).toEqual([])
  })

  it('are read again after an outage, and if the daily run has missed them', async () => {
    const store = await open()
    await store.reported()
    store.stripe.updatePrice('price_solo', { active: false })
    await store.asOwner(
      `update check_rotations set after_order = after_order::jsonb || '{"startedMs": 0}' where name like 'prices-%'`,
    )
    store.stripe.fault({ match: { path: '/v1/prices' }, respond: { status: 500 }, once: true })
    const { runs } = await (
      await store.parts.reconciler({})
    ).run({ how: 'scheduled', actor: 'test' })
    expect(runs[0].error).toMatch(/^checking prices: /)
    expect(await store.reported()).toEqual(['price_unsellable: solo'])
  })

  it('are reported if their product is archived, unless the key may not read them', async () => {
    const store = await open()
    const { stripe } = store
    const { product } = stripe.find('price', 'price_solo')
    await sellersOf(store.parts.config)[0].call((api) =>
      api.products.update(product, { active: false }),
    )
    const refusal = stripe.fault({ match: { path: '/v1/prices' }, respond: { status: 403 } })
    expect(await store.reported()).toEqual([])
    refusal.remove()
    expect(await store.reported('deep')).toContain('price_unsellable: solo')
  })

  it('are still checked if the key may not expand their products', async () => {
    const store = await open()
    store.stripe.updatePrice('price_solo', { active: false })
    store.stripe.fault({ match: { path: '/v1/prices' }, respond: { status: 403 }, once: true })
    expect(await store.reported()).toEqual(['price_unsellable: solo'])
  })

  it('cost ten reads a day for 60 products, of which 20 are retired', async () => {
    const store = await open()
    const many = Array.from({ length: 60 }, (_, index) => {
      const { id } = store.stripe.createPrice({ lookupKey: `key${index}`, unitAmount: 100 })
      if (index < 20) store.stripe.updatePrice(id, { active: false })
      return [`p${index}`, { ids: { stripe: `key${index}` }, entitlements: ['pro'] }]
    })
    await store.deploy({ ...changed(Object.fromEntries(many)), source: { connect: undefined } })
    expect(await store.reported('deep')).toHaveLength(20)
    const readsOf = async (how) => {
      const before = store.stripe.log.entries('api_call').length
      await store.reported(how)
      return store.stripe.log
        .entries('api_call')
        .slice(before)
        .filter(({ path }) => /prices|products|portal/.test(path)).length
    }
    expect([await readsOf('scheduled'), await readsOf('deep')]).toEqual([0, 10])
  })
})
