/**
 * Events that have nothing to do with an order: customers who change their address, and types that the
 * shop has never heard of.
 */
import type { Random } from '../../src/testing/simulators/stripe/state/random.ts'
import type { StripeVerbs } from '../../src/testing/simulators/stripe/verbs.ts'
import type { Step } from './order-life.ts'

const types = ['payout.paid', 'account.application.authorized', 'simulated.invention.announced']

/** Plans so many pieces of noise, at moments of their own. */
export function planNoise(double: StripeVerbs, count: number, random: Random): Step[] {
  return Array.from({ length: count }, (_, at) => {
    const number = double.all('customer').length + at
    const moveCustomer = (): void => {
      const email = `customer.${number}@example.com`
      const { id } = double.createCustomer({ email, name: `Customer ${number}` })
      double.updateCustomer(id, { email: `moved.${number}@example.com` })
    }
    const invent = () =>
      double.emit(types[at % types.length]!, { id: `obj_${at}`, object: 'invention' })
    return { atMs: random.integer(500, 40_000), run: at % 2 === 0 ? moveCustomer : invent }
  })
}
