/** The problems that `npm start` plants. Each can be finished in the console, as `test/demo/console.system.test.ts` does. */
import type { DemoStage } from '../src/cli/dev/demo-slot.ts'
import {
  runAction,
  type CheckoutAction,
} from '../src/testing/simulators/stripe/checkout/checkout-actions.ts'
import { persistently, waitUntil } from './waits.ts'

interface Problem {
  /** The kind of finding that it opens. */
  readonly kind: string
  /** Text in the finding's evidence, which tells two problems of one kind apart. */
  readonly evidence?: string
  plant(shop: Shop): Promise<unknown>
}

const printerDown = 'The receipt printer is offline. It returns in five minutes, or when you replay'
const noAddress = 'This buyer has no postal address for the receipt, so every retry will fail'

const problems: readonly Problem[] = [
  // This sale heals: Hookledger keeps retrying it, and serves it once the outage is over.
  {
    kind: 'dead_event',
    evidence: printerDown,
    async plant(shop) {
      await shop.refuseReceipt('ada', printerDown, shop.outage())
      await shop.buy('ada', 'studio_lifetime')
    },
  },
  // This one never heals, so support serves the buyer and says so.
  {
    kind: 'dead_event',
    evidence: noAddress,
    async plant(shop) {
      await shop.refuseReceipt('ben', noAddress)
      await shop.buy('ben', 'token_pack')
    },
  },
  {
    kind: 'payment_held',
    evidence: 'the row is closed',
    plant: async (shop) => shop.pay(await shop.cart('cleo', 'expired')),
  },
  {
    kind: 'payment_held',
    evidence: 'do not cover the total',
    plant: async (shop) => shop.pay(await shop.cart('dan'), 2450),
  },
  {
    kind: 'paid_twice',
    plant: async (shop) => shop.pay(await shop.fulfilled('eva')),
  },
  {
    kind: 'row_differs',
    // Somebody's clean-up script expires an order that was paid.
    plant: async (shop) =>
      shop.query(`update tickets.orders set status = 'expired' where id = $1`, [
        await shop.fulfilled('finn'),
      ]),
  },
  {
    kind: 'refund_failed',
    plant: (shop) => shop.buy('gia', 'studio_lifetime', 'refund', 'failRefund'),
  },
  { kind: 'refunded_but_running', plant: (shop) => shop.buy('hugo', 'crew_monthly', 'refund') },
]

/** Plants each problem that is not open from an earlier run, and returns a line for each that has not opened. */
export async function plantProblems(stage: DemoStage): Promise<string[]> {
  const shop = new Shop(stage)
  const missing = await Promise.all(
    problems.map(async (problem) => {
      let isOpen = await shop.isOpen(problem)
      if (!isOpen) await problem.plant(shop)
      await waitUntil(
        stage,
        'the problems are found',
        async () => (isOpen ||= await shop.isOpen(problem)),
      )
      return isOpen ? [] : [`the planted problem ${problem.kind} has not opened`]
    }),
  )
  return missing.flat()
}

/** What buyers and careless colleagues do. */
class Shop {
  readonly #stage: DemoStage
  /** Gives each run on the same data other subjects. */
  readonly #run: number
  /** Queries take turns here, because their wait for the stage's connection would have a time limit. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(stage: DemoStage) {
    this.#stage = stage
    this.#run = stage.provider.double.all('checkout.session').length
  }

  query<Row extends object>(text: string, values: string[] = []): Promise<Row[]> {
    const rows = this.#last.then(() =>
      persistently(() => this.#stage.db.query<Row>({ text, values })),
    )
    this.#last = rows.catch(() => {})
    return rows
  }

  async isOpen({ kind, evidence = '' }: Problem): Promise<boolean> {
    const found = await this.query(
      `select from ${this.#stage.db.schema}findings where kind = $1 and state = 'open' and strpos(evidence::text, $2) > 0`,
      [kind, evidence],
    )
    return found.length > 0
  }

  subject(name: string): string {
    return `user:${name}${this.#run || ''}`
  }

  async cart(name: string, status = 'cart'): Promise<string> {
    const [row] = await this.query<{ id: string }>(
      `with room as (update tickets.shows set capacity = capacity + 2 where name = 'Jazz night' returning name, price)
       insert into tickets.orders (show, email, seats, total, status, expires_at)
       select name, $1, 2, 2 * price, $2, now() + interval '1 year' from room returning id::text`,
      [`${name}@example.com`, status],
    )
    return row!.id
  }

  pay(cart: string, amount = 4900): void {
    const { double } = this.#stage.provider
    const paymentIntentMetadata = { hookledger_order: `tickets:${cart}` }
    const purchase = { amount, currency: 'eur', description: 'Jazz night', paymentIntentMetadata }
    runAction(double, double.createSession(purchase).id, 'pay')
  }

  /** A cart that is paid and has its tickets. */
  async fulfilled(name: string): Promise<string> {
    const cart = await this.cart(name)
    this.pay(cart)
    await this.#until('select from tickets.issued where order_id = $1', cart)
    return cart
  }

  /** Buys from the catalogue. Each further action follows once the sale has its receipt. */
  async buy(name: string, key: string, ...actions: CheckoutAction[]): Promise<void> {
    const { double } = this.#stage.provider
    const price = double.all('price').find(({ lookup_key }) => lookup_key === key)!
    const tag = { hookledger: `app:${this.subject(name)}` }
    const { id } = double.createSession({
      lines: [{ price: price.id, quantity: 1 }],
      metadata: tag,
      subscriptionMetadata: tag,
    })
    runAction(double, id, 'pay', { email: `${name}@example.com` })
    for (const action of actions) {
      await this.#until('select from studio.receipts where subject = $1', this.subject(name))
      runAction(double, id, action)
    }
  }

  /** An SQL condition that holds for five minutes, unless a visitor replays an event earlier. */
  outage(): string {
    const start = `timestamptz '${new Date().toISOString()}'`
    return `now() < ${start} + interval '5 minutes' and not exists (
      select from ${this.#stage.db.schema}operator_acts where act = 'replay' and acted_at > ${start})`
  }

  /** Makes the app's hook fail for one buyer while the condition holds. No argument has a visitor's text. */
  async refuseReceipt(name: string, error: string, condition = 'true'): Promise<void> {
    await this.query(`create or replace function studio.refuse_${name}() returns trigger language plpgsql
      as $$ begin if ${condition} then raise '${error}'; end if; return new; end $$`)
    await this.query(`create or replace trigger refuse_${name} before insert on studio.receipts
      for each row when (new.subject = '${this.subject(name)}') execute function studio.refuse_${name}()`)
  }

  #until(text: string, value: string): Promise<void> {
    const exists = async (): Promise<boolean> => (await this.query(text, [value])).length > 0
    return waitUntil(this.#stage, 'the first buyers are served', exists)
  }
}
