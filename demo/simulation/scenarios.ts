/**
 * The scenarios of the simulated shop, with how often each is played in 300 orders. Together they hold
 * every situation that the shop has to answer for; what they leave are plain paid orders.
 */
import type { Random } from '../../src/testing/simulators/stripe/state/random.ts'
import type { OrderLife } from './order-life.ts'
import { listPrice, type Naming, type Opening } from './simulated-order.ts'

interface ScenarioPlan {
  /** Of 300 orders. */
  share: number
  /** The list price is paid, or nothing: then the shop may have opened the order itself. Default: true. */
  regular?: boolean
  /** Without a checkout session only the intent can name the order. */
  intentOnly?: boolean
  plan: (life: OrderLife) => OrderLife
}

/** Every scenario by name, except `paid`. */
const plans: Readonly<Record<string, ScenarioPlan>> = {
  intent_only: { share: 20, intentOnly: true, plan: (life) => life.payIntent() },
  declined_then_paid: {
    share: 6,
    intentOnly: true,
    plan: (life) => life.declineIntent().payIntent(),
  },
  refunded: { share: 14, plan: (life) => life.pay().refund().refundEnds('gets_its_reference') },
  refunded_in_parts: {
    share: 12,
    plan: (life) => life.pay().refund({ amount: life.part() }).refund({ amount: 490 }).refund(),
  },
  partly_refunded: { share: 16, plan: (life) => life.pay().refund({ amount: life.part() }) },
  refund_pending: {
    share: 8,
    plan: (life) => life.pay().refund({ pending: true }).refundEnds('succeeds'),
  },
  refund_failed: {
    share: 8,
    plan: (life) => life.pay().refund({ pending: true }).refundEnds('fails'),
  },
  refund_returned: { share: 4, plan: (life) => life.pay().refund().refundEnds('fails') },
  dispute_won: { share: 6, plan: (life) => life.pay().dispute().disputeEnds('won') },
  dispute_lost: { share: 6, plan: (life) => life.pay().dispute().disputeEnds('lost') },
  dispute_open: { share: 4, plan: (life) => life.pay().dispute() },
  inquiry_closed: {
    share: 3,
    plan: (life) => life.pay().dispute({ inquiry: true }).disputeEnds('warning_closed'),
  },
  partly_refunded_dispute_won: {
    share: 3,
    plan: (life) => life.pay().refund({ amount: life.part() }).dispute().disputeEnds('won'),
  },
  partly_refunded_dispute_lost: {
    share: 2,
    plan: (life) => life.pay().refund({ amount: life.part() }).dispute().disputeEnds('lost'),
  },
  refunded_dispute_won: {
    share: 2,
    plan: (life) => life.pay().refund().dispute().disputeEnds('won'),
  },
  paid_twice: { share: 10, plan: (life) => life.pay().pay() },
  paid_twice_one_refunded: { share: 5, plan: (life) => life.pay().pay().refund() },
  paid_twice_both_refunded: {
    share: 2,
    plan: (life) => life.pay().pay().refund().refund({ payment: 0 }),
  },
  underpaid: { share: 8, regular: false, plan: (life) => life.pay({ amount: 1900 }) },
  underpaid_then_paid: {
    share: 3,
    regular: false,
    plan: (life) => life.pay({ amount: 1900 }).pay(),
  },
  wrong_currency: { share: 3, regular: false, plan: (life) => life.pay({ currency: 'eur' }) },
  expired: { share: 12, plan: (life) => life.expire() },
  expired_then_paid: { share: 5, plan: (life) => life.expire().pay() },
  async_paid: { share: 12, plan: (life) => life.pay({ outcome: 'unpaid' }).settle('succeeded') },
  async_failed: { share: 3, plan: (life) => life.pay({ outcome: 'unpaid' }).settle('failed') },
  free: { share: 8, regular: false, plan: (life) => life.pay({ discount: listPrice.amount }) },
}

/** The scenarios of so many orders, in random order: each at least once when there is room. */
export function dealScenarios(orders: number, random: Random): string[] {
  const dealt = Object.entries(plans).flatMap(([name, { share }]) =>
    Array.from({ length: Math.max(1, Math.round((share * orders) / 300)) }, () => name),
  )
  const chosen = random.shuffle(dealt).slice(0, orders)
  while (chosen.length < orders) chosen.push('paid')
  return random.shuffle(chosen)
}

/** Plans the scenario's steps. */
export function planScenario(scenario: string, life: OrderLife): OrderLife {
  return scenario === 'paid' ? life.pay() : plans[scenario]!.plan(life)
}

/** How the provider's objects name an order of the scenario. */
export function dealNaming(scenario: string, random: Random): Naming {
  if (plans[scenario]?.intentOnly) return 'intent_order_and_email'
  return random.pick([
    'reference',
    'reference',
    'reference',
    'session_metadata',
    'intent_order',
    'intent_order_and_email',
    'intent_other_email',
  ] as const)
}

/**
 * Who opens an order of the scenario. The shop expects its list price and the address of its own form:
 * orders of which something else is true are opened by their events, so that no finding is made of it.
 */
export function dealOpening(scenario: string, naming: Naming, random: Random): Opening {
  if (plans[scenario]?.regular === false || naming === 'intent_other_email') return 'event'
  return random.pick(['event', 'event', 'event', 'shop_first', 'shop_late'] as const)
}
