import { defineWorkflow, fulfill, stripeSubscription } from 'hookledger'
import { expect, it } from 'vitest'
import { useStore } from '../../../billing/store.ts'

const open = useStore()

it('opens one finding five minutes after the payment, and closes it when the subscription is refunded and canceled', async () => {
  const parts = stripeSubscription({ plans: { team: 'pro' }, subject: () => undefined })
  const workflow = defineWorkflow('plans', {
    sources: ['stripe'],
    opens: 'event',
    accepts: () => true,
    ...parts.workflow,
    effects: { receipt: {} },
  })
    .mirror(parts.types, parts.mirror)
    .on('invoice.paid', {
      ...parts.invoices,
      decide: ({ event }) =>
        fulfill({ effects: [{ type: 'receipt', reference: event.data.object.id }] }),
    })
  const store = await open({ billing: null, workflows: [workflow] })
  const findings = async () => {
    await store.deliver()
    await store.reconcile()
    return store.findings()
  }
  const { id } = store.subscribe('team', { metadata: {} })
  store.stripe.changeSubscription(id, { quantity: 2 })
  store.clockMs = Date.now() - 180_000
  store.subscribe('team', { metadata: {} })
  expect(await findings()).toEqual(['wait_overdue'])
  store.stripe.refund(store.paymentOf(store.stripe.find('subscription', id)))
  store.stripe.cancelSubscription(id)
  expect(await findings()).toEqual([])
})
