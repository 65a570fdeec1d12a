// @module-tag long
// @module-tag crash
/** Actions of several requests, with the process killed or the response dropped at each one. */
import { expect, it } from 'vitest'
import { current } from '../across/compatibility/released.ts'
import { remoteEnv, startRemoteApp } from '../across/compatibility/remote-app.ts'
import { sampled } from '../support/size.ts'
import { later } from './later.ts'
import { useStore } from './store.ts'
import { plans, stripeDriver } from './stripe-states.ts'

const open = useStore()

const scenes = [
  ['an unpaid change', 'change', { product: 'basic', when: 'period_end' }],
  ['a scheduled change', 'change', { product: 'max' }],
  ['set to cancel', 'change', { product: 'basic', when: 'period_end', resume: true }],
  ['past due on a change', 'cancel', {}],
  ['an unpaid change', 'cancel', {}],
] as const

async function shop() {
  const store = await open({ billing: { products: plans, afterCommit: {} } })
  const { stripe, bench } = store
  const driver = stripeDriver(store)
  const source = {
    signingSecrets: [stripe.signingSecret],
    apiKey: 'sk_test_store',
    apiBase: store.url,
  }
  const env = remoteEnv(bench.database.url, { source, billing: { products: plans } })
  const handle = stripe.handleRequest
  return {
    store,
    driver,
    start: (directory) => startRemoteApp(directory, env),
    /** Lists the methods of the requests from now on. Stripe does the work of request `at`, and `lose` gets its response. */
    watch(at = -1, lose = undefined) {
      const seen = []
      stripe.handleRequest = (request, response) => {
        if (seen.push(request.method) === at + 1) response.end = () => lose(response)
        return handle(request, response)
      }
      return seen
    },
    /** All that Stripe has of a subject, without ids. */
    outcome(subject) {
      const { customer, schedule, cancel_at, pending_update } = stripe
        .all('subscription')
        .find(({ metadata }) => metadata.hookledger === `app:${subject}`)
      return {
        ...{ cancel_at, pending_update, money: driver.money(subject) },
        phases: stripe.find('subscription_schedule', schedule)?.phases.map(({ items }) => items),
        invoices: stripe
          .all('invoice')
          .filter((each) => each.customer === customer)
          .map(({ status, total, auto_advance }) => [status, total, auto_advance]),
      }
    },
  }
}

it.each(scenes)('ends as without a fault: %s, %s %j', async (state, method, options) => {
  const { store, driver, start, watch, outcome } = await shop()
  const enter = async (subject) => {
    await driver.states[state](subject)
    await driver.settle()
    return { subject, key: subject, ...options }
  }
  const plain = await enter('plain')
  const seen = watch()
  expect(await store.billing[method](plain)).toMatchObject({ status: 'done' })
  const writes = [...seen.keys()].filter((at) => seen[at] !== 'GET')
  expect(writes.length).toBeGreaterThan(1)
  // The last requests only fetch the result for the ledger.
  const all = [...seen.keys()].slice(0, writes.at(-1) + 2)
  const faults = [
    ...[...new Set([...writes, ...sampled(1, all)])].map((at) => ['drop', at]),
    ...[...new Set([writes.at(-2), ...sampled(0, all)])].map((at) => ['kill', at]),
  ]
  for (const [fault, at] of faults) {
    const request = await enter(`${fault}-${at}`)
    if (fault === 'kill') {
      const app = start(current)
      watch(at, app.kill)
      await expect(app.call(method, request)).rejects.toThrow('exited')
    } else {
      // The SDK repeats a request whose connection was reset, so a gateway's error stands in for the response.
      const lose = (response) =>
        response.socket.end(
          'HTTP/1.1 504 Timeout\r\nretry-after: 30\r\ncontent-length: 12\r\nconnection: close\r\n\r\n{"error":{}}',
        )
      watch(at, lose)
      await store.billing[method](request).catch((error) =>
        expect(error.code).toBe('HKL_BILLING_UNAVAILABLE'),
      )
    }
    watch()
    await store.bench.rows(
      `update outbox_operations set leased_until = now() where state = 'sending'`,
    )
    for (const minutes of [0, 11, 0]) await later(store, minutes)
    expect(await store.billing[method](request), request.key).toMatchObject({ status: 'done' })
    expect(outcome(request.subject), request.key).toEqual(outcome('plain'))
  }
  expect(
    await store.column(`select kind from findings where kind ~ '^(action|operation)_'`),
  ).toEqual([])
})
