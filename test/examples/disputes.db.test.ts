// @module-tag slow
import { describe, expect, it } from 'vitest'
import {
  byName,
  defineWorkflow,
  fulfill,
  handle,
  idOf,
  money,
  move,
  names,
  orderId,
} from 'hookledger'
import { customerUpdated } from 'hookledger/testing'
import { saas } from '../../examples/saas/saas.ts'
import { license } from '../../examples/shop/license.ts'
import { useStripeScene } from '../support/stripe-scene.ts'

const open = useStripeScene()
const ada = 'email:ada@example.com'

it('the histories of the examples cover every dispute effect', async () => {
  const { deploy } = await open()
  const { warnings } = await deploy({}, { workflows: [license, saas] })
  expect(warnings.filter((line) => line.includes('dispute'))).toEqual([])
})

describe.each(['won', 'lost'] as const)('a dispute that was %s and then turns', (first) => {
  it.each(['in one second', 'in reverse order', 'without an event'])(
    'is followed %s',
    async (how) => {
      const { deploy, buy, subscribe, double, clock, rows, findings } = await open()
      const app = await deploy()
      await app.deliver([...buy('ada').events, ...subscribe().events])
      const closed = double.hold(() =>
        double
          .all('payment_intent')
          .map(({ id }) =>
            double.closeDispute(double.openDispute({ paymentIntent: id }).id, first),
          ),
      )
      if (how !== 'in one second') clock.ms += 60_000
      const { events } = double.hold(() => closed.result.map(({ id }) => double.reverseDispute(id)))
      if (how === 'in reverse order') await app.deliver([...closed.events, ...events].reverse())
      else await app.deliver(closed.events)
      if (how === 'in one second') await app.deliver(events)
      if (how === 'without an event') await app.reconcile({ kinds: ['dispute'] })
      expect(await app.access(ada)).toEqual(first === 'won' ? [] : ['pro'])
      expect(await rows('select credits::int from saas.credits')).toEqual([
        { credits: first === 'won' ? 0 : 20 },
      ])
      expect(await app.reconcile({ kinds: ['dispute'] })).toMatchObject({ injected: 0 })
      expect(await findings()).toEqual([])
    },
  )
})

it('keeps the license during an inquiry, until it becomes a chargeback', async () => {
  const { deploy, buy, double } = await open()
  const app = await deploy()
  const { result: paymentIntent, events } = buy('ada')
  const inquiry = double.hold(() => double.openDispute({ paymentIntent, inquiry: true }))
  await app.deliver([...events, ...inquiry.events])
  expect(await app.access(ada)).toEqual(['pro'])
  await app.deliver(double.hold(() => double.escalateDispute(inquiry.result.id)).events)
  expect(await app.access(ada)).toEqual([])
})

const takesAsFinal = defineWorkflow('final', {
  sources: ['stripe'],
  initial: 'pending',
  opens: 'event',
  accepts: () => true,
  states: { pending: {}, paid: { entitles: true }, revoked: {} },
  transitions: { pending: ['paid'], paid: ['revoked'] },
  effects: { ended: {} },
})
  .on('payment_intent.succeeded', {
    order: ({ event }) => orderId(event.data.object.id),
    learn: ({ event }) => names({ payment_intent: event.data.object.id }),
    decide: ({ event }) =>
      fulfill({ to: 'paid', payment: { id: event.data.object.id, money: money(4900, 'usd') } }),
  })
  .on(['refund.created', 'charge.dispute.closed'], {
    order: ({ event }) => byName('payment_intent', idOf(event.data.object.payment_intent)!),
    decide: ({ event }) => {
      const { id: reference, status } = event.data.object
      return move({
        to: status === 'won' ? 'paid' : 'revoked',
        once: { type: 'ended', reference, data: { status } },
      })
    },
  })

it('reconciliation reports turned disputes and failed refunds that a workflow took as final', async () => {
  const { deploy, buy, double, findings } = await open()
  const app = await deploy({}, { workflows: [takesAsFinal] })
  const refund = double.refund({ paymentIntent: buy('refunded').result })
  double.openDispute({ paymentIntent: buy('inquiry').result, inquiry: true })
  const disputes = (['won', 'lost'] as const).map((outcome) =>
    double.closeDispute(double.openDispute({ paymentIntent: buy(outcome).result }).id, outcome),
  )
  await app.deliver(double.all('event'))
  await app.reconcile()
  expect(await findings()).toEqual([])
  double.failRefund(refund.id)
  for (const { id } of disputes) double.reverseDispute(id)
  await app.reconcile()
  expect((await findings()).map(({ kind }) => kind)).toEqual([
    'dispute_unseen',
    'dispute_unseen',
    'over_refunded',
  ])
})

it("replaces NUL in a handler's text, array and JSON parameters", async () => {
  const { deploy } = await open()
  const seen: unknown[] = []
  const handler = handle('stripe', 'customer.updated', async ({ event, db }) => {
    const { name } = event.data.object
    const text = 'select $1::text as text, $2::text[] as list, $3::jsonb as json'
    seen.push(...(await db.query(text, [name, [name], { name }])).rows)
  })
  const app = await deploy({}, { handlers: [handler] })
  await app.deliver([customerUpdated({ name: 'A\u0000B' })])
  const name = 'A\ufffdB'
  expect(seen).toEqual([{ text: name, list: [name], json: { name } }])
})
