// @module-tag crash
import { expect, onTestFinished, test } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { runDrillCommand } from './spawned-drill.ts'

async function drill(flags: string[]) {
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const config = [
    '--config',
    'test/testing/drill/sellers.config.ts',
    '--database-url',
    database.url,
  ]
  const { stdout, stderr } = await runDrillCommand([...config, '--json', ...flags])
  expect(stdout, stderr).not.toBe('')
  return JSON.parse(stdout)
}

test('a catalogue on Paddle, Polar and Lemon Squeezy passes in memory', async () => {
  const report = await drill(['--only', 'pure'])
  expect([report.faults, report.go, report.in_memory['io']]).toEqual([[], true, 27])
})

test.each(['paddle', 'polar', 'lemonsqueezy'])(
  'a refunded sale through %s survives a kill and lost webhooks',
  async (provider) => {
    const cases = ['kill/W6.kill', 'reconcile/lost'].map(
      (family) => `${family}/billing-${provider}-sale/pack-refunded/0.1`,
    )
    const report = await drill(['--case', cases.join(',')])
    expect([report.faults, report.no_go]).toEqual([[], null])
  },
)

test('a purchase that needs no fetch is killed in its only batch', async () => {
  const cases = ['paddle', 'polar'].map((each) => `kill/W6.kill/billing-${each}-sale/pack-bought/0`)
  const report = await drill(['--case', cases.join(',')])
  expect(report.faults).toEqual([])
  expect(report.cases.filter(({ exercised, holds }) => !exercised || !holds)).toEqual([])
})

test('an action happens once when the app is killed before or after the call', async () => {
  const cases = [
    'refund.D0/billing-paddle-sale/pack-bought',
    'change.D5/billing-paddle-subscription/team-subscribed',
    'change.D0/billing-polar-subscription/team-subscribed',
    'refund.D5/billing-polar-sale/pack-bought',
    'cancel.D0/billing-lemonsqueezy-subscription/team-subscribed',
    'refund.D5/billing-lemonsqueezy-sale/pack-bought',
  ]
  const report = await drill(['--case', cases.map((name) => `app/${name}/0`).join(',')])
  expect([report.faults, report.no_go]).toEqual([[], null])
  expect(report.cases.filter(({ exercised, holds }) => exercised && holds)).toHaveLength(6)
})
