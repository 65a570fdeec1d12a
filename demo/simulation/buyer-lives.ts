/** Buyers of the demo's catalogue, and what each must have in the end. */
import {
  runAction,
  type CheckoutAction,
} from '../../src/testing/simulators/stripe/checkout/checkout-actions.ts'
import type { Random } from '../../src/testing/simulators/stripe/state/random.ts'
import type { StripeVerbs } from '../../src/testing/simulators/stripe/verbs.ts'
import type { Step } from './order-life.ts'

/** A purchase of two units and its expected result, which is stated here rather than computed. */
export interface BuyerLife {
  readonly price: string
  readonly isFree?: true
  readonly actions: readonly (CheckoutAction | 'refundQuarter')[]
  readonly access: string
  readonly tokens: number
  /** Default: 1. */
  readonly sales?: number
}

const lives: readonly BuyerLife[] = [
  { price: 'token_pack', actions: ['decline', 'pay'], access: '', tokens: 1000 },
  { price: 'crew_monthly', actions: ['pay', 'renew'], access: 'seats', tokens: 8000, sales: 2 },
  { price: 'studio_lifetime', actions: ['pay', 'refundQuarter'], access: 'studio', tokens: 0 },
  { price: 'token_pack', actions: ['pay', 'refundQuarter'], access: '', tokens: 750 },
  { price: 'studio_lifetime', actions: ['pay', 'refund'], access: '', tokens: 0 },
  { price: 'token_pack', actions: ['pay', 'refund', 'failRefund'], access: '', tokens: 1000 },
  {
    price: 'studio_lifetime',
    actions: ['pay', 'dispute', 'loseDispute', 'winDispute'],
    access: 'studio',
    tokens: 0,
  },
  { price: 'token_pack', actions: ['pay', 'dispute', 'loseDispute'], access: '', tokens: 0 },
  { price: 'crew_monthly', actions: ['pay', 'failRenewal', 'cancel'], access: '', tokens: 4000 },
  { price: 'studio_lifetime', isFree: true, actions: ['pay'], access: 'studio', tokens: 0 },
]

/** The subjects of the next buyers. They differ from those of earlier runs on the same data. */
export function nextBuyers(double: StripeVerbs, count: number): string[] {
  const run = double.all('checkout.session').length
  return Array.from({ length: count }, (_, index) => `buyer:${run}-${index}`)
}

/** The life of a subject from {@link nextBuyers}. */
export function lifeOf(subject: string): BuyerLife {
  return lives[Number(subject.split('-')[1]) % lives.length]!
}

/** What a buyer does at the simulated Stripe, which must already have the catalogue's prices. */
export function planBuyer(double: StripeVerbs, subject: string, random: Random): Step[] {
  const life = lifeOf(subject)
  const price = double.all('price').find(({ lookup_key }) => lookup_key === life.price)!
  const total = price.unit_amount! * 2
  const tag = { hookledger: `app:${subject}` }
  let id: string | undefined
  return life.actions.map((action, index) => ({
    atMs: index * 4000 + random.integer(0, 3000),
    run() {
      id ??= double.createSession({
        lines: [{ price: price.id, quantity: 2 }],
        metadata: tag,
        subscriptionMetadata: tag,
        discount: life.isFree ? total : 0,
      }).id
      if (action === 'refundQuarter') runAction(double, id, 'refund', { amount: total / 4 })
      else runAction(double, id, action)
    },
  }))
}
