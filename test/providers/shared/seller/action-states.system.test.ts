// @module-tag long
// @module-tag crash
/** Every state that the three simulators can reach, against every action. HOOKLEDGER_TEST_SIZE=full plays all pairs. */
import { expect, it } from 'vitest'
import { pairsOf, playPairs } from '../../../support/action-states.ts'
import { sampled } from '../../../support/size.ts'
import { actingShop, ids, providers } from './acting-shop.ts'

/** What happens to a new subscription. `only` lists the providers that have the state. */
const states = {
  paid: {},
  'with three seats': { bought: { quantity: 3 }, only: ['lemonSqueezy'] },
  'in a trial': { bought: { isTrial: true } },
  'with a failing card': { act: ({ declining }, { id }) => declining.add(id) },
  'past due': { act: ({ seller }, { id }) => seller.renew(id, false) },
  'past due on a change': {
    act: ({ seller }, { id }) => seller.changeQuantity(id, 4, false),
    only: ['paddle', 'lemonSqueezy'],
  },
  'past due and set to cancel': {
    act: ({ seller }, { id }) => [seller.renew(id, false), seller.cancel(id)],
    only: ['polar', 'lemonSqueezy'],
  },
  refunded: {
    act: ({ seller, money }, { sale, subject }) => seller.refund(sale, money(subject).paid),
  },
  'mostly refunded': {
    act: ({ seller, money }, { sale, subject }) => seller.refund(sale, money(subject).paid - 100),
  },
  'with a pending refund': {
    act: ({ seller, money }, { sale, subject }) => seller.requestRefund(sale, money(subject).paid),
    only: ['paddle', 'polar'],
  },
  'in a dispute': {
    act: ({ seller }, { sale }) => seller.dispute(sale, 'needs_response'),
    only: ['polar'],
  },
  'after a lost dispute': {
    act: ({ seller }, { sale }) =>
      (seller.dispute ?? seller.markFraudulent).call(seller, sale, 'lost'),
  },
  'set to cancel': { act: ({ seller }, { id }) => seller.cancel(id) },
  'set to pause': {
    act: ({ seller }, { id }) => seller.schedulePause(id),
    only: ['paddle', 'polar'],
  },
  paused: { act: ({ seller }, { id }) => [seller.schedulePause?.(id), seller.pause(id)] },
  'with a scheduled product': {
    act: (_, { current }) => (current.pending_update = { product_id: ids.max }),
    only: ['polar'],
  },
  'with scheduled seats': {
    act: (_, { current }) => (current.pending_update = { seats: 5 }),
    only: ['polar'],
  },
  ended: { act: ({ seller }, { id }) => seller.end(id) },
}

async function driverOf(name) {
  const shop = { ...(await actingShop(name)), declining: new Set() }
  const { seller, billing, declining } = shop
  const respond = seller.respond.bind(seller)
  seller.respond = (request) => {
    seller.cardsWork = !request.url.pathname.split('/').some((part) => declining.has(part))
    return respond(request)
  }
  const enter =
    ({ bought, act }) =>
    async (subject) => {
      const sold = await shop.subscribe(subject, bought)
      act?.(shop, { subject, ...sold })
    }
  const own = Object.entries(states).filter(([, { only }]) => only?.includes(name) ?? true)
  return {
    ...shop,
    billing: {
      ...billing,
      // Paddle refuses the preview of a change that it would refuse.
      quote: (request) =>
        billing.quote(request).catch((error) => {
          if (error.code !== 'HKL_BILLING_REFUSED') throw error
          return { dueNow: 0 }
        }),
      // An upgrade's credits come with its webhook, and must not count for the call that follows it.
      async change(request) {
        const action = await billing.change(request)
        if (request.product === 'max') await shop.settle()
        return action
      },
    },
    states: Object.fromEntries(own.map(([state, how]) => [state, enter(how)])),
    advance(days) {
      seller.cardsWork = true
      seller.advance(days)
    },
  }
}

/** By provider and pair, what the general rules report although it is intended. */
const intended = {
  // Paddle rejects a cancellation at the period's end while past due, and ending it now would cut paid time.
  paddle: {
    'past due on a change: cancel': '(provider): the buyer cannot leave',
    'past due on a change: upgrade, then cancel': '(provider): the buyer cannot leave',
  },
  // A call that changes nothing keeps a schedule from the portal.
  polar: {
    'with scheduled seats: the present plan': '(done): it ends with {"product":"pro","quantity":5}',
  },
}

it.each(Object.keys(providers))(
  'every action on %s ends as the buyer meant',
  async (name) => {
    const driver = await driverOf(name)
    const { faults, results } = await playPairs(
      driver,
      sampled(20, pairsOf(Object.keys(driver.states))),
    )
    const expected = Object.entries(intended[name] ?? {}).filter(([pair]) => pair in results)
    expect(faults).toEqual(expected.map((each) => each.join(' ')))
    expect(Object.values(results)).toContain('done')
  },
  1_200_000,
)
