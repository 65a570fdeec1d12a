// @module-tag slow
import * as fc from 'fast-check'
import {
  defer,
  defineWorkflow,
  fulfill,
  money,
  move,
  names,
  orderId,
  PermanentError,
  standardWebhooks,
  state,
  waitFor,
} from 'hookledger'
import { play } from 'hookledger/testing'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runBatch } from '../../../src/engine/worker/recover-batch.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { signStandardWebhook } from '../../../src/testing/simulators/sign.ts'
import { createBench, type Bench } from '../../support/hookledger-database.ts'

const secret = `whsec_${Buffer.alloc(32, 1).toString('base64')}`

interface Fact {
  type: string
  order: string
  token: string
  payment: string
}

/** The id of an order that the app opens, or a batch of events. */
type Step = string | Fact[]

const factOf = (event: unknown) => event as Fact

const sale = (opens: 'app' | 'event') =>
  defineWorkflow(`by_${opens}`, {
    sources: ['shop'],
    initial: 'open',
    opens,
    accepts: () => true,
    states: { open: {}, paid: { entitles: true }, refunded: {} },
    transitions: { open: ['paid'], paid: ['refunded'] },
    effects: { sold: {}, returned: {} },
  })
    .on(`${opens}.paid`, {
      order: ({ event }) => orderId(factOf(event).order),
      learn: ({ event }) => names({ token: factOf(event).token }),
      decide: ({ event, order }) =>
        fulfill({
          to: 'paid',
          payment: { id: factOf(event).payment, money: money(100, 'usd') },
          effects: [{ type: 'sold' }],
          entitle: [{ subject: `user:${order.id}`, entitlement: 'pro' }],
        }),
    })
    .on(`${opens}.broken`, {
      order: ({ event }) => orderId(factOf(event).order),
      learn: ({ event }) => names({ token: factOf(event).token }),
      decide: () => {
        throw new PermanentError('broken')
      },
    })
    .on('refunded', {
      order: ({ event }) => waitFor(names({ token: factOf(event).token })),
      decide: ({ order }) =>
        order.state === 'open'
          ? defer({ missing: state('paid') })
          : move({ to: 'refunded', once: { type: 'returned' } }),
    })

const workflows = [sale('app'), sale('event')]
let bench: Bench
let runs = 0

beforeAll(async () => {
  bench = await createBench({
    environment: 'test',
    sources: { shop: standardWebhooks({ signingSecrets: [secret] }) },
    workflows,
  })
})
afterAll(() => bench.close())

/** Processes everything that is ready as one batch, as `play` does, until nothing is left. */
async function drain() {
  const { work } = await partsOf(bench.hookledger).contexts()
  for (;;) {
    const ready = await bench.rows<{ event_key: string }>('select event_key from inbox_ready')
    if (ready.length === 0) return
    await runBatch(work, { kind: 'these', keys: ready.map((row) => BigInt(row.event_key)) })
  }
}

function played(app: ReturnType<typeof play>) {
  return [
    ...app.inbox().map((each) => `event ${each.eventId} ${each.state}: ${each.reason}`),
    ...app.findings().map((each) => `finding ${each.kind} ${each.state}`),
    ...app
      .orders()
      .flatMap(({ id, ...order }) => [
        `order ${id} ${order.workflow} ${order.state}`,
        ...order.payments.map((each) => `payment ${id} ${each.id} ${each.applied}`),
        ...order.effects.map((each) => `effect ${id} ${each.type}`),
        ...order.entitlements.map((each) => `entitlement ${id} ${each.active}`),
      ]),
  ].sort()
}

async function stored(prefix: string) {
  const rows = await bench.rows<{ line: string }>(
    `select format('event %s %s: %s', w.event_id, w.state, (
        select d.reason from ledger_decisions d join inbox_events e using (event_key)
        where e.event_id = w.event_id order by d.decision_id desc limit 1)) as line
      from webhook_inbox w where w.event_id ^@ $1
    union all select format('finding %s %s', f.kind, f.state)
      from findings f left join inbox_events e using (event_key) where coalesce(f.order_id, e.event_id) ^@ $1
    union all select format('order %s %s %s', order_id, workflow, state) from orders where order_id ^@ $1
    union all select format('payment %s %s %s', order_id, payment_id, applied::text) from ledger_payments where order_id ^@ $1
    union all select format('effect %s %s', order_id, effect_type) from fulfillment_effects where order_id ^@ $1
    union all select format('entitlement %s %s', order_id, active::text) from entitlements where order_id ^@ $1`,
    [prefix],
  )
  // `play` returns the error object and omits its class from the reason.
  return rows.map((row) => row.line.replace('PermanentError: ', '')).sort()
}

/** Runs a history on both engines, under ids of its own, and compares them after every step. */
async function compare(steps: Step[]) {
  const prefix = `r${++runs}_`
  const app = play(workflows)
  for (const [at, step] of steps.entries()) {
    if (typeof step === 'string') {
      const opening = { id: prefix + step, workflow: 'by_app' }
      if (app.orders().some(({ id }) => id === opening.id)) continue
      app.open(opening)
      await bench.hookledger.openOrder(bench.pool, opening)
    } else {
      const events = step.map(({ type, order, token, payment }, index) => ({
        id: `${prefix}${at}_${index}`,
        type,
        order: prefix + order,
        token: prefix + token,
        payment: prefix + payment,
      }))
      app.deliver(events)
      for (const event of events) {
        const body = JSON.stringify(event)
        const headers = signStandardWebhook(body, secret, { id: event.id })
        await bench.hookledger.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
      }
    }
    await drain()
    expect(played(app)).toEqual(await stored(prefix))
  }
  return app
}

describe('play and PostgreSQL', () => {
  const checkout = { type: 'app.paid', order: 'a', token: 't', payment: 'p' }
  const batch = [checkout, { ...checkout, type: 'refunded' }]

  it('make a refund wait for its name while the order is not opened', async () => {
    const [, refund] = (await compare([batch])).inbox()
    expect(refund?.waitsFor).toMatch(/^token /)
  })

  it('apply that refund once the app opens the order', async () => {
    expect((await compare([batch, 'a'])).orders()).toMatchObject([{ state: 'refunded' }])
  })

  it('agree on random histories in which orders, names and payments collide', async () => {
    const order = fc.constantFrom('a', 'b', 'c')
    const fact = fc.record({
      type: fc.constantFrom(
        'app.paid',
        'event.paid',
        'refunded',
        'app.broken',
        'event.broken',
        'other',
      ),
      order,
      token: fc.constantFrom('t', 'u'),
      payment: fc.constantFrom('p', 'q'),
    })
    const step = fc.oneof(order, {
      arbitrary: fc.array(fact, { minLength: 1, maxLength: 5 }),
      weight: 2,
    })
    await fc.assert(
      fc.asyncProperty(fc.array(step, { minLength: 2, maxLength: 5 }), async (steps) => {
        await compare(steps)
      }),
      { seed: 1, numRuns: 40 },
    )
  })
})
