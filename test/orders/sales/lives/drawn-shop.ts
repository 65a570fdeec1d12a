/** The shop that a life has drawn, on its host. Its functions record what they were told, and email a random token. */
import { randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { createHookledger, custom, handle, money, stripe } from 'hookledger'
import { afterAll, beforeAll, expect, onTestFinished, vi } from 'vitest'
import { signStripe } from '../../../../src/testing/simulators/sign.ts'
import { simulatedQuestions } from '../../../../src/testing/simulators/stripe/questions/answers.ts'
import { partsOf } from '../../../../src/hookledger.ts'
import { answerFetches } from '../../../across/lives/direct-fetch.ts'
import { replyOf } from '../../../across/lives/stripe.ts'
import { benchOver, createHookledgerDatabase } from '../../../support/hookledger-database.ts'
import { emptyTables } from '../../../support/probe.ts'
import { reusePlans } from '../../../support/reuse-plans.ts'
import { Shop, signingSecret } from '../scene.ts'
import { orders, tables } from '../shop.ts'
import { clockSql, days, minutes, takeOverClock } from './clock.ts'

/** Nothing listens there, because the simulator gets its requests inside the process. */
const apiBase = 'http://127.0.0.1:1'

export const minimum = 800
const prices = ['price_ebook', 'price_club']

const accepts = {
  all: ({ metadata }) => metadata.declined === undefined,
  'by metadata': ({ metadata }) => metadata.sku !== undefined,
  'by price': ({ metadata, items }) =>
    metadata.declined === undefined && items.some(({ price }) => prices.includes(price)),
}

const billing = {
  products: {
    plan: { ids: { stripe: 'price_plan' }, credits: { tokens: 100 } },
    pack: { ids: { stripe: 'price_pack' }, credits: { tokens: 100 } },
  },
  subject: ({ reference, email }) => reference ?? (email && `email:${email}`),
  sharedAccount: true,
}

/** `$1` says whether a worker runs. Without one, a retry waits for the cron route. */
const workLeft = `select (select string_agg(event_type, ',') from inbox_ready r join inbox_events using (event_key) where r.priority is not null) as ready,
  (select string_agg(last_error, ',') from inbox_delayed where $1 and due_at <= now()) as delayed,
  (select string_agg(object_id, ',') from fetches where due_at <= now() and ($1 or last_error is null) or leased_until is not null) as fetches,
  (select string_agg(name, ',') from outbox_operations where finished_at is null) as outbox`

/** The lives of a file share one database, whose connections keep their plans. */
export function useDrawnShops() {
  let bench
  let restorer
  let lives = 0
  beforeAll(reusePlans)
  beforeAll(async () => {
    const database = await createHookledgerDatabase()
    const options = '-c search_path=hookledger,public -c plan_cache_mode=force_generic_plan'
    const pool = database.pool({ max: 4, idleTimeoutMillis: 0, options })
    // A change of the replication role discards a connection's plans, so emptying and restoring have their own.
    restorer = database.pool({ max: 1, idleTimeoutMillis: 0, options })
    bench = benchOver(database, pool, { sources: {} })
    await bench.pool
      .query(`${clockSql} ${tables}; alter table shop.carts add account text, add granted boolean default false;
      alter table shop.delivered add items integer, add amiss bigint, add renews boolean`)
  })
  afterAll(() => bench.close())
  return async (drawn) => {
    await emptyTables(restorer)
    if (++lives % 25 === 0) await restorer.query('vacuum')
    return Object.assign(await open(bench, drawn), { restorer })
  }
}

async function open(bench, drawn) {
  const pass = await takeOverClock(bench.pool)
  await bench.pool.query(`alter table shop.carts alter id type ${drawn.rows || 'text'} using null;
    delete from workflow_versions; delete from fence_marks; update retention set ran_at = null;
    update installation set created_at = now()`)
  const shop = new DrawnShop(bench, drawn, pass)
  // This makes the end of the test put the real one back.
  vi.stubGlobal('fetch', fetch)
  answerFetches(apiBase, (call) => replyOf(shop.stripe, call))
  const folder = mkdtempSync(join(tmpdir(), 'hookledger-life-'))
  onTestFinished(async () => {
    await shop.stop()
    rmSync(folder, { recursive: true })
  })
  shop.access = {
    signingSecrets: [signingSecret],
    apiKey: 'sk_test_sales',
    apiBase,
    apiVersion: shop.version,
  }
  shop.fence = drawn.server === 'same' ? { file: join(folder, 'fence') } : undefined
  return shop
}

class DrawnShop extends Shop {
  /** It is outside the database, so a restore does not rewind it. */
  mailbox = new Map()
  agoMs = 0
  #afterResponses: Promise<unknown>[] = []

  constructor(bench, drawn, pass) {
    const version = drawn.version === 'newest' ? undefined : drawn.version
    super(bench, version)
    Object.assign(this, { drawn, pass, version })
    const answers = Object.fromEntries(
      Object.keys(simulatedQuestions).map((name) => [name, drawn[name]]),
    )
    this.stripe.configure({ answers })
    for (const seller of this.stripe.accounts().map(this.stripe.forAccount)) {
      for (const [name, unitAmount] of Object.entries({ gold: 2900, lite: 400, plan: 2000 }))
        seller.createPrice({ id: `price_${name}`, unitAmount, interval: 'month' })
      seller.createPrice({ id: 'price_pack', unitAmount: 500 })
    }
  }

  #orders({ creates, rows, fetchSale, acceptPaidRows, accounts, minimum: hasMinimum }) {
    return {
      app: 'shop',
      accounts,
      ...(rows && {
        rows: 'select * from shop.carts',
        columns: { granted: 'granted' },
        fetchSale,
        acceptPaidRows,
      }),
      ...(creates && {
        createsFrom: this.createsFrom,
        creates: (sale) =>
          !(sale.metadata.deposit && sale.invoice === null) &&
          accepts[creates](sale) && {
            ...(accounts && { account: sale.metadata.seller ?? null }),
            ...(hasMinimum && { minimum: money(minimum, 'usd') }),
            ...(!accounts && !hasMinimum && { minimum: money(0, 'usd') }),
          },
      }),
      async fulfill({ db, order, sale, outbox }) {
        const amiss = sale?.items.length
          ? sale.items.reduce((rest, { total }) => rest - total.amount, sale.total.amount)
          : 0
        await db.query(
          'insert into shop.delivered (id, sale, items, amiss, renews) values ($1, $2, $3, $4, $5)',
          [order.id, sale?.id, sale?.items.length, String(amiss), sale?.isRenewal],
        )
        await db.query(`update shop.carts set state = 'paid', granted = true where id::text = $1`, [
          order.id,
        ])
        await outbox.add({
          to: 'mail',
          key: order.id,
          body: { order: order.id, token: randomUUID() },
        })
      },
      async changed({ db, order }) {
        await orders.changed({ db, order })
        if (order.state === 'refunded' || order.state === 'lost')
          await db.query(
            `update shop.carts set state = 'closed', granted = false where id::text = $1`,
            [order.id],
          )
      },
    }
  }

  /** Replaces the instance by a new one, which has done nothing yet. `options` are those of `orders`, or null for none. */
  async replace(options = this.drawn) {
    await this.stop()
    const mail = custom({
      contract: { idempotency: 'key' },
      call: ({ body }) => void this.mailbox.set(body.token, body.order),
    })
    this.hookledger = createHookledger({
      sources: {
        stripe: stripe({
          ...this.access,
          ...(this.drawn.accounts && { connect: ['acct_ann', 'acct_bob'] }),
        }),
      },
      database: this.pool,
      orders: options ? this.#orders(options) : undefined,
      handlers: options ? [] : [handle('stripe', 'customer.deleted', () => {})],
      ...(this.drawn.billing && { billing }),
      destinations: { mail },
      fence: this.fence,
      limits: { partitionsAheadDays: 3, pollMs: 100 },
      reconcile: { callsPerSecond: 100_000, sliceMs: 30 * days },
      gather: { callsPerSecond: 100_000, callsPerSecondPerAccount: 100_000 },
    })
    this.parts = partsOf(this.hookledger)
  }

  async stop() {
    this.isStarted = false
    await this.hookledger?.stop()
    await Promise.all(this.#afterResponses.splice(0))
  }

  /** The host's own entry point. */
  async start() {
    if (this.drawn.host === 'serverless') return this.cron()
    await this.hookledger.start()
    this.isStarted = true
    await this.idle()
  }

  async cron() {
    const { failures } = await this.hookledger.runOnce({ budgetMs: 120_000 })
    // A recovered invoice waits a minute for its row's payment, which can outlast the run. The next run continues.
    if (failures?.some((each) => !each.includes('retry: waits for a payment of order')))
      throw new Error(`The cron route failed: ${inspect(failures)}`)
  }

  /** Resolves once the host has done what it does after these webhooks. */
  async send(events) {
    const waitUntil = this.isStarted ? undefined : (work) => this.#afterResponses.push(work)
    for (const event of events) {
      const body = JSON.stringify(event)
      const request = new Request('http://shop.test/', {
        method: 'POST',
        headers: signStripe(body, signingSecret),
        body,
      })
      expect((await this.hookledger.receive(request, { source: 'stripe', waitUntil })).status).toBe(
        200,
      )
    }
    let isOver = false
    if (!this.isStarted) void Promise.all(this.#afterResponses).then(() => (isOver = true))
    await this.idle(() => isOver)
  }

  async idle(isOver = () => false) {
    const until = performance.now() + 60_000
    for (let polls = 1; !isOver(); polls++, await sleep(30)) {
      const left = Object.entries((await this.rows(workLeft, [this.isStarted]))[0]).filter(
        ([, ids]) => ids !== null,
      )
      if (left.length === 0) return
      // An invocation can wait for a retry that the slow clock has put off, and the next one waits behind it.
      if (!this.isStarted && polls % 10 === 0)
        await this.rows(
          `update fetches set due_at = now() where due_at > now() and leased_until is null`,
        )
      if (performance.now() > until) throw new Error(`Work never ended: ${left.join('; ')}`)
    }
  }

  /** Lets time pass, and the host do what has become due. */
  async wait(ms) {
    await this.pass(ms)
    // A worker's upkeep has a timer, which would have fired in that time.
    if (this.isStarted && ms > 2 * days)
      await this.hookledger.runOnce({ budgetMs: 120_000, checks: false })
    await (this.isStarted ? this.idle() : this.cron())
  }

  /** Lets the schedule reconcile. A worker's own timer is too slow for a test, so it gets a manual run. */
  async reconcileAfter(ms = 11 * minutes) {
    await this.wait(ms)
    if (this.isStarted) await this.reconcile()
  }

  async reconcile() {
    // The worker's own run may be under way.
    const isComplete = async () => (await this.hookledger.reconcile()).complete
    await expect.poll(isComplete).toBe(true)
    if (this.isStarted) await this.idle()
  }
}
