/**
 * The table of advice. A row causes a problem and does what its advice prints. The money and the alarms must then be
 * right after the next reconciliation, and eight days later. Each area has a test file, which `kinds.test.ts` reads.
 */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { findingKinds } from '../../../src/monitoring/registry/finding-kinds.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { openWorld } from '../lives/world.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { until } from '../../support/until.ts'
import { day, hour, minute, Shop, tables } from './shop.ts'

interface Row {
  /** The first deploy. See `Shop`. */
  readonly app: object
  /** What it returns is passed on to `follow`. */
  cause(shop: Shop): unknown
  follow(problem: Problem, shop: Shop, caused): unknown
  /** All of `shop.money()`. */
  readonly money: object
  /** Set if the problem is gone only after the daily run. */
  readonly endsDaily?: true
  /** Set if the problem is that nothing runs. The cron route is then not called before the advice is followed. */
  readonly isIdle?: true
  /** Set if `cause` damages Hookledger's tables for good. The daily audit must report that too. */
  readonly failsAudit?: true
}

/** A problem as its owner sees it. Each step fails unless the printed advice names it. */
class Problem {
  constructor(shop, seen) {
    Object.assign(this, { shop }, seen)
  }

  /** For a step that is no command, such as one in the provider's dashboard. */
  says(pattern) {
    expect(this.advice).toMatch(pattern)
  }

  /** Runs the printed command that matches. `fill` replaces placeholders, and `more` is what the advice leaves to its help. */
  async run(pattern, { fill = {}, more = '' } = {}) {
    const printed = this.advice.matchAll(
      /hookledger (.+?)(?=[.,;](?: |$)| (?:and|to|if|for|with) |["`]|$)/g,
    )
    const line = [...printed].map(([, each]) => each).find((each) => pattern.test(each))
    expect(line, `a command like ${pattern} in: ${this.advice}`).toBeDefined()
    const words = line.split(' ').map((word) => fill[word] ?? word)
    const ran = await this.shop.cli(`${words.join(' ')} ${more}`.trim())
    await this.shop.work()
    return ran
  }

  /** Unless the advice says "settled", the owner takes the console's default of seven days. */
  dismiss(id = this.id) {
    this.says(/dismiss/i)
    const until = /dismiss[^.]* as settled/i.test(this.advice) ? '' : ' --until 7d'
    return this.shop.cli(`problems dismiss ${id} --reason advised --yes${until}`)
  }

  async repair(choice = '') {
    this.says(/repair|choose/i)
    await this.shop.cli(`repair apply ${this.id} --reason advised ${choice}`.trim())
    await this.shop.work()
  }
}

/** A finding's advice is read from its page, and that of any other cause from the overview. */
export async function findProblem(shop, name) {
  const [finding] = findingKinds.includes(name) ? await shop.findings(name) : []
  if (finding !== undefined) {
    const { summary } = await (await shop.api()).get(`/findings/${finding.id}`)
    return new Problem(shop, { ...finding, advice: summary.action })
  }
  const cause = (await shop.causes()).find(({ code }) => code === name)
  return cause && new Problem(shop, { ...cause, advice: cause.action })
}

async function awaitProblem(shop, name) {
  await shop.deliver()
  for (const wait of [11 * minute, 2 * hour, day, 2 * hour]) {
    await shop.pass(wait)
    const problem = await findProblem(shop, name)
    if (problem !== undefined) return problem
  }
  throw new Error(`${name} never opened, but: ${JSON.stringify(await alarmsOf(shop))}`)
}

async function acceptDamage(shop) {
  const problem = await awaitProblem(shop, 'audit_failed')
  problem.says(/dismiss this with a date/)
  for (const { id } of await shop.findings('audit_failed'))
    await shop.cli(`problems dismiss ${id} --reason advised --yes --until 2100-01-01`)
}

async function alarmsOf(shop) {
  const causes = (await shop.causes()).map(({ text, action }) => `${text} ${action}`)
  return [...causes, ...(await shop.findings()).map(({ kind }) => kind)]
}

async function expectRight(shop, when, money) {
  const found = { money: await shop.money(), alarms: await alarmsOf(shop) }
  expect(found, when).toEqual({ money, alarms: [] })
}

/** The run that opens `event_missing` also closes it, so a notification shows a false one only by chance. */
function lossesOf(shop) {
  return shop.rows(
    `select evidence from ${shop.schema}.findings where kind = 'event_missing' order by finding_id`,
  )
}

/** One database for the file. `open` gives a shop to a test that is no row. */
export function useTable(ShopKind = Shop) {
  let database, world
  beforeAll(async () => {
    database = await createTestDatabase()
    world = await openWorld(database.url)
    await world.pool.query(tables)
  })
  afterAll(() => world.close().then(() => database.drop()))

  async function open(app) {
    await world.reset()
    await world.pool.query('delete from shop.served; delete from shop.carts')
    const shop = Object.assign(new ShopKind(world, app), { url: database.url })
    const served = await serveStripeDouble(shop.stripe)
    shop.apiBase = served.url
    onTestFinished(() => shop.hookledger.stop().then(served.close))
    await shop.deploy()
    await shop.cron()
    return shop
  }

  /** @param name - A kind of finding, or the code of a cause. */
  function row(name: string, title: string, given: Row) {
    const { app, cause, follow, money, endsDaily, isIdle, failsAudit } = given
    it(`${name}: ${title}`, async () => {
      const shop = await open(app)
      const caused = await cause(shop)
      const problem = isIdle ? until(() => findProblem(shop, name)) : awaitProblem(shop, name)
      await follow(await problem, shop, caused)
      if (failsAudit) await acceptDamage(shop)
      await shop.pass(endsDaily ? day + hour : 11 * minute)
      await expectRight(shop, 'at once', money)

      shop.notifications.length = 0
      const losses = await lossesOf(shop)
      await shop.pass(8 * day)
      // A provider may send any event again, and the takings wait before they report.
      shop.queued.push(...shop.delivered.flatMap(([event, to]) => (to === 'stripe' ? event : [])))
      await shop.pass(2 * hour)
      await expectRight(shop, 'eight days later', money)
      expect(await lossesOf(shop), 'reported as missing').toEqual(losses)
      // A jump of the clock looks like a cron route that had stopped.
      const news = shop.notifications.filter(({ type }) => type !== 'reconciliation_stalled')
      expect(news.filter(({ status }) => status === 'firing')).toEqual([])
    })
  }

  return { row, open }
}
