// @module-tag slow
import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createHookledger, stripe, type Hookledger } from 'hookledger'
import { partsOf } from '../../../src/hookledger.ts'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import {
  chargeDisputeClosed,
  chargeDisputeCreated,
  checkoutSessionCompleted,
  checkoutSessionExpired,
  paymentIntentSucceeded,
  refundCreated,
  refundFailed,
  stripeBody,
} from '../../../src/testing/simulators/stripe/builders/stripe-events.ts'
import { paymentIntentId } from '../../../src/testing/simulators/stripe/builders/stripe-ids.ts'
import { factWorkflow } from '../../support/fact-workflow.ts'
import {
  bodiesOf,
  expectedRecords,
  factsOfOrders,
  openingOf,
  schedules,
  violationsOf,
  workflowSpecs,
  type OrderFacts,
  type OrderRecord,
  type Schedule,
} from '../../support/histories.ts'
import { findViolations } from '../../support/oracle.ts'
import { actualLicenses, askedEffects, expectedLicenses } from '../../support/oracle-license.ts'
import { createProbe, probeWorkflow, workOff, type Probe } from '../../support/probe.ts'
import { sent } from '../../support/shop-history.ts'
import { shopOptions } from '../../support/shop.ts'

/** Another seed tries other histories: HOOKLEDGER_SEED=7. A failure shows its own, and the smallest history. */
const seed = Number(process.env['HOOKLEDGER_SEED'] || 1)
const bounds = { seed, numRuns: Number(process.env['HOOKLEDGER_RUNS'] || 25) }
const secret = 'whsec_histories_0123456789'

let bench: Probe
beforeAll(async () => {
  bench = await createProbe({ workflows: [probeWorkflow()] })
})
afterAll(() => bench.close())

/** How a history is worked on: by how many workers, in batches of which size, after how many arrivals. */
const working = fc.record({
  workers: fc.integer({ min: 1, max: 4 }),
  workBatch: fc.integer({ min: 1, max: 6 }),
  after: fc.integer({ min: 1, max: 4 }),
})

type Working = typeof working extends fc.Arbitrary<infer T> ? T : never

/** Plays a schedule; workers run side by side, and again beside what arrives. */
async function play(
  hookledgers: readonly Hookledger[],
  events: readonly object[],
  schedule: Schedule,
  { after }: Working,
  open: (order: number) => Promise<unknown>,
): Promise<void> {
  const [door] = hookledgers
  if (door === undefined) return
  const deliver = async (index: number): Promise<void> => {
    if (index < 0) return void (await open(-1 - index))
    const body = Buffer.from(stripeBody(events[index] as object))
    const { status } = await door.ingest({
      source: 'stripe',
      headers: signStripe(body, secret),
      rawBody: body,
    })
    if (status !== 200) throw new Error(`answered ${status}`)
  }
  let running: Promise<unknown> = Promise.resolve()
  for (const [at, batch] of schedule.entries()) {
    await Promise.all(batch.map(deliver))
    if (at % after !== 0) continue
    await running
    running = Promise.all(hookledgers.map((each) => each.runOnce({ budgetMs: 60_000 })))
  }
  await running
  await workOff(door)
}

function fleet(
  make: (workBatch: number) => Hookledger,
  { workers, workBatch }: Working,
): Hookledger[] {
  return Array.from({ length: workers }, (_, at) => make(workBatch + at))
}

/** Of a whole history nothing may be left that waits. */
async function unfinished(): Promise<unknown> {
  return bench.rows(
    `select event_id, state, waits_for, last_error from webhook_inbox where state <> 'processed'`,
  )
}

const source = stripe({ environment: 'test', signingSecrets: [secret] })

