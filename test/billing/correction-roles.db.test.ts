// @module-tag slow
import { createHookledger, stripe } from 'hookledger'
import { simulateStripe } from 'hookledger/testing'
import { expect, onTestFinished, test } from 'vitest'
import { partsOf } from '../../src/hookledger.ts'
import { importRows } from '../../src/billing/import/rows/import-rows.ts'
import { createRoleBench } from '../base/postgres/schema/role-logins.ts'
import { writeTemporary } from '../support/temporary-file.ts'

test("matching rows and both corrections need only a worker's rights, and usage follows a move", async () => {
  const bench = await createRoleBench()
  onTestFinished(() => bench.drop())
  const simulated = await simulateStripe()
  onTestFinished(() => simulated.close())
  const products = {
    team: { ids: { stripe: 'monthly' }, with: ['events'], credits: { tokens: 100 } },
    events: { ids: { stripe: 'events' }, meter: 'events' },
  }
  const app = (database) =>
    createHookledger({
      database,
      schema: bench.schemaName,
      sources: { stripe: stripe(simulated.options) },
      billing: { products },
    })
  simulated.connect(app(bench.admin))
  const hookledger = app(bench.as.worker)
  const { billing } = hookledger
  const [subject, by] = ['ada', { reason: 'asked', actor: 'grace' }]
  const { id } = await billing.checkout({ subject, product: 'team', successUrl: 'https://a.test' })
  await simulated.pay(id)
  const file = writeTemporary('subject,balance.tokens\nada,130\n', 'rows.csv')
  const report = await importRows(partsOf(hookledger), {
    file,
    exportedAt: new Date(),
    settleMs: -1000,
    apply: by,
  })
  expect(report).toMatchObject({ booked: 1, differences: [] })
  await billing.takeBackCredits({ subject, credit: 'tokens', amount: 10, key: 'a', ...by })
  const use = (who, amount) =>
    billing.report({ subject: who, meter: 'events', amount, key: `${amount}` })
  await use('ada', 3)
  const [{ id: subscription }] = (await billing.overview(subject)).subscriptions
  await billing.moveSubscription({ subscription, to: 'bob', ...by })
  expect(await use('bob', 4)).toMatchObject({ used: 7, billable: true })
  expect(await use('ada', 5)).toMatchObject({ used: 5, billable: false })
  const balances = ['ada', 'bob'].map((each) => billing.balance(each, 'tokens'))
  expect(await Promise.all(balances)).toEqual([20, 100])
})
