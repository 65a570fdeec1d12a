// @module-tag long
/** The options of `billing.change` open no false finding, now or after the next renewal. */
import { expect, it } from 'vitest'
import { explainText } from '../../../src/cli/format/explain-text.ts'
import { explain } from '../../../src/operator/explain/explain.ts'
import { useStore } from '../store.ts'
import { plans, stripeDriver } from '../stripe-states.ts'
import { startApi } from '../../support/console-api.ts'

const open = useStore()
const products = {
  ...plans,
  servers: { ids: { stripe: 'servers' }, entitlements: { servers: 1 }, credits: { tokens: 500 } },
  events: { ids: { stripe: 'events' }, entitlements: ['events'] },
  metered: { ...plans.max, ids: { stripe: 'metered' }, with: ['events'] },
}

const later = { product: 'basic', when: 'period_end' }
/** A state of the subscription, and the changes that are made in it. */
const histories = [
  ['paid', later],
  ...['none', 'next_invoice'].flatMap((prorate) => [
    ['paid', { product: 'basic', prorate }],
    ['paid', { product: 'max', prorate }],
    ['paid', { addOns: { servers: 2 }, prorate }],
    ['a draft renewal', { quantity: 5, prorate }],
    ['paid', { quantity: 3, prorate }, { quantity: 2 }],
    ['paid', { quantity: 1, prorate }, { quantity: 2 }],
  ]),
  ['a draft renewal', { product: 'basic', prorate: 'next_invoice' }],
  ['a draft renewal', { product: 'basic' }],
  ['a sent invoice', { product: 'basic' }],
  ['paid', { addOns: { servers: 2 } }, { addOns: { servers: 0 } }],
  ['paid', { product: 'metered' }],
  ['paid', { product: 'max', coupon: 'HALF' }, { product: 'basic' }],
  ['half price', { product: 'basic' }],
  ['free', { product: 'basic' }],
  ['trialing', { product: 'max', endTrial: true }],
  ['set to cancel', { product: 'max', resume: true }],
]

it('opens none, and shows each change to support', { timeout: 600_000 }, async () => {
  const store = await open({ billing: { products, afterCommit: {} } })
  const driver = stripeDriver(store)
  for (const [key, more] of Object.entries({
    servers: {},
    metered: { unitAmount: 6000 },
    events: { metered: true },
  }))
    store.stripe.createPrice({
      id: `price_${key}`,
      lookupKey: key,
      unitAmount: 500,
      interval: 'month',
      ...more,
    })
  for (const [at, [state]] of histories.entries()) await driver.states[state](`buyer-${at}`)
  await driver.settle()
  for (const [at, [state, ...changes]] of histories.entries())
    for (const [step, change] of changes.entries()) {
      const action = await store.billing.change({
        subject: `buyer-${at}`,
        key: `${at}-${step}`,
        ...change,
      })
      expect.soft(action, `${state} ${JSON.stringify(change)}`).toMatchObject({ status: 'done' })
    }
  const findings = async () => {
    await driver.settle()
    await store.reconcile(new Date())
    const rows = await store.bench.rows(`select kind, evidence - 'cause_code' as evidence, o.subject
      from findings f left join orders o using (order_id) where f.state = 'open'`)
    return rows.map((row) => JSON.stringify([histories[row.subject?.slice(6)], row]))
  }
  expect.soft(await findings()).toEqual([])

  const summary = await (await startApi(store.hookledger)).get('/subjects/buyer-0/summary')
  expect(summary.account.plans).toMatchObject([
    { product: 'pro', scheduled: { items: [{ product: 'basic', quantity: 2 }] } },
  ])
  expect(summary.messages).toMatchObject([{ request: expect.stringContaining('when period_end') }])
  const plain = new Proxy({}, { get: () => String })
  const text = async (subject) =>
    explainText(
      await explain(store.bench.db, subject, undefined, store.parts.config.billing.catalogue),
      plain,
    )
  expect(await text('buyer-0')).toContain('with pro × 2; it changes to basic × 2 at')
  expect(await text('buyer-3')).toMatch(/with pro × 2 \+ servers × 2[^]*prorate none/)

  driver.advance(33)
  await store.bench.rows(`select advance_billing_clock(${33 * 86_400_000});
    update looked_at set suspected_at = null`)
  expect(await findings()).toEqual([])
})
