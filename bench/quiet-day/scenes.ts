/** What happens on a quiet day, and the round trips that each thing costs. */
import { strictEqual } from 'node:assert'
import { randomUUID } from 'node:crypto'
import type Stripe from 'stripe'
import { partsOf } from '../../src/hookledger.ts'
import { withHost, type Host, type Site } from './host.ts'

/** The invocations of one scene, and a check that they had their effect. */
export interface Scene {
  readonly invocations: readonly ((host: Host) => Promise<unknown>)[]
  check?(): Promise<void>
}

/** Prepares scenes through an instance whose round trips are not counted. */
export class Shop {
  readonly #site: Site
  readonly #office: Host

  constructor(site: Site, office: Host) {
    this.#site = site
    this.#office = office
  }

  /** Creates the app's tables and the prices, and registers the configuration. */
  async open(): Promise<void> {
    const { schema, simulated } = this.#site
    const { pool, hookledger } = this.#office
    await pool.query(`create schema ${schema}_app;
      create table ${schema}_app.coupons (id text primary key);
      create table ${schema}_app.orders (id text primary key, state text default 'open');
      create table ${schema}_app.events (id text primary key)`)
    if (this.#site.hasOrders !== true)
      simulated.connect(hookledger, {
        pro: { amount: 5000, interval: 'month' },
        pack: { amount: 1000 },
      })
    await hookledger.runOnce({ budgetMs: 60_000 })
  }

  has(): Scene {
    return { invocations: [({ hookledger }) => hookledger.billing.has('user:0', 'pro')] }
  }

  idle(): Scene {
    return {
      invocations: [
        async ({ hookledger }) => {
          const { idle, failures } = await hookledger.runOnce({ budgetMs: 60_000 })
          strictEqual(failures ?? idle, true)
        },
      ],
    }
  }

  handler(): Scene {
    const id = `evt_${randomUUID()}`
    const event = { id, object: 'event', type: 'coupon.created', data: { object: {} } }
    const text = `select from ${this.#site.schema}_app.coupons where id = $1`
    return {
      invocations: this.#deliveries([event as Stripe.Event]),
      check: async () => strictEqual((await this.#office.pool.query(text, [id])).rowCount, 1),
    }
  }

  async pack(): Promise<Scene> {
    const { subject, invocations } = await this.#buy('pack')
    return { invocations, check: () => this.#expect(subject, 500) }
  }

  async confirm(): Promise<Scene> {
    const { subject, id } = await this.#buy('pack')
    return {
      invocations: [({ hookledger }) => hookledger.billing.confirm({ subject, id })],
      check: () => this.#expect(subject, 500),
    }
  }

  async subscriber(): Promise<Scene> {
    const { subject, invocations } = await this.#buy('pro')
    return { invocations, check: () => this.#expect(subject, 5000) }
  }

  async renewal(): Promise<Scene> {
    const { double } = this.#site.simulated
    const { subject, id, invocations } = await this.#buy('pro')
    for (const invoke of invocations) await invoke(this.#office)
    const subscription = double.find('checkout.session', id)?.subscription as string
    const { events } = double.hold(() =>
      double.renewSubscription(subscription, { outcome: 'paid' }),
    )
    return { invocations: this.#deliveries(events), check: () => this.#expect(subject, 10_000) }
  }

  async order(): Promise<Scene> {
    const { pool, hookledger } = this.#office
    const { double } = this.#site.simulated
    const [table, id] = [`${this.#site.schema}_app.orders`, randomUUID()]
    await pool.query(`insert into ${table} values ($1)`, [id])
    const session = double.createSession({
      amount: 4900,
      currency: 'usd',
      metadata: hookledger.orders.tag(id),
    })
    const { events } = double.hold(() => double.completeSession(session.id))
    const text = `select from ${table} where id = $1 and state = 'paid'`
    return {
      invocations: this.#deliveries(events),
      check: async () => strictEqual((await pool.query(text, [id])).rowCount, 1),
    }
  }

  sale(): Scene {
    const { double } = this.#site.simulated
    const { id } = double.createSession()
    const { events } = double.hold(() => double.completeSession(id))
    const requests = (): number => double.log.entries('api_call').length
    const before = requests()
    const text = `select from ${this.#site.schema}_app.orders where id = $1`
    return {
      invocations: this.#deliveries(events),
      check: async () => {
        strictEqual((await this.#office.pool.query(text, [id])).rowCount, 1)
        strictEqual(requests() - before, 1, 'the sale must take one request')
      },
    }
  }

  async #buy(product: string): Promise<Scene & Record<'subject' | 'id', string>> {
    const { double } = this.#site.simulated
    const subject = `user:${randomUUID()}`
    const successUrl = 'https://shop.test/thanks'
    const { id } = await this.#office.hookledger.billing.checkout({ subject, product, successUrl })
    const { events } = double.hold(() => double.completeSession(id))
    return { subject, id, invocations: this.#deliveries(events) }
  }

  /** The endpoint sends only the types that the configuration handles. */
  #deliveries(events: readonly Stripe.Event[]): Scene['invocations'] {
    const { registry } = partsOf(this.#office.hookledger).config
    return events
      .filter(({ type }) => registry.candidates('stripe', type) !== null)
      .map((event) => (host) => host.receive(event))
  }

  async #expect(subject: string, tokens: number): Promise<void> {
    strictEqual(await this.#office.hookledger.billing.balance(subject, 'tokens'), tokens)
  }
}

/** The most round trips that each scene may take, on a warm instance and on cold ones. */
export const budgets = {
  has: [1, 2],
  idle: [3, 7],
  handler: [5, 7],
  pack: [23, 25],
  confirm: [35, 37],
  subscriber: [80, 90],
  renewal: [28, 34],
  order: [9, 19],
  sale: [20, 27],
} as const

/** The name of a scene. */
export type SceneName = keyof typeof budgets

/** Plays a scene on `warm`, or on a new instance per invocation, and returns its round trips. */
export async function play(site: Site, scene: Scene, warm?: Host): Promise<number> {
  let roundTrips = 0
  for (const invoke of scene.invocations) {
    const counted = async (host: Host): Promise<number> => {
      const before = host.roundTrips
      await invoke(host)
      return host.roundTrips - before
    }
    roundTrips += await (warm ? counted(warm) : withHost(site, counted))
  }
  await scene.check?.()
  return roundTrips
}

/** The round trips of each scene that the site has, warm and cold. */
export async function countScenes(
  site: Site,
  shop: Shop,
): Promise<{ name: SceneName; warm: number; cold: number }[]> {
  const names = (Object.keys(budgets) as SceneName[]).filter((name) =>
    site.hasOrders
      ? name === (site.creates ? 'sale' : 'order')
      : name !== 'order' && name !== 'sale',
  )
  return withHost(site, async (host) => {
    await play(site, shop.idle(), host)
    const counts = []
    for (const name of names) {
      // A receiver runs retention once an hour, at a random moment. That can fall into only one of two plays.
      const least = async (warm?: Host): Promise<number> =>
        Math.min(
          await play(site, await shop[name](), warm),
          await play(site, await shop[name](), warm),
        )
      counts.push({ name, warm: await least(host), cold: await least() })
    }
    return counts
  })
}
