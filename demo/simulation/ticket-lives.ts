/** Carts in the demo's own table, what their buyers do at the simulated Stripe, and how each must end. */
import type { Database } from '../../src/base/postgres/executor.ts'
import {
  runAction,
  type CheckoutAction,
} from '../../src/testing/simulators/stripe/checkout/checkout-actions.ts'
import type { Random } from '../../src/testing/simulators/stripe/state/random.ts'
import type { StripeVerbs } from '../../src/testing/simulators/stripe/verbs.ts'
import type { Step } from './order-life.ts'

interface Life {
  readonly actions: readonly (CheckoutAction | 'expire')[]
  readonly startsExpired?: true
  /** The allowed ends: the ledger's state, the row's status, the number of tickets, and open findings. */
  readonly ends: readonly string[]
}

const issued = 'paid paid 2'
const held = 'held expired 0 payment_held'
// An order whose refund or dispute is decided before its payment is never fulfilled.
const lives: readonly Life[] = [
  { actions: ['decline', 'pay'], ends: [issued] },
  { actions: ['pay'], startsExpired: true, ends: [held] },
  { actions: ['pay', 'refund'], ends: ['refunded returned 2', 'refunded cart 0'] },
  { actions: ['pay', 'expire'], ends: [issued, held] },
  { actions: ['decline'], ends: ['unpaid cart 0'] },
  { actions: ['pay', 'dispute', 'loseDispute'], ends: ['lost returned 2', 'lost cart 0'] },
  { actions: ['pay', 'dispute', 'winDispute'], ends: [issued] },
  // A failure that is recorded before the fulfillment opens no finding.
  { actions: ['pay', 'refund', 'failRefund'], ends: [`${issued} refund_failed`, issued] },
  { actions: ['pay', 'refund'], startsExpired: true, ends: ['refunded expired 0'] },
  { actions: ['pay'], ends: [issued] },
]
/** Those that never open a problem. */
export const untroubledLives: readonly Life[] = lives.filter(
  ({ ends, startsExpired }) =>
    !startsExpired && ends.every((end) => !/payment_held|refund_failed/.test(end)),
)
const total = 4900

/** One row of `tickets.orders`. */
export interface Cart extends Life {
  readonly id: string
  expire(): Promise<unknown>
}

/** The results of ticket orders. The keys are what `--json` prints. */
export interface TicketsReport {
  readonly orders: number
  readonly paid: number
  readonly held: number
  readonly differences: readonly string[]
}

/** Inserts carts of two seats, and enlarges the show so that they fit. */
export async function openCarts(
  db: Database,
  count: number,
  mix: readonly Life[] = lives,
): Promise<Cart[]> {
  const carts: Cart[] = []
  for (let at = 0; at < count; at++) {
    const life = mix[at % mix.length]!
    const [row] = await db.query<{ id: string }>({
      text: `with room as (update tickets.shows set capacity = capacity + 2 where name = 'Jazz night' returning name)
        insert into tickets.orders (show, email, seats, total, status, expires_at)
        select name, $1, 2, ${total}, $2, now() + interval '1 day' from room returning id::text`,
      values: [`fan${at + 1}@example.com`, life.startsExpired ? 'expired' : 'cart'],
    })
    const text = `update tickets.orders set status = 'expired' where id = $1 and status = 'cart'`
    carts.push({ ...life, id: row!.id, expire: () => db.query({ text, values: [row!.id] }) })
  }
  return carts
}

export function planCart(double: StripeVerbs, cart: Cart, random: Random): Step[] {
  const paymentIntentMetadata = { hookledger_order: `tickets:${cart.id}` }
  let id: string | undefined
  return cart.actions.map((action, index) => ({
    atMs: action === 'expire' ? random.integer(1, 600) : index * 4000,
    run() {
      id ??= double.createSession({
        amount: total,
        currency: 'eur',
        description: 'Jazz night',
        paymentIntentMetadata,
      }).id
      // The timeout races the webhook. If the database is down, the payment wins.
      if (action === 'expire') cart.expire().catch(() => {})
      else runAction(double, id, action)
    },
  }))
}

export async function reportTickets(db: Database, carts: readonly Cart[]): Promise<TicketsReport> {
  const rows = await db.query<{ id: string; result: string }>({
    text: `select t.id::text, concat_ws(' ', coalesce(o.state, 'unpaid'), t.status,
        (select count(*) from tickets.issued i where i.order_id = t.id),
        (select string_agg(kind, ' ') from ${db.schema}findings f where f.order_id = o.order_id and f.state = 'open')) as result
      from tickets.orders t left join ${db.schema}orders o on o.order_id = t.id::text where t.id = any ($1::uuid[])`,
    values: [carts.map(({ id }) => id)],
  })
  const results = new Map(rows.map(({ id, result }) => [id, result]))
  return {
    orders: carts.length,
    paid: rows.filter(({ result }) => result.startsWith(issued)).length,
    held: rows.filter(({ result }) => result === held).length,
    differences: carts.flatMap(({ id, ends }) =>
      ends.includes(results.get(id) ?? '')
        ? []
        : `ticket order ${id} is "${results.get(id)}", expected "${ends.join('" or "')}"`,
    ),
  }
}
