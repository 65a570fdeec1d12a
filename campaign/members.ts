/** Members are buyers who use holds, the free allowance, the refund action and the prices that a deploy adds. */
import { setTimeout as sleep } from 'node:timers/promises'
import type pg from 'pg'
import {
  checkoutState,
  runAction,
} from '../src/testing/simulators/stripe/checkout/checkout-actions.ts'
import { createRandom } from '../src/testing/simulators/stripe/state/random.ts'
import type { StripeDouble } from '../src/testing/simulators/stripe/stripe-double.ts'
import { callBilling } from './billing-calls.ts'
import { allowance } from './catalogue.ts'
import { runPayers, type Payer } from './payers.ts'
import { runSales, type Sale, type SaleWorld } from './sales.ts'

/** A purchase and its expected result, which is stated here rather than computed. */
interface Life {
  readonly price?: string
  readonly renews?: true
  /** One refund action each, in minor units. A one-time price is 4900. */
  readonly refunds?: readonly number[]
  readonly access: string
  /** Minutes before refunds. */
  readonly bought: number
  /** Minutes after refunds. */
  readonly kept: number
}

const lives: readonly Life[] = [
  { price: 'bundle_once', access: 'editor', bought: 400, kept: 400 },
  { price: 'editor_monthly', renews: true, access: 'editor', bought: 1000, kept: 1000 },
  { price: 'bundle_once', refunds: [1225], access: 'editor', bought: 400, kept: 300 },
  { price: 'bundle_once', refunds: [4900], access: '', bought: 400, kept: 0 },
  { price: 'minute_pack', refunds: [1225, 1225], access: '', bought: 600, kept: 300 },
  { access: '', bought: 0, kept: 0 },
]

const held = 40
/** What a member's jobs cost: less than the hold, nothing, and more than the hold. */
const costs = [25, 0, 55, 30, 10]

/** A member, and what the app has confirmed to them. */
export interface Member {
  readonly subject: string
  readonly life: Life
  session?: string
  /** The cost of each settled job, by key. */
  readonly charged: Map<string, number>
  /** Responses that were wrong or never came. */
  readonly complaints: string[]
}

/** Two members of each life. The first pays before the deploy, and the second around it. */
export function createMembers(): Member[] {
  return [...lives, ...lives].map((life, index) => ({
    subject: `member:${index}`,
    life,
    charged: new Map(),
    complaints: [],
  }))
}

/** Where and for how long members act. */
export interface MemberWorld extends SaleWorld {
  readonly seed: string
  readonly spreadMs: number
}

/** Runs members, payers and sales. Resolves when every call has its final result and every webhook its response. */
export async function runMembers(
  members: readonly Member[],
  payers: readonly Payer[],
  sales: readonly Sale[],
  world: MemberWorld,
): Promise<void> {
  const { double, sender, spreadMs } = world
  const random = createRandom(`members ${world.seed}`)
  const chance = random.fork('deliveries')
  const sent: Promise<unknown>[] = []
  // The other traffic holds its events, so these are those of members, payers, sales and their actions.
  const stopListening = double.onEvent((event) => {
    const drawn = chance.integer(1, 10)
    if (drawn === 1) return sender.lose(event)
    for (const copy of drawn > 8 ? [0, 1] : [0]) sent.push(sender.send(event, copy))
  })
  const paying = runPayers(payers, world)
  const starts = random.fork('sales')
  const selling = runSales(sales, world, () => (spreadMs * starts.integer(0, 60)) / 100)
  await Promise.all(
    members.flatMap((member, index) => {
      const paysAtMs = index < lives.length ? 0 : (spreadMs * random.integer(20, 60)) / 100
      const pauseMs = (spreadMs * random.integer(8, 16)) / 100
      return [buy(member, world, paysAtMs, pauseMs), work(member, world, pauseMs)].map((doing) =>
        doing.catch((error: unknown) => member.complaints.push(String(error))),
      )
    }),
  )
  await Promise.all([paying, selling])
  stopListening()
  await Promise.all(sent)
}

