// @module-tag crash
/** Kills the process that stores an owner's answer, and the reconciliation that completes it. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { markDelivered } from '../../../src/monitoring/manual-deliveries/delivered.ts'
import { signingSecret, useSalesShop } from '../../orders/sales/scene.ts'
import { withoutCreates } from '../../orders/sales/shop.ts'
import { startScript } from '../../support/failpoint-process.ts'

const open = useSalesShop()
const by = { reason: 'served', actor: 'ada' }
const stores = 'insert into \\S*hand_deliveries'
const keyless = { signingSecrets: [signingSecret] }

async function kill({ url, access }, script, input) {
  const victim = await startScript(join(import.meta.dirname, script), { url, access, ...input }, '')
  onTestFinished(() => victim.end())
  expect((await victim.exited).signal).toBe('SIGKILL')
}
const killReconciler = (shop, fatal) =>
  kill(shop, '../../orders/sales/reconciler.ts', {
    own: { rows: withoutCreates.rows },
    fatal,
    more: 0,
  })

/** Returns the checkout of the row `a`. The buyer of `b` is never served by hand. */
async function buyTwo(shop) {
  await shop.rows(`insert into shop.carts (id) values ('a'), ('b')`)
  return ['a', 'b'].map((cart) => {
    const metadata = { hookledger_order: `shop:${cart}` }
    return shop.buy({ metadata, paymentIntentMetadata: metadata }).id
  })[0]
}

async function expectOnlyOtherShipped(shop) {
  await shop.deliver(shop.events.filter(({ type }) => type === 'payment_intent.succeeded'))
  await shop.reconcile()
  await shop.rows('update inbox_delayed set due_at = now()').then(shop.work)
  expect(await shop.summary()).toBe('paid paid delivered row_differs')
  expect(await shop.column('select id from shop.delivered')).toEqual(['b'])
}

it('does not ship a checkout after kills between its answer and the link to its payment', async () => {
  const shop = await open(withoutCreates)
  const id = await buyTwo(shop)
  const stored = () => shop.column('select object_id, is_untraced from hand_deliveries')
  await kill(shop, 'answer.ts', { id, access: keyless, fatal: [stores, 'events_of_sale'] })
  expect(await stored()).toEqual([`${id} true`])
  await killReconciler(shop, 'set is_untraced = false where')
  expect(await stored()).toEqual([`${id} true`])
  await shop.deploy(withoutCreates)
  await expectOnlyOtherShipped(shop)
})

/** The problem is inserted, because Stripe's lost webhooks are recovered and never reported. */
const report = (shop, sale) =>
  shop.rows(
    `insert into findings (finding_id, class, kind, severity, owner, due_at, source_id, evidence)
    select gen_random_uuid(), 'contradiction', 'sale_unhandled', 'high', 'ada', now(), min(source_id),
      jsonb_build_object('sale', $1::text, 'type', 'order.paid', 'at', now()) from sources where provider = 'stripe'`,
    [sale],
  )

it('stores no answer if it is killed before it closes the problem', async () => {
  const shop = await open(withoutCreates)
  await shop.reconcile()
  const id = await buyTwo(shop)
  await report(shop, id)
  await kill(shop, 'answer.ts', {
    id,
    fatal: [stores, 'set is_unmatched = false where is_unmatched'],
  })
  expect(await shop.rows('select from hand_deliveries')).toEqual([])
  expect(await shop.summary()).toBe('sale_unhandled')
  expect(await markDelivered(shop.parts, [id], by)).toEqual([id])
  expect(await shop.summary()).toBe('')
  await expectOnlyOtherShipped(shop)
})
