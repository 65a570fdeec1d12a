// @module-tag slow
// @module-tag isolated
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { allowedActions } from '../../src/library/config/operator-actions.ts'
import { useStore } from '../billing/store.ts'
import { run } from './memory-world.ts'

const open = useStore()

it('gives credits, refunds and cancels, each once per key', async () => {
  const store = await open()
  vi.stubEnv('BILLING_TEST_API_BASE', store.url)
  onTestFinished(() => void vi.unstubAllEnvs())
  const { order } = store.buy('pack')
  store.subscribe('solo')
  await store.deliver()
  const cli = async (line: string) => {
    const { stdout, stderr } = await run(
      [...line.split(' '), '--config', join(import.meta.dirname, 'billing-actions.config.ts')],
      { variables: { DATABASE_URL: store.bench.database.url, USER: 'ops' } },
    )
    return stdout + stderr
  }

  const grant = 'credits grant ada tokens 7 --key t-1 --reason outage'
  expect(await cli(grant)).toContain('gave 7 tokens to ada, who now has 1507')
  expect(await cli(grant)).toContain('nothing was added; ada has 1507 tokens')
  expect(await cli(grant.replace('7', '1e3'))).toContain('AMOUNT must be a positive whole number')
  expect(await cli(grant.replace('tokens', 'token'))).toContain('HKL_CONFIG_UNKNOWN_NAME')
  expect(await cli('grant ada --entitlement tokens --until never --reason oops')).toContain(
    'hookledger credits grant',
  )

  const refund = `billing refund ${order} --amount 250`
  expect(await cli(refund)).toContain('Would refund 2.50 USD of the 10.00 USD')
  expect(await cli(`${refund}0`)).toContain('only 10.00 USD is left')
  expect(await cli(`${refund} --apply`)).toContain('--apply needs --key')
  expect(await cli('billing cancel ada')).toMatch(/Would cancel .*solo, active.*period's end/)
  expect(store.stripe.all('refund')).toEqual([])
  for (const line of [refund, refund, 'billing cancel ada', 'billing cancel ada'])
    expect(await cli(`${line} --apply --key ${line.slice(8, 14)} --reason asked`)).toContain(
      'The provider accepted it',
    )
  expect(store.stripe.all('refund')).toMatchObject([{ amount: 250 }])
  expect(store.stripe.all('subscription')).toMatchObject([{ cancel_at_period_end: true }])
  expect(
    await store.column(
      `select act from operator_acts where actor = 'ops' and reason <> 'oops' order by act_id`,
    ),
  ).toEqual(['credit grant', 'billing refund', 'billing cancel'])
})

it('allows refunds and cancellations in dev, and by default nowhere else', async () => {
  const { parts } = await open()
  expect(allowedActions(parts)).toEqual([])
  parts.isDev = true
  expect(allowedActions(parts)).toEqual(['cancel', 'refund'])
})
