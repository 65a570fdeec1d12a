import { expect, it } from 'vitest'
import { cleanReason } from '../../src/providers/shared/payments/provider-reason.ts'
import { RestError, restCalls } from '../../src/providers/shared/seller/rest-api.ts'
import { useStore } from './store.ts'
import { rule, subject, withCard } from './top-up/shop.ts'

const open = useStore()
const by = { reason: 'asked', actor: 'grace' }
const credits = { subject, credit: 'tokens', amount: 1, key: 'k' }

it('refuses any unknown field of any call', async () => {
  const { billing } = await open()
  const positional = /^(prices|isProduct|tag|overview|has|limit|access|balance|usage|account)$/
  for (const call of Object.keys(billing).filter((name) => !positional.test(name)))
    await expect(billing[call]({ colour: 'red' })).rejects.toMatchObject({
      code: 'HKL_BILLING_INVALID',
      message: expect.stringContaining(`billing.${call} has no field "colour"`),
    })
  await expect(billing.limit(subject, 'pro', { trx: {} } as never)).rejects.toThrow('"tx"?')
  await expect(billing.history(subject)).rejects.toThrow('an object instead of a string')
  expect(await billing.grantCredits({ ...credits, ...by })).toEqual({ balance: 1 })
})

it('refuses only a contradiction or a field of a refund with strict: false', async () => {
  const store = await open({ billing: { strict: false } })
  const { balance } = await withCard(store)
  const [{ order }] = (await store.billing.overview(subject)).purchases
  const warnings = []
  store.parts.signals.on('config.warned', ({ message }) => warnings.push(message))
  const move = { subscription: 'sub_1', to: 'team', ...by }
  const action = { subject, key: 'k' }
  const refund = { order, key: 'k', ...by }
  for (const [call, request, extra] of [
    ['setTopUp', rule, { enabled: false }],
    ['buy', { ...action, product: 'pack' }, { dryRun: true }],
    ['takeBackCredits', { ...credits, ...by }, { dryRun: true }],
    ['change', { ...action, product: 'solo' }, { preview: true }],
    ['change', { ...action, product: 'solo' }, { atPeriodEnd: true }],
    ['cancel', { ...action, when: 'now' }, { atPeriodEnd: true }],
    ['moveSubscription', move, { keep_customer: true }],
    ['moveSubscription', move, { keepCustomer: 'true' }],
    ['refund', refund, { amountCents: 100 }],
    ['refund', refund, { amount_cents: 500 }],
    ['refund', refund, { note: 'half of it' }],
    ['spend', credits, { dryRun: 'true' }],
  ] as [string, object, object][])
    await expect(store.billing[call]({ ...request, ...extra })).rejects.toThrow(
      Object.keys(extra)[0],
    )
  expect(
    await store.column(`select 1 from outbox_operations where destination like 'billing:%'`),
  ).toEqual([])
  expect(await balance()).toBe(500)

  for (const [call, request, extra] of [
    ['spend', credits, { trx: {} }],
    ['spend', credits, { enabled: false }],
    ['grantCredits', { ...credits, ...by }, { expires: 1 }],
    ['previewTakeBack', credits, { dryRun: true }],
    ['setTopUp', rule, { enabled: true }],
  ] as [string, object, object][]) {
    await store.billing[call]({ ...request, ...extra })
    expect(warnings.join()).toContain(`billing.${call} ignores "${Object.keys(extra)[0]}"`)
  }
  expect(warnings).toContain('billing.spend ignores "trx", did you mean "tx"?')
  expect(await store.billing.refund({ ...refund, amount: 500 })).toMatchObject({ status: 'done' })
})

it("keeps secrets and addresses out of a provider's reason", () => {
  expect(cleanReason("Bad\0\n'a@b.test' sk_live_1 pi_1_secret_2 4242 4242 4242 4242 cus_1")).toBe(
    "Bad '[email]' [key] [key] [number] cus_1",
  )
})

it.each([
  { error: { code: 'locked', detail: 'Not now' } },
  { errors: [{ detail: 'Not now' }] },
  { detail: [{ msg: 'Not now' }] },
  { error: 'Locked', detail: 'Not now' },
])('finds the reason in %j', (body) => {
  const error = new RestError('PATCH', new Response('', { status: 422 }), JSON.stringify(body))
  const { text, reason } = restCalls('key', { base: '', callsPerMinute: 1 }).failureOf(error)
  expect([reason, text.includes('Not now')]).toEqual(['Not now', false])
})
