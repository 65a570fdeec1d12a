// @module-tag long
// @module-tag isolated
/** The advice about reconciliation, retention and rollbacks. */
import { expect, onTestFinished, vi } from 'vitest'
import { installFailpoints } from '../../../src/base/core/failpoints.ts'
import { hour, minute } from './shop.ts'
import { billing, selling } from './subscriber.ts'
import { findProblem, useTable } from './table.ts'

const { row } = useTable()
const sales = { kind: 'sales' }
const served = { ada: { served: 1 } }
const codes = async (shop) => (await shop.causes()).map(({ code }) => code)

/** The next call of the cron route would end these problems too, so the command must have done it before. */
async function runAlone(problem, shop, pattern) {
  await problem.run(pattern)
  expect(await codes(shop)).not.toContain(problem.code)
}

row('pass_left', 'reconcile', {
  app: sales,
  isIdle: true,
  async cause(shop) {
    await shop.pass(11 * minute)
    await shop.buy('ada')
    shop.queued.length = 0
    await shop.skip(6 * minute)
    // The platform freezes the function at its first list, together with its heartbeat, and never thaws it.
    vi.useFakeTimers({ toFake: ['setInterval'] })
    await new Promise((frozen) => {
      installFailpoints((step) => (step === 'C1' ? new Promise(() => frozen()) : undefined))
      void shop.instance().reconcile()
    })
    installFailpoints(null)
    vi.useRealTimers()
    await shop.skip(6 * minute)
  },
  async follow(problem, shop) {
    await runAlone(problem, shop, /^reconcile/)
    expect(await shop.money()).toEqual(served)
  },
  money: served,
})

row('repairs_unverified', 'reconcile', {
  app: { kind: 'rows', options: { reconcile: false } },
  async cause(shop) {
    await shop.buy('ada', 'pack')
    await shop.deliver()
    await (await findProblem(shop, 'payment_held')).repair('--choice refund')
  },
  async follow(problem, shop) {
    await runAlone(problem, shop, /^reconcile/)
    // Without scheduled runs, the jump of eight days would be announced as a stopped cron route.
    await shop.deploy({ options: undefined })
  },
  money: { stripe: { refunded: 1000 } },
})

row('retention_fails', 'fix the cause and prune', {
  app: sales,
  async cause(shop) {
    await shop.buy('ada')
    await shop.rows(
      'create trigger audited before delete on hookledger.deliveries execute function hookledger.refuse_change()',
    )
    onTestFinished(() => shop.rows('drop trigger if exists audited on hookledger.deliveries'))
  },
  async follow(problem, shop) {
    expect(problem.reason).toContain('deliveries')
    await shop.rows('drop trigger audited on hookledger.deliveries')
    await runAlone(problem, shop, /^prune/)
  },
  money: served,
})

row('audit_failed', 'run the audit, and correct the cause', {
  app: sales,
  async cause(shop) {
    await shop.buy('ada')
    await shop.deliver()
    await shop.edit(
      `update hookledger.ledger_decisions set workflow_version = '' where kind = 'fulfilled'`,
    )
  },
  async follow(problem, shop) {
    const { stdout } = await problem.run(/^audit/)
    expect(stdout).toMatch(
      /decision_without_reason: 1 violation.*\n +decision:\d+: no workflow version/,
    )
    await shop.edit(
      `update hookledger.ledger_decisions set workflow_version = '1' where workflow_version = ''`,
    )
    await shop.pass(hour)
  },
  money: served,
})

const withGold = selling({ gold: { ids: { stripe: 'price_gold' }, entitlements: ['gold'] } })

/** A buyer pays for a product that only the deploy which was rolled back has. */
const rolledBack = {
  app: billing,
  isIdle: true,
  async cause(shop) {
    await shop.deploy(withGold)
    await shop.deploy({ billing: undefined })
    await shop.buy('ada', 'gold')
    await shop.pass(2 * minute)
  },
  money: { ada: { gold: 1 } },
}

row('rolled_back', 'deploy it again', {
  ...rolledBack,
  follow(problem, shop) {
    problem.says(/Deploy it again/)
    return shop.deploy(withGold)
  },
})

row('rolled_back', 'retire it, and add the unknown price later', {
  ...rolledBack,
  async follow(problem, shop) {
    problem.says(/retire it with the command that hookledger status quotes/)
    problem.advice = (await shop.cli('status')).stdout.replace(/\s+/g, ' ')
    await runAlone(problem, shop, /^migrate --retire/)
    const next = await findProblem(shop, 'unknown_price')
    await shop.deploy(withGold)
    await next.run(/^billing sync/)
  },
})
