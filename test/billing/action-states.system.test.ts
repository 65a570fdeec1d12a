// @module-tag long
// @module-tag crash
/** Every state of the simulated Stripe against every action. */
import { expect, it } from 'vitest'
import { pairsOf, playPairs } from '../support/action-states.ts'
import { sampled } from '../support/size.ts'
import { useStore } from './store.ts'
import { plans, stripeDriver, stripeStates } from './stripe-states.ts'

const open = useStore()

/** These always run, and must have this result. A refusal of everything would satisfy the oracle too. */
const known = {
  'past due: downgrade': 'unpaid',
  'a draft renewal: cancel': 'done',
  'past due: cancel': 'done',
  'past due on a change: cancel': 'done',
  'refunded: downgrade': 'done',
  'mostly refunded: downgrade': 'unpaid',
  'mostly refunded: a downgrade without proration': 'done',
  'free: downgrade': 'done',
  'free: a new interval': 'done',
  'set to cancel: a new interval': 'done',
  'disputed: upgrade': 'unpaid',
  'a debit under way: upgrade': 'unpaid',
  'paid, with a bank account: upgrade': 'done',
  'seats that were never billed: one seat': 'unpaid',
  'paused: resume': 'paused',
  'paused: cancel': 'done',
  'set to cancel: a later downgrade': 'ending',
  'set to cancel: an upgrade that resumes': 'done',
  'set to cancel, with a card that declines: an upgrade that resumes': 'declined',
  'trialing with a card that declines: an upgrade that ends the trial': 'needs_payment',
  'an unpaid change: the present plan': 'done',
  'a scheduled change: upgrade': 'done',
}
const all = pairsOf(stripeStates)
const pairs = [...new Set([...all.filter((pair) => pair.join(': ') in known), ...sampled(15, all)])]
const batches = Array.from({ length: Math.ceil(pairs.length / 36) }, (_, at) => [
  at,
  pairs.slice(at * 36, at * 36 + 36),
])

it.each(batches)('ends right by the money in batch %i', async (_, batch) => {
  const store = await open({ billing: { products: plans, afterCommit: {} } })
  const { faults, results } = await playPairs(stripeDriver(store), batch)
  expect.soft(faults).toEqual([])
  for (const name of Object.keys(results))
    expect.soft(results[name], name).toBe(known[name] ?? results[name])
  expect(await store.findings()).not.toContain('action_differs')
})
