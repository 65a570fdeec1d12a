import { expect, it, onTestFinished } from 'vitest'
import { useStore } from '../billing/store.ts'
import { openBrowser } from '../support/browser.ts'

const openStore = useStore()

it('shows the deadline of a dispute of billing’s sale, until it is decided', async () => {
  const store = await openStore()
  const { order, paymentIntent } = store.buy('lifetime')
  const dispute = store.stripe.openDispute({ paymentIntent })
  const served = await openBrowser(store.hookledger)
  onTestFinished(() => served.close())
  const { page, go } = await served.look()
  const shown = async () => {
    await store.deliver()
    await go(`/orders/${order}`)
    return page.locator('main').innerText()
  }
  const due = new Date(dispute.evidence_details.due_by * 1000).toISOString().slice(0, 10)
  expect(await shown()).toContain(`Respond at the provider by ${due}`)
  store.stripe.closeDispute(dispute.id, 'won')
  expect(await shown()).not.toContain('Respond at the provider')
})
