/** What all kinds of shop share: a host with a cron route, deploys, webhooks, time, dumps and the owner's commands. */
import { execFileSync } from 'node:child_process'
import { isDeepStrictEqual } from 'node:util'
import { hour, minute } from '../books.ts'
import { demand } from '../oracle/history.ts'
import { checkCovered, checkOnce, checkProblems, checkSettled, names } from './oracle.ts'
import { outage } from './outage.ts'
import { passTime } from './pass-time.ts'

export const tables = `create schema shop;
  create table shop.served (sale text, author text);
  create table shop.carts (id text primary key, total integer default 4900, currency text default 'eur',
    state text default 'open', created_at timestamptz default now())`

/** These causes only summarize the findings and the skipped sales, which are judged one by one. */
const summaries = ['finding_open', 'database_went_back', 'unexplained_money', 'buyers_skipped']
/** Any dismissal of these is an answer, whatever its date. */
const endedByDismissal = ['handler_removed', 'sale_unhandled', 'database_went_back']
const rowsIn = (text) =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
const causeNameOf = ({ group, handler_ran: hasRun }) => (hasRun ? `${group}:handler` : group)
const log = { debug() {}, info() {}, warn() {}, error() {} }

export class Shop {
  purchases = []
  /** The kinds of problem that the life has caused for the whole shop. */
  expected = new Set()
  /** The ids that the owner has marked as delivered by mistake, and not taken back. */
  typos = new Set()

  /** The flags of the owner's answers for a sale. */
  choice = ''

  constructor(setting) {
    Object.assign(this, setting)
  }

  rows = async (text, values?) => (await this.world.pool.query(text, values)).rows
  pass = (ms) => passTime(this.world.setTime, ms)
  purchaseOf = (id) => this.purchases.findLast(({ ids }) => ids.includes(id))
  namedBy = (problem) => this.purchases.filter((each) => names(problem, each))

  /** Counts back from the newest purchase that fits. */
  choose({ who = 0 }, fits) {
    const fitting = this.purchases.filter(fits).toReversed()
    return fitting[who % fitting.length]
  }

  /** `parcels` has the deliveries that no restore takes back. */
  record(sale) {
    this.trace('purchase', sale)
    this.purchases.push({ due: 1, parcels: [], received: [], countedBy: new Set(), ...sale })
    return this.purchases.at(-1)
  }

  /** It writes to the database, so a restore takes its work back. */
  servingHandler(author, serves = (_event) => true) {
    return this.release.handle('shop', this.till.paidType, async ({ event, db }) => {
      const sale = this.till.saleIn(event)
      if (!serves(event) || this.purchaseOf(sale)?.isSkippedByHandler) return
      this.failIfBroken()
      await db.query('insert into shop.served values ($1, $2)', [sale, author])
    })
  }

