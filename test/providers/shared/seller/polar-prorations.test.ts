/** What Polar's prorations add and take away, whatever their amounts are. */
import * as fc from 'fast-check'
import { beforeEach, expect, it, vi } from 'vitest'
import { saleOf } from '../../../../src/providers/polar/orders.ts'
import { PolarSimulator } from '../../../../src/testing/simulators/polar/simulator.ts'
import { Vocabulary } from '../../../../src/providers/shared/payments/vocabulary.ts'

const tiers = (seat_tier_type, first, rest) => ({
  seat_tier_type,
  tiers: [
    { min_seats: 1, max_seats: 5, price_per_seat: first },
    { min_seats: 6, price_per_seat: rest },
  ],
})
const pricing = {
  plain: { tiers: [{ min_seats: 1, price_per_seat: 800 }] },
  volume: tiers('volume', 1000, 610),
  graduated: tiers('graduated', 900, 300),
  included: tiers('graduated', 0, 800),
}

// April has 30 days, which makes the shares of seat-days whole.
beforeEach(() => {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.parse('2031-04-10T12:00:00Z') })
  return () => void vi.useRealTimers()
})

function subscribe(product, seats, isFree = false) {
  const polar = new PolarSimulator()
  for (const [id, seat_tiers] of Object.entries(pricing)) {
    polar.addPrice(id, 'month')
    // Orders of API versions before 2027-01 have this shape.
    Object.assign(polar.get('products', id).prices[0], { seat_tiers, tiers: undefined })
  }
  const checkout = polar.add('checkouts', { products: [product], seats })
  const { subscription: id } = polar.pay(checkout.id, isFree)
  const url = new URL(`http://localhost/v1/subscriptions/${id}`)
  return {
    polar,
    id,
    change(days, to, proration_behavior = 'invoice') {
      polar.advance(days)
      const body = { [typeof to === 'number' ? 'seats' : 'product_id']: to, proration_behavior }
      polar.respond({ method: 'PATCH', url, body })
    },
    /** The seat-days that the orders grant of a product. Polar lists an order's items in no fixed order. */
    granted(name, orders = polar.all('orders')) {
      const known = { orders, products: polar.all('products') }
      return polar
        .all('orders')
        .map((order) => ({ ...order, items: order.items.toReversed() }))
        .flatMap((order) => saleOf(order, known, new Vocabulary()).lines)
        .filter(({ ids }) => ids[0] === name)
        .reduce((sum, { quantity, share }) => sum + quantity * (share ?? NaN) * 30, 0)
    },
  }
}

it('grants the seats that were held, for any changes that cost something', async () => {
  const names = ['plain', 'volume', 'graduated']
  const [product, count] = [fc.constantFrom(...names), fc.integer({ min: 1, max: 12 })]
  const step = fc.tuple(fc.oneof(product, count), fc.constantFrom('invoice', 'prorate'))
  const life = (name, seats, steps, scheduled) => {
    const { polar, change, granted } = subscribe(name, seats)
    const held = { plain: 0, volume: 0, graduated: 0 }
    for (const [to, proration] of steps) {
      held[name] += seats * 3
      change(3, to, proration)
      if (typeof to === 'number') seats = to
      else name = to
    }
    change(0, scheduled, 'next_period')
    polar.advance(31 - steps.length * 3)
    held[name] += seats * (30 - steps.length * 3) + scheduled * 30
    for (const each of names) expect(granted(each), each).toBeCloseTo(held[each], 1)
  }
  await fc.assert(fc.property(product, count, fc.array(step, { maxLength: 8 }), count, life), {
    seed: 1,
    numRuns: 60,
  })
})

it.each([
  ['switches in a free period', 'plain', true, ['volume', 'plain', 'volume', 'plain']],
  ['free changes of seats between switches', 'plain', true, [1, 'volume', 5, 'plain']],
  ['a way through the included seats', 'included', false, [1, 6, 5]],
  ['a switch from fewer of the included seats', 'included', false, [1, 'volume', 5, 'included']],
])('%s gain nothing', (_, product, isFree, steps) => {
  const { change, granted } = subscribe(product, 5, isFree)
  for (const to of steps) change(0.001, to)
  expect(granted(product)).toBeCloseTo(5 * 30, 1)
  expect(granted('volume')).toBeCloseTo(0, 1)
})

it('does not grant seats twice if the list of orders lags behind', () => {
  const { polar, change, granted } = subscribe('plain', 5)
  for (const seats of [6, 7]) change(10, seats)
  expect(granted('plain', polar.all('orders').slice(-1))).toBeCloseTo((5 + 6 + 7) * 10, 1)
})

it.each([
  ['the end of the period bills', (polar, id) => polar.cancel(id), [1000, 1000]],
  ['a revocation drops', (polar, id) => polar.end(id), [1000]],
  ['a won dispute bills', (polar) => polar.dispute(polar.all('orders')[0].id, 'won'), [1000, 1000]],
  ['a lost dispute drops', (polar) => polar.dispute(polar.all('orders')[0].id, 'lost'), [1000]],
])('in the simulator, %s a deferred proration', (_, end, totals) => {
  const { polar, id, change } = subscribe('plain', 1)
  change(15, 3, 'prorate')
  end(polar, id)
  polar.advance(20)
  expect(polar.all('orders').map((each) => each.total_amount)).toEqual(
    totals.map((total) => expect.closeTo(total, -1)),
  )
})

it.each([
  [1, 'invoice', 'active'],
  [1, 'prorate', 'active'],
  [3, 'invoice', 'past_due'],
])(
  'in the simulator, going from 4 seats to %i (%s) renews as %s without a card',
  (seats, proration, status) => {
    const { polar, id, change } = subscribe('plain', 4)
    change(6, seats, proration)
    polar.declineCards()
    polar.advance(25)
    expect(polar.get('subscriptions', id).status).toBe(status)
  },
)
