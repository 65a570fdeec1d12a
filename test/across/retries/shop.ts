/** A shop whose clock can jump, so that outages take their real time under the default limits. */
import * as current from 'hookledger'
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { createDatabase } from '../../../src/base/postgres/connection/pool.ts'
import { migrate } from '../../../src/base/postgres/schema/migrate.ts'
import { slowRetryJobs } from '../../../src/engine/worker/upkeep/slow-retries.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { emptyTables } from '../../support/probe.ts'
import { shareClock } from '../../support/shared-clock.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { passTime } from '../lives/owner/pass-time.ts'
import { shopOptions, signingSecret } from './config.ts'

export const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]

/** With the longest random delays, ten attempts take this long on a host whose cron route is called each minute. */
export const tenAttemptsMs = 17 * minute

/** It replaces `Date`, so a file that uses it needs the tag `isolated`. */
export function useShop() {
  let database, pool, setTime
  beforeAll(async () => {
    database = await createTestDatabase()
    pool = database.pool({ max: 12, options: '-c search_path=hookledger,public' })
    setTime = await shareClock(pool)
    await setTime(Date.now())
    await migrate(createDatabase(pool, 'hookledger'), {
      environment: 'test',
      partitionsAheadDays: 5,
    })
    await pool.query('create schema shop; create table shop.served (what text, number serial)')
  })
  afterAll(() => database.drop())
  return async (kind, options = {}) => {
    await emptyTables(pool)
    await pool.query('delete from workflow_versions; delete from outbox_destinations')
    const shop = new Shop({ kind, options, pool, setTime, url: database.url })
    const served = await serveStripeDouble(shop.stripe)
    onTestFinished(() => served.close())
    shop.apiBase = served.url
    await shop.repair()
    shop.app = shop.instance()
    await shop.cron()
    await shop.pass(2 * minute)
    return shop
  }
}

class Shop {
  /** The events that Stripe has not delivered. */
  events = []

  constructor(setting) {
    Object.assign(this, setting)
    this.stripe = createStripeDouble({ signingSecret, clock: () => Date.now() })
    this.stripe.createPrice({ id: 'price_ebook', unitAmount: 4900 })
    this.stripe.onEvent((event) => this.events.push(event))
  }

  instance(release = current) {
    const app = release.createHookledger({ ...shopOptions(release, this), ...this.options })
    onTestFinished(() => app.stop())
    return app
  }

  column = async (text) => (await this.pool.query({ text, rowMode: 'array' })).rows.flat()
  served = () => this.column('select what from shop.served order by number')
  problems = () => this.column(`select distinct kind from findings where state = 'open' order by 1`)
  credits = () => this.app.billing.balance('ada', 'tokens')
  pass = (ms) => passTime(this.setTime, ms)
  break = () =>
    this.pool.query('alter table shop.served add constraint broken check (false) not valid')
  repair = () => this.pool.query('alter table shop.served drop constraint if exists broken')

  async cron(app = this.app) {
    const { failures = [] } = await app.runOnce({ budgetMs: 120_000, checks: false })
    expect(failures).toEqual([])
  }

  /** Queues the retries that are due, and leaves them to whichever worker comes next. */
  async queueRetries() {
    const { work } = await partsOf(this.app).contexts()
    const job = slowRetryJobs(work).find(({ name }) => name === 'slow retries')
    return job.turn(Infinity)
  }

  /** Calls the cron route at this interval. */
  async wait(ms, everyMs = minute) {
    for (let left = ms; left > 0; left -= everyMs) {
      await this.pass(Math.min(left, everyMs))
      await this.cron()
    }
  }

  async receive(events = this.events.splice(0)) {
    for (const event of events) {
      const body = JSON.stringify(event)
      const headers = signStripe(body, signingSecret)
      const request = { source: 'stripe', headers, rawBody: Buffer.from(body) }
      expect((await this.app.ingest(request)).status).toBe(200)
    }
  }

  deliver = (events?) => this.receive(events).then(() => this.cron())

  buy() {
    const metadata = this.kind === 'fulfill' ? {} : { hookledger: 'app:ada' }
    const { id } = this.stripe.createSession({ lines: [{ price: 'price_ebook' }], metadata })
    return { id, paymentIntent: this.stripe.completeSession(id, {}).payment_intent }
  }

  /** A buyer pays as an outage begins, and all ten attempts fail. */
  async failSale() {
    await this.break()
    const sale = this.buy()
    await this.deliver()
    await this.wait(tenAttemptsMs)
    expect(await this.problems()).toEqual([expect.stringMatching(/^dead_event|operation_dead$/)])
    return sale
  }
}