  #basics() {
    const sources = { shop: this.till.source(this.release) }
    return { sources, log, database: this.world.pool, environment: 'test' }
  }

  inline() {
    return this.release.createInline({
      ...this.#basics(),
      handlers: [this.servingHandler('inline')],
    })
  }

  instance() {
    return this.release.createHookledger({
      ...this.#basics(),
      acceptDurability: 'a test',
      gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
      reconcile: { callsPerSecond: 10_000, sliceMs: 1000 * hour },
      limits: {
        partitionsAheadDays: 1,
        statementTimeoutMs: 60_000,
        ...this.badDeploy?.limits,
      },
      ...(this.drawn.from === 'inline' && { inlineTable: 'public.hookledger_events' }),
      ...this.options(this.config),
    })
  }

  async deploy(changes = {}) {
    await this.app?.stop()
    if (Object.keys(changes).length > 0) this.previous = this.config
    if (this.config?.watches && changes.watches === false) this.expected.add('handler_removed')
    this.config = { ...this.config, ...changes }
    this.trace('deploy', this.config)
    this.app = this.instance()
    await this.work()
    // The simulators date a sale up to a minute back.
    await this.pass(2 * minute)
  }

  work = () => this.app.runOnce?.({ budgetMs: 120_000, checks: false })

  async cron() {
    const { failures = [] } = await this.app.runOnce({ budgetMs: 120_000 })
    demand(failures.length === 0, 'the cron route fails', failures)
  }

  async post(webhooks, app = this.app) {
    for (const { headers, body } of webhooks) {
      const { status } = await app.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
      demand(status === 200, 'a webhook was rejected', { status })
    }
  }

  async deliver({ lost = false } = {}) {
    const webhooks = this.till.takeWebhooks()
    this.lastWebhooks = webhooks
    if (lost) this.hasLostWebhooks = true
    else await this.post(webhooks).then(this.work)
    return webhooks
  }

  async attempt(line) {
    const instance = this.instance()
    const ran = await this.release.run(instance, line).finally(() => instance.stop())
    if (!line.includes('--json')) this.trace(line, ran)
    return ran
  }

  /** The exit codes 1 and 3 also mean that something is left to do, which the oracle judges by itself. */
  async run(line) {
    const ran = await this.attempt(line)
    const command = line.split(' ').slice(0, 2).join(' ')
    demand(ran.code !== 2 && !ran.stderr.includes('HKL_'), `${command} fails`, { line, ...ran })
    return ran.stdout
  }

  /** Runs the command in a problem's advice that matches, exactly as it is printed. */
  runAdvised({ kind, action = '' }, pattern) {
    const printed = action.matchAll(
      /hookledger (.+?)(?=[.,;](?: |$)| and | to | if | for |["`]|$)/g,
    )
    const line = [...printed].map(([, each]) => each).find((each) => pattern.test(each))
    demand(line !== undefined, `the advice for ${kind} lacks ${pattern}`, action)
    return this.run(line)
  }

  /** Says that these buyers of a problem were served by hand. */
  markDelivered(problem, purchases) {
    const { action = '' } = problem
    const printed = this.namedBy({ about: action })
    if (action.includes('payments delivered') && isDeepStrictEqual(printed, purchases))
      return this.runAdvised(problem, /^payments delivered/)
    if (problem.kind === 'payment_held') return this.repair(problem, 'delivered')
    return this.run(`payments delivered ${purchases.map(({ ids }) => ids[0]).join()} --myself`)
  }

  repair = ({ id }, choice) => this.run(`repair apply ${id} --choice ${choice} --reason checked`)

  /** Where the advice says to settle, an owner may still give a date, as earlier releases required. */
  dismiss({ id, action = '' }, isDated = this.drawn.datesDismissals) {
    const until = action.includes('as settled') && !isDated ? '' : ' --until 3650d'
    return this.run(`problems dismiss ${id}${until} --reason settled --yes`)
  }

  failIfBroken() {
    if (this.badDeploy) throw new TypeError('a bad deploy')
  }

  outage(step) {
    return outage(this, step)
  }

  serveByHand = ({ parcels }) => parcels.push('hand')
  idsToAnswer = ({ ids }) => ids

  /** The owner marks an id that no sale has. */
  mistype(_step) {
    const prefix = { stripe: 'pi_', mollie: 'tr_', lemon: 'order-' }[this.drawn.provider] ?? ''
    return this.markUnknown(`${prefix}99${this.purchases.length}99`)
  }

  async markUnknown(id) {
    const ran = await this.attempt(`payments delivered ${id}`)
    demand(ran.code !== 0 && ran.stderr.includes('--unknown'), 'an unknown id needs no flag', ran)
    await this.run(`payments delivered ${id} --unknown --myself`)
    this.typos.add(id)
  }

  #typoIn = (problem) => [...this.typos].find((id) => names(problem, { ids: [id] }))

  /** The advice has a placeholder for the id. */
  async takeBack({ kind, action }, id) {
    demand(this.typos.delete(id), `false alarm (${kind})`, id)
    await this.runAdvised({ kind, action: action.replaceAll(/SALE|ORDER/g, id) }, /--undo/)
  }

  async problems() {
    const { causes } = JSON.parse(await this.run('status --json'))
    const findings = await this.rows(`select finding_id as id, kind,
        jsonb_build_array(order_id, reference, evidence) as about
      from hookledger.findings where state in ('open', 'repairing') order by kind, order_id, reference`)
    const skipped = causes.filter(({ code }) => code === 'buyers_skipped')
    const groups = skipped.length > 0 ? rowsIn(await this.run('payments skipped --json')) : []
    const problems = [
      ...findings.map((each) => ({
        ...each,
        action: causes.find(({ name }) => name === each.kind)?.action,
      })),
      ...skipped.map(({ code, name, action }) => {
        const { sales } = groups.find((each) => causeNameOf(each) === name && each.state === 'open')
        return { kind: code, name, action, about: sales }
      }),
      ...causes
        .filter(({ code }) => !summaries.includes(code))
        .map(({ code, name, action, text }) => ({ kind: code, name, action, about: text })),
    ].filter(({ kind }) => !this.#isTrueOfWebhooks(kind))
    this.trace('problems', problems)
    return problems
  }

  /** A life can have days without a sale. These problems cover no buyer, and need no answer. */
  #isTrueOfWebhooks(kind) {
    const ofLosses = ['event_missing', 'webhooks_missing']
    return kind === 'source_silent' || (this.hasLostWebhooks && ofLosses.includes(kind))
  }

  async count() {
    const served = await this.rows('select * from shop.served')
    for (const purchase of this.purchases) {
      const own = served.filter(({ sale }) => purchase.ids.includes(sale))
      purchase.received = [...purchase.parcels, ...own.map(({ author }) => author)]
    }
  }

  async step(step) {
    this.trace('step', step)
    await this.pass(3 * minute)
    await this[step.do](step)
    await this.count()
    checkOnce(this.purchases)
  }

  async wait({ hours = 2 } = {}) {
    await this.pass(hours * hour)
    await this.cron()
  }

  /** A day brings a deep run, and two more hours outlast the waits that it begins. Then nothing may be hidden. */
  async review() {
    await this.step({ do: 'wait', hours: 25 })
    await this.step({ do: 'wait' })
    const problems = await this.problems()
    checkCovered(this.purchases, problems)
    const isOfTypo = (each) => each.kind === 'delivery_unmatched' && this.#typoIn(each)
    const others = problems.filter((each) => !isOfTypo(each))
    checkProblems(this.purchases, others, this.expected)
    // If a later sale has got the id, the rules about its buyer apply.
    for (const id of [...this.typos].filter((each) => !this.purchaseOf(each)))
      demand(
        problems.some((each) => names(each, { ids: [id] })),
        'no problem names a mistyped id',
        id,
      )
    return problems
  }

  /** The owner reads the problems, and answers each. With `meanwhile`, another buyer pays between the two. */
  async attend(step) {
    let problems = await this.review()
    if (step.mistake && (await this.#markAndUndo(problems))) problems = await this.review()
    if (step.postpones && (await this.#postpone(problems))) problems = await this.review()
    if (step.meanwhile && problems.length > 0) {
      await this.step({ ...step, do: 'buy' })
      await this.wait().then(() => this.wait())
    }
    // The runbook dismisses a restore last, because that releases what is still held.
    const restores = problems.filter(({ kind }) => kind === 'database_went_back')
    for (const problem of problems.filter((each) => !restores.includes(each))) {
      await this.count()
      await (problem.kind === 'delivery_unmatched'
        ? this.takeBack(problem, problem.about.at(-1).sale)
        : this.answer(problem, step))
      await this.work()
    }
    for (const problem of restores) await this.dismiss(problem)
    this.expected.delete('database_went_back')
    return problems
  }

  /** The owner asks to be reminded tomorrow, so the next review must find every waiting buyer covered again. */
  async #postpone(problems) {
    const findings = problems.filter(({ id, kind }) => id && !endedByDismissal.includes(kind))
    for (const { id } of findings)
      await this.run(`problems dismiss ${id} --until 1d --reason later`)
    return findings.length > 0
  }

  /** The owner marks a buyer whom nobody has served, and takes that back after the buyer has come again. */
  async #markAndUndo(problems) {
    const problem = problems.find(
      ({ kind }) => kind === 'payment_held' || kind === 'buyers_skipped',
    )
    const named = problem ? this.namedBy(problem) : []
    if (named[0]?.received.length !== 0) return false
    await this.markDelivered(problem, [named[0]])
    await this.step({ do: 'repeatAll' })
    await this.wait()
    await this.run(`payments delivered ${named[0].ids[0]} --undo`)
    return true
  }

  /** Adds or drops a handler that serves nobody. */
  watch = () => this.deploy({ watches: !this.config.watches })

  async rollBack() {
    if (this.previous) await this.deploy(this.previous)
  }

  /** The same configuration runs on the last release for a day. */
  async downgrade(step) {
    const { release } = this
    this.release = this.lastRelease
    await this.deploy()
    await this.step({ ...step, do: 'buy' })
    await this.step({ do: 'wait', hours: 25 })
    if (step.command) await this.run(step.command.join(' '))
    if (step.also) await this.step({ do: step.also })
    this.release = release
    await this.deploy()
  }

  /** Buyers are served after a dump, which is then restored on the same server while the app is stopped. */
  async restore(step) {
    await this.wait()
    await this.beforeDump?.(step)
    await this.count()
    const known = this.purchases.filter(({ received }) => received.length > 0)
    const dump = execFileSync('pg_dump', ['-n', 'hookledger', '-n', 'shop', this.url], {
      maxBuffer: 1 << 28,
    })
    const [{ ids } = {}] =
      this.drawn.from === 'inline'
        ? await this.rows('select array(select e::text from hookledger_events e) as ids')
        : []
    await this.lostPeriod(step)
    await this.app.stop()
    // A connection keeps the plans of dropped functions, which would make each restore slower than the last.
    while (this.world.pool.idleCount > 0) (await this.world.pool.connect()).release(true)
    await this.rows('drop schema hookledger, shop cascade')
    execFileSync('psql', ['-Xq1', '-v', 'ON_ERROR_STOP=1', this.url], { input: dump })
    if (ids) await this.rows('delete from hookledger_events e where e::text <> all ($1)', [ids])
    for (const purchase of this.purchases) purchase.isInDoubt ||= !known.includes(purchase)
    this.expected.add('database_went_back')
    this.hasLostWebhooks = true
    await this.pass(5 * minute)
    await this.beforeRestart?.(step)
    await this.deploy()
    await this.cron()
  }

  async lostPeriod(step) {
    await this.step({ do: 'buy' })
    await this.step({ ...step, do: 'buy' })
  }

  /** The owner answers what is left, and then everything that could serve a buyer again happens once more. */
  async finish() {
    await this.#settle()
    await this.step({ do: 'repeatAll' })
    await this.#settle()
  }

  /** One answer can lead to the next question, as when an offered sale is held. */
  async #settle() {
    let problems = await this.attend({})
    for (let round = 0; round < 3 && problems.length > 0; round++) problems = await this.attend({})
    checkSettled(this.purchases, problems)
  }
}
