// @module-tag slow
/** A cancellation at the period's end while a bank debit on Stripe is under way. */
import { expect, it } from 'vitest'
import { useLossShop } from './loss-shop.ts'

const open = useLossShop()
/** Without `losses`. */
const done = { status: 'done', operation: expect.any(String) }

/** A buyer whose next invoice is being debited, or is still a draft. */
async function debiting({ before = async (_) => {}, input = {}, isDraft = false } = {}) {
  const { store, stripe, buyer } = await open()
  const ada = await buyer('ada', input)
  await before(ada)
  ada.card('debits')
  await ada.toDraft()
  if (!isDraft) await ada.days(1)
  const { id } = ada.invoices().at(-1)
  const fail = () => {
    stripe.settleDebit(id, 'failed')
    return { isRetried: stripe.find('invoice', id).next_payment_attempt !== null }
  }
  return { store, stripe, ada, id, fail }
}

const withUsage = (ada) => ada.use(1000)

it.each([false, true])(
  'does not retry a failed renewal, and reports its usage (draft: %s)',
  async (isDraft) => {
    const { store, ada, fail } = await debiting({ before: withUsage, isDraft })
    expect([await ada.cancel(), await store.findings()]).toEqual([done, []])
    expect(fail()).toEqual({ isRetried: false })
    await ada.days(10)
    await store.reconcile()
    expect([await ada.seats(), await store.findings()]).toEqual([0, ['usage_mismatch']])
  },
)

it('reports the deferred seats of a failed renewal at the end', async () => {
  const { store, stripe, ada, id, fail } = await debiting({
    input: { seats: 1 },
    before: (ada) => ada.change({ quantity: 5, prorate: 'next_invoice' }),
  })
  expect([await ada.cancel(), fail()]).toEqual([done, { isRetried: false }])
  await ada.days(32)
  await store.reconcile()
  expect(await store.findings()).toEqual(['money_forfeited'])
  stripe.payInvoice(id, { outcome: 'paid' })
  await store.deliver()
  await store.reconcile()
  expect(await store.findings()).not.toContain('money_forfeited')
})

it('gives the period if the debit succeeds, and reports nothing', async () => {
  const { store, stripe, ada, id } = await debiting({ before: withUsage })
  expect(await ada.cancel()).toEqual(done)
  await ada.days(3)
  await store.reconcile()
  expect(await store.findings()).toEqual([])
  stripe.settleDebit(id, 'succeeded')
  await ada.days(20)
  await store.reconcile()
  expect([await ada.seats(), await store.findings()]).toEqual([1, []])
})

it('retries it after a resumption', async () => {
  const { ada, fail } = await debiting()
  expect([await ada.cancel(), await ada.resume()]).toEqual([done, done])
  await ada.days(1)
  expect(fail()).toEqual({ isRetried: true })
})

it('does not restore retries that the seller has stopped', async () => {
  const { stripe, ada, id, fail } = await debiting()
  stripe.updateInvoice(id, { auto_advance: false })
  expect([await ada.cancel(), await ada.resume()]).toEqual([done, done])
  expect(fail()).toEqual({ isRetried: false })
})

it("retries a yearly plan's invoice for a month's usage", async () => {
  const { stripe, buyer } = await open()
  const ada = await buyer()
  await ada.change({ price: 'annual' })
  await withUsage(ada)
  ada.card('debits')
  await ada.days(32)
  expect(await ada.cancel()).toEqual(done)
  stripe.settleDebit(ada.invoices().at(-1).id, 'failed')
  expect(ada.invoices().at(-1).next_payment_attempt).not.toBeNull()
})

it('still cancels if Stripe refuses to stop the retries, and tells support', async () => {
  const { store, stripe, ada } = await debiting()
  const body = { error: { type: 'invalid_request_error', message: 'A payment is pending.' } }
  stripe.fault({
    match: { method: 'POST', path: /^\/v1\/invoices\// },
    respond: { status: 400, body },
  })
  expect([await ada.cancel(), await store.findings()]).toEqual([done, ['action_differs']])
  expect(ada.current().cancel_at_period_end).toBe(true)
})