async function buy(member: Member, world: MemberWorld, atMs: number, pauseMs: number) {
  const { subject, life } = member
  const { double } = world
  const price = double.all('price').find(({ lookup_key: key }) => key === life.price)
  if (price === undefined) return
  await sleep(atMs)
  const tag = { hookledger: `app:${subject}` }
  const lines = [{ price: price.id }]
  member.session = double.createSession({ lines, metadata: tag, subscriptionMetadata: tag }).id
  runAction(double, member.session, 'pay')
  await sleep(pauseMs)
  if (life.renews) runAction(double, member.session, 'renew')
  const requests = (life.refunds ?? []).map((amount, index) => ({
    subject,
    key: `${subject}/refund/${index}`,
    amount,
  }))
  // Every request is made twice at once, as by a double click.
  const actions = await Promise.all(
    [...requests, ...requests].map((request) => callBilling(world, 'refund', request)),
  )
  for (const action of actions)
    if (action.status !== 'done') member.complaints.push(`refund: ${JSON.stringify(action)}`)
}

async function work(member: Member, world: MemberWorld, pauseMs: number) {
  const { subject, life, charged, complaints } = member
  const begun = performance.now()
  for (const [index, cost] of costs.entries()) {
    await sleep(Math.max(0, begun + (index + 1) * pauseMs - performance.now()))
    const key = `${subject}/job/${index}`
    const { ok } = await callBilling(world, 'reserve', { subject, key, amount: held })
    if (!ok) continue
    if (allowance + life.bought - sum(charged.values()) < held) complaints.push(`${key} oversold`)
    const settle = () => callBilling(world, 'settle', { subject, key, amount: cost })
    for (const { amount } of await Promise.all([settle(), settle()]))
      if (amount !== cost) complaints.push(`${key} was settled with ${amount}, not ${cost}`)
    if (cost > 0) charged.set(key, cost)
  }
}

function sum(amounts: Iterable<number>): number {
  return [...amounts].reduce((all, amount) => all + amount, 0)
}

// A request that timed out can still open a hold later, so the balance includes what is held.
const holdings = `select
  (select coalesce(string_agg(entitlement, ','), '') from hookledger.current_entitlements where subject = $1) as access,
  (select coalesce(sum(balance + held), 0)::int from hookledger.credit_balances where subject = $1) as minutes,
  (select count(*)::int from studio.receipts where subject = $1) as receipts,
  array(select key || ' ' || -sum(amount) from hookledger.credit_history
    where subject = $1 and kind = 'spend' group by key order by key) as charges,
  exists (select from hookledger.orders o
    join hookledger.fulfillment_effects e using (order_id)
    join hookledger.ledger_decisions d using (decision_id)
    where o.subject = $1 and e.effect_type = 'item' and d.to_state = 'refunded') as was_refunded_first`

/**
 * The `paid` hook writes one receipt for each sale. A sync skips it if all the money has gone back by then, and only the
 * ledger shows whether the refund or the deploy's sync came first.
 */
function receiptsOf({ price, renews, kept }: Life, wasRefundedFirst: boolean): number {
  if (price === undefined || (kept === 0 && wasRefundedFirst)) return 0
  return renews ? 2 : 1
}

/** Compares the tables and the provider's refunds with each member's life and own count. */
export async function memberDifferences(
  members: readonly Member[],
  pool: pg.Pool,
  double: StripeDouble,
): Promise<string[]> {
  const differences: string[] = []
  for (const { subject, life, session, charged, complaints } of members) {
    const { rows } = await pool.query<Record<string, unknown>>(holdings, [subject])
    const charge = session && checkoutState(double, session).charge?.id
    const refunds = double.all('refund').filter((refund) => refund.charge === charge)
    const found: typeof expected = { ...rows[0], refunds: refunds.map(({ amount }) => amount) }
    const expected: Record<string, unknown> = {
      access: life.access,
      minutes: allowance + life.kept - sum(charged.values()),
      receipts: receiptsOf(life, rows[0]?.['was_refunded_first'] === true),
      charges: [...charged].map(([key, cost]) => `${key} ${cost}`),
      refunds: life.refunds ?? [],
    }
    for (const what of Object.keys(expected)) {
      const [is, must] = [String(found[what]), String(expected[what])]
      if (is !== must) differences.push(`${subject} has ${what} "${is}", expected "${must}"`)
    }
    differences.push(...complaints.map((complaint) => `${subject}: ${complaint}`))
  }
  return differences
}