describe('histories that a provider can produce', () => {
  it(
    'end with the same licenses of the shop, in any order, repeated, in any batches and by any workers',
    async () => {
      const make = (workBatch: number): Hookledger =>
        createHookledger({
          ...shopOptions,
          sources: { stripe: source },
          limits: { workBatch },
          database: bench.pool,
        })
      await partsOf(make(1)).register()
      let played = 0
      await fc.assert(
        fc.asyncProperty(
          factsOfOrders(3).chain((facts) => {
            const events = licenseEvents(facts)
            return fc.record({
              events: fc.constant(events),
              schedule: schedules(events.length, 0),
              how: working,
            })
          }),
          async ({ events, schedule, how }) => {
            await bench.reset()
            await play(fleet(make, how), events, schedule, how, () => Promise.resolve())
            played++
            expect(await unfinished()).toEqual([])
            const rows = await bench.rows<{
              order_id: string
              state: string
              effects: string[]
              entitlements: string[]
            }>(actualLicenses)
            const actual = new Map(
              rows.map(({ order_id: id, state, effects, entitlements }) => [
                id,
                { state, effects: effects.sort(), entitlements },
              ]),
            )
            const deliveries = schedule.flat().map((index) => sent(events[index] as object))
            expect(
              await findViolations(bench.pool, { deliveries, effects: askedEffects(events) }, true),
            ).toEqual([])
            expect(actual).toEqual(expectedLicenses(events))
          },
        ),
        bounds,
      )
      expect(played).toBeGreaterThan(3)
    },
    bounds.numRuns * 5000,
  )

  it(
    'end with the same states, effects and entitlements of any workflow whose state is a function of the facts',
    async () => {
      let played = 0
      await fc.assert(
        fc.asyncProperty(
          fc.tuple(workflowSpecs(), factsOfOrders(3)).chain(([spec, facts]) => {
            const events = bodiesOf(facts)
            return fc.record({
              spec: fc.constant(spec),
              facts: fc.constant(facts),
              schedule: schedules(events.length, spec.opens === 'app' ? facts.length : 0),
              how: working,
            })
          }),
          async ({ spec, facts, schedule, how }) => {
            const events = bodiesOf(facts)
            await bench.reset()
            // a state cannot change whether it entitles: each workflow needs a name of its own
            await bench.rows(`delete from workflow_states`)
            const name = `facts${played}`
            const workflow = { ...factWorkflow(spec, name), sources: ['stripe'] }
            const make = (workBatch: number): Hookledger =>
              createHookledger({
                environment: 'test',
                sources: { stripe: source },
                workflows: [workflow],
                limits: { workBatch },
                database: bench.pool,
              })
            const hookledgers = fleet(make, how)
            await partsOf(hookledgers[0] as Hookledger).register()
            await play(hookledgers, events, schedule, how, (order) =>
              (hookledgers[0] as Hookledger).openOrder(bench.pool, {
                ...openingOf(facts[order] as OrderFacts),
                workflow: name,
              }),
            )
            played++
            expect(await unfinished()).toEqual([])
            const deliveries = schedule
              .flat()
              .flatMap((index) => (index < 0 ? [] : [sent(events[index] as object)]))
            expect(await findViolations(bench.pool, { deliveries, effects: null }, true)).toEqual(
              [],
            )
            expect(violationsOf(await actualRecords(), expectedRecords(spec, facts))).toEqual([])
          },
        ),
        bounds,
      )
      expect(played).toBeGreaterThan(3)
    },
    bounds.numRuns * 5000,
  )
})

/** The events that Stripe would send of these facts. */
function licenseEvents(facts: readonly OrderFacts[]): object[] {
  return facts.flatMap(({ order, payments, expired }) => {
    const events: object[] = expired ? [checkoutSessionExpired({ order, attempt: 9 })] : []
    for (const [index, payment] of payments.entries()) {
      const key = {
        order,
        attempt: index + 1,
        amount: payment.amount,
        email: `${order}@example.com`,
      }
      if (payment.told.includes('session')) events.push(checkoutSessionCompleted(key))
      if (payment.told.includes('intent'))
        events.push(
          paymentIntentSucceeded({
            ...key,
            metadata: {
              order_id: order,
              ...(payment.subject === 'org:7' ? {} : { email: `${payment.subject}@example.com` }),
            },
          }),
        )
      for (const { id, amount, fails } of payment.refunds) {
        events.push(refundCreated({ ...key, id, amount }))
        if (fails) events.push(refundFailed({ ...key, id, amount }))
      }
      const { dispute } = payment
      if (dispute !== null)
        events.push(
          chargeDisputeCreated({ ...key, id: dispute.id, paymentIntent: paymentIntentId(key) }),
        )
      if (dispute?.closed != null)
        events.push(
          chargeDisputeClosed({
            ...key,
            id: dispute.id,
            status: dispute.closed,
            paymentIntent: paymentIntentId(key),
          }),
        )
    }
    return events
  })
}

/** The orders in the tables, as the generated histories' own oracle compares them. */
async function actualRecords(): Promise<Record<string, OrderRecord>> {
  const orders = await bench.rows<{ order_id: string; state: string }>(
    `select order_id, state from orders`,
  )
  const effects = await bench.rows<{ order_id: string; key: string; value: string }>(
    `select order_id, trim(effect_type || ' ' || effect_reference) as key, coalesce(amount::text, '-') || ' ' || coalesce(payment_id, data ->> 'payment', '-') as value from fulfillment_effects`,
  )
  const entitlements = await bench.rows<{ order_id: string; key: string; value: string }>(
    `select order_id, subject || ' ' || entitlement as key, quantity || ' ' || coalesce(extract(epoch from valid_until)::bigint::text, '-') as value from entitlements where active`,
  )
  const of = (
    rows: readonly { order_id: string; key: string; value: string }[],
    order: string,
  ): Record<string, string> =>
    Object.fromEntries(
      rows.filter((row) => row.order_id === order).map((row) => [row.key, row.value]),
    )
  return Object.fromEntries(
    orders.map(({ order_id: id, state }) => [
      id,
      { state, effects: of(effects, id), entitlements: of(entitlements, id) },
    ]),
  )
}
