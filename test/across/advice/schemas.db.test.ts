// @module-tag long
// @module-tag isolated
/** The advice about a schema that is missing, damaged or of the wrong environment. */
import { expect, onTestFinished } from 'vitest'
import { hour, minute, Shop } from './shop.ts'
import { useTable } from './table.ts'

const { row } = useTable()
const served = { ada: { served: 1 } }
const live = { apiKey: 'sk_live_advice' }

row('environment_differs', 'go live in a new schema, and reconcile', {
  app: { kind: 'handlers', source: live, stripe: { livemode: true, ...live } },
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    problem.says(/environment: 'live', a live API key and a new HOOKLEDGER_SCHEMA/)
    problem.says(/also serves buyers who are served already.+reconcile --from/)
    await shop.skip(hour)
    shop.app = { ...shop.app, options: { environment: 'live', schema: 'live' } }
    onTestFinished(() => shop.rows('drop schema if exists live cascade'))
    await problem.run(/^migrate/)
    await shop.deploy()
    await problem.run(/^reconcile --from/, { more: '--unserved' })
  },
  money: served,
})

row('environment_differs', 'record the served buyers of billing as the troubleshooting page says', {
  app: { kind: 'billing', source: live, stripe: { livemode: true, ...live } },
  async cause(shop) {
    const served = [await shop.buy('ada', 'pack'), await shop.buy('bob', 'solo')]
    await shop.buy('cat', 'pack')
    return served
  },
  async follow(problem, shop, [ada, bob]) {
    await shop.skip(hour)
    shop.app = { ...shop.app, options: { environment: 'live', schema: 'live_billing' } }
    onTestFinished(() => shop.rows('drop schema if exists live_billing cascade'))
    await problem.run(/^migrate/)
    await shop.cli(`payments delivered ${ada.paymentIntent} --rest --given tokens=200`)
    await shop.cli(`payments delivered ${bob.invoice} --rest --given tokens=0`)
    await shop.deploy()
    await shop.skip(5 * minute)
    await problem.run(/^reconcile --from/, { more: '--unserved' })
    await shop.work()
    // A sale whose webhook arrives ends the alarm about the recovered ones.
    await shop.buy('cat', 'pack')
  },
  money: { ada: { tokens: 300 }, bob: { pro: 1, tokens: 1000 }, cat: { tokens: 1000 } },
})

row('environment_differs', 'dismiss it where the test schema stays in use', {
  app: { kind: 'handlers' },
  async cause(shop) {
    const production = new Shop(shop.world, { stripe: { livemode: true } })
    await production.buy('ada')
    await shop.deliver(production.queued)
  },
  follow(problem) {
    problem.says(/If another installation serves the live buyers, .+ Otherwise follow /)
    return problem.dismiss()
  },
  money: {},
})

row('cannot_start', 'migrate', {
  app: { kind: 'sales' },
  isIdle: true,
  async cause(shop) {
    await expect(shop.deploy({ options: { schema: 'unmigrated' } })).rejects.toThrow('migrate')
    await shop.buy('ada')
  },
  follow: (problem) => problem.run(/^migrate/),
  money: served,
})

row('cannot_start', 'restore what doctor names', {
  app: { kind: 'sales' },
  isIdle: true,
  async cause(shop) {
    await shop.rows(
      'alter table hookledger.fulfillment_effects disable trigger fulfillment_effects_append_only',
    )
    await shop.deploy()
    await expect(shop.hookledger.start()).rejects.toThrow('trigger')
    await shop.buy('ada')
  },
  async follow(problem, shop) {
    problem.says(/Restore what hookledger doctor names/)
    const { stdout } = await shop.cli('doctor', { mayFail: true })
    expect(stdout).toMatch(/trigger.+fulfillment_effects/)
    await shop.rows(
      'alter table hookledger.fulfillment_effects enable trigger fulfillment_effects_append_only',
    )
  },
  money: served,
})
