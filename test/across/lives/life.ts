/** One buyer's life in progress: the app, its provider, and the webhooks and time between them. */
import { isDeepStrictEqual } from 'node:util'
import { createHookledger, handle, type Hookledger } from 'hookledger'
import { drain, type RunOnceParts } from '../../../src/engine/worker/run-once.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { day, hour, minute, splitBooks, sum } from './books.ts'
import type { Books, Provider, Subscription, Webhook } from './books.ts'
import { checkBeside } from './oracle/beside.ts'
import { checkCover } from './oracle/cover.ts'
import { checkRetries, observe, type Finding } from './oracle/findings.ts'
import { demand, History } from './oracle/history.ts'
import { checkAccess, checkCredits } from './oracle/holdings.ts'
import { checkAnnouncement, checkStatement } from './oracle/statements.ts'
import type { Announcement, Statement } from './oracle/statements.ts'
import { readStatement } from './page.ts'
import { isStripe, productsOf, type Shop, type Step } from './script.ts'
import type { World } from './world.ts'

export const subjects = ['user:1', 'team:1'] as const

/** The guide's function, with its fallback. */
const subjectOfLink = ({
  reference,
  email,
}: Partial<Record<'reference' | 'email', string | undefined>>) =>
  reference ? `user:${reference}` : email && `email:${email}`

export class Life {
  readonly provider: Provider
  readonly history: History
  readonly trace: (what: string, detail: unknown) => void
  /** Every finding that was open after a reconciliation run. */
  readonly findings: Finding[] = []
  /** The customer with which each subject first paid. */
  readonly payers = new Map<string, string>()
  app!: Hookledger
  subject: string = subjects[0]
  webhooks: Step['webhooks']
  /** Whether the provider has something of which no webhook has told. */
  isBehind = false
  hasUnsentUsage = false
  /** The subjects that have a top-up rule. */
  readonly topUps = new Set<string>()
  /** Whether a refund has taken the balance below the threshold since the rule was set. */
  isShortByReturn = false
  /** What the buyer's page showed after the last step. */
  told: Statement | undefined
  /** The next charges that the buyer was told since anybody last acted. */
  announced: Announcement[] = []
  /** While a backup waits to be restored: the app's calls since, which the runbook has it repeat. */
  repeats: (() => Promise<unknown>)[] | undefined
  /** The books of `support`, as of the last call of `books`. */
  beside: Books = { subscriptions: [], bills: [] }
  /** The source `next`, once the shop has added it. */
  next: Provider | undefined
  /** Whether the shop has removed its first source. */
  isRetired = false
  readonly world: World
  #isHandled: (type: string) => boolean = () => true
  #parts!: RunOnceParts
  #books: Books = { subscriptions: [], bills: [] }
  #releases = 0
  #keys = 0
  #reconciledLosses = 0
  #reconciledAt = Date.now()

  constructor(world: World, provider: Provider, shop: Shop, trace: Life['trace']) {
    this.world = world
    this.provider = provider
    this.history = new History(shop)
    this.trace = trace
  }

  /** `same` deploys the last catalogue again. `none` deploys a release without billing. */
  async deploy(catalogue: 'next' | 'same' | 'none' = 'next'): Promise<void> {
    const { shop } = this.history
    if (catalogue === 'next') this.#releases++
    const sources = {
      ...(!this.isRetired && { shop: this.provider.source }),
      ...(this.next && { next: this.next.source }),
    }
    const billing = {
      products: productsOf(shop, this.#releases - 1, Object.keys(sources)),
      grace: { days: shop.graceDays ?? 3 },
      ...(shop.link && { subject: subjectOfLink }),
    }
    const orders = {
      app: 'shop',
      createsFrom: new Date(0),
      creates: () => false,
      async fulfill() {},
    }
    await this.app?.stop()
    this.app = createHookledger({
      database: this.world.pool,
      acceptDurability: 'a test',
      log: { debug() {}, info() {}, warn() {}, error() {} },
      sources,
      ...(shop.orders && !this.next && { orders }),
      ...(catalogue === 'none'
        ? { handlers: [handle('shop', 'customer.deleted', async () => {})] }
        : { billing }),
      gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
      reconcile: { callsPerSecond: 10_000, sliceMs: 365 * day },
      limits: { partitionsAheadDays: 1, statementTimeoutMs: 60_000 },
    })
    // A refusal that a life expects is no reason for a line in its output.
    partsOf(this.app).signals.on('worker.loop.failed', (event) => this.trace('failed', event))
    await partsOf(this.app).register()
    const { sale, subscription } = partsOf(this.app).config.billing?.providers[0] ?? {}
    // The endpoint keeps its events through a rollback.
    if (sale && subscription && !shop.orders)
      this.#isHandled = (type) => sale.handlers.has(type) || subscription.handlers.has(type)
    const parts = await partsOf(this.app).runOnceParts()
    // Upkeep would create partitions after every jump in time.
    this.#parts = { ...parts, jobs: parts.jobs.filter(({ phase }) => phase !== 'periodic') }
  }

  key(): string {
    return `key-${++this.#keys}`
  }

  /** The name that a subject has after a merge. */
  remaining(subject: string = this.subject): string {
    return this.history.mergedInto ?? subject
  }

  async merge(from: string, into: string): Promise<void> {
    const tx = await this.world.pool.connect()
    try {
      await tx.query('begin')
      await this.app.mergeSubjects(tx, { from, into, actor: 'support', reason: 'a random life' })
    } finally {
      await tx.query('commit')
      tx.release()
    }
    this.history.mergedInto = into
  }

  /** Without the subscriptions to `support`, which are in `beside`. */
  books(): Books {
    const before = this.#books
    const { main, beside } = splitBooks(this.provider.books())
    // The subscription that is billed first gets the customer's balance.
    if (beside.bills.slice(this.beside.bills.length).some(({ due, total }) => due !== total))
      this.announced = this.announced.filter(({ kind }) => kind !== 'charge')
    this.#books = main
    this.beside = beside
    observe(before, this.#books, this.history)
    return this.#books
  }

  running(): Subscription | undefined {
    return this.books().subscriptions.find(({ status }) => status !== 'ended')
  }

  support(): Subscription | undefined {
    this.books()
    return this.beside.subscriptions.find(({ status }) => status !== 'ended')
  }

  /** Delivers webhooks and does a worker's work, until neither causes more. */
  async settle(): Promise<void> {
    this.books()
    do await this.work()
    while (await this.#awaitLateList())
  }

  /** The same, but without time for what Stripe shows late. It does not read the books, which may be incomplete. */
  async work(): Promise<void> {
    await this.#deliver()
    do await drain(this.#parts, Infinity)
    while (await this.#deliver())
  }

  /** Moves time to the next fetch that has asked to wait. */
  async #awaitLateList(): Promise<boolean> {
    if (!isStripe(this.history.shop)) return false
    const { rows } = await this.world.pool.query(`select min(due_at) as due, min(asked_at) as asked
      from hookledger.fetches where last_error = 'retry requested'`)
    const { due, asked } = rows[0]
    if (due === null) return false
    demand(Date.now() - asked < 10 * minute, 'a fetch waits for what Stripe already shows')
    await this.world.setTime(Math.max(Date.now(), +due) + 100)
    return true
  }

  async #deliver(): Promise<boolean> {
    const own = this.isRetired ? [] : this.provider.takeWebhooks()
    const all = [
      ...own.filter(({ type }) => !type || this.#isHandled(type)),
      ...(this.next?.takeWebhooks() ?? []).map((each) => ({ ...each, source: 'next' })),
    ] as (Webhook & { source?: string })[]
    if (all.length === 0) return false
    if (this.webhooks === 'lost') {
      this.history.facts.add('lostWebhook')
      this.isBehind = true
      return false
    }
    if (this.webhooks === 'reversed') all.reverse()
    for (const { source = 'shop', headers, body } of this.webhooks === 'twice'
      ? [...all, ...all]
      : all) {
      const { status } = await this.app.ingest({
        source,
        headers,
        rawBody: Buffer.from(body),
      })
      demand(status === 200, 'a webhook was rejected', { status })
      if (this.webhooks === 'reversed') await drain(this.#parts, Infinity)
    }
    return true
  }

  /** Moves time, and stops wherever the provider or a worker has something to do. */
  async pass(ms: number): Promise<void> {
    // Whole minutes keep a life's times the same on a slow machine.
    const until = Math.floor((Date.now() + ms) / minute) * minute
    const goTo = (at: number) => this.world.setTime(Math.max(at, Date.now()))
    const sendAt = Math.min(
      Date.now() + hour + minute,
      (this.running()?.usageEnd ?? Infinity) - minute / 2,
    )
    // A provider that was retired bills nothing more.
    const providers = [this.isRetired ? [] : this.provider, this.next ?? []].flat()
    for (;;) {
      const dues = providers.map((each) => each.nextDue())
      const next = Math.min(...dues, this.hasUnsentUsage ? sendAt : Infinity)
      if (next > until + minute / 2) break
      await goTo(next)
      if (next === sendAt) this.hasUnsentUsage = false
      for (const each of providers) each.runDue()
      await this.settle()
      this.#checkAnnounced()
      if (!this.isBehind) await this.reconcileLoss()
    }
    await goTo(until)
    this.#checkAnnounced()
  }

  announce(kind: Announcement['kind'], next: Announcement['next']): void {
    const { subscriptions, bills: known } = this.books()
    const of = subscriptions.at(-1)!
    this.announced.push({ kind, next, of, known, mayGrow: this.hasUnsentUsage })
  }

  #checkAnnounced(): void {
    const books = this.books()
    this.announced = this.announced.filter(
      (each) => !checkAnnouncement(books, this.history.shop, each),
    )
  }

  /** Reads what the buyer's page would show. */
  async checkStatement(): Promise<void> {
    const topUps = [{ product: 'pack', quantity: 1 }]
    // Without a plan, the statement is about `support`.
    if (!this.running() && this.beside.subscriptions.length > 0) return
    const told = (this.told = this.support()
      ? await readStatement(this)
      : await this.app.billing.statement({ subject: this.subject, topUps }))
    this.trace('statement', told)
    const books = this.books()
    const of = books.subscriptions.at(-1)!
    // A subscription that has moved without its customer is not this subject's to see.
    if (told.currency === null && this.history.facts.has('moved')) return
    checkStatement(books, this.history.shop, of, told)
    if (!books.bills.some(({ status }) => status === 'draft')) this.announce('charge', told.next)
  }

  /** A run looks at the ends of the last 35 days, and a life can skip more than that. */
  async reconcileLoss(): Promise<void> {
    if (this.#reconciledLosses === this.history.prorationsToReport) return
    this.#reconciledLosses = this.history.prorationsToReport
    await this.reconcile()
  }

  /** Returns the open findings. */
  async reconcile(): Promise<Finding[]> {
    if (Date.now() - this.#reconciledAt > 25 * day) this.history.facts.add('longGap')
    this.#reconciledAt = Date.now()
    const { runs } = await this.app.reconcile({ deep: true })
    await this.settle()
    this.isBehind = false
    const { rows } = await this.world.pool.query<Finding>(
      // Unexplained money counts even if it has closed again.
      `select finding_id as id, kind, evidence, state from hookledger.findings
        where state = 'open' or kind = 'unexplained_money' order by kind`,
    )
    this.trace('reconciled', { error: runs[0]!.error, rows })
    this.findings.push(...rows)
    return rows.filter(({ state }) => state === 'open')
  }

  /** Reconciles, and returns the open findings. */
  async checkCover(): Promise<Finding[]> {
    const open = await this.reconcile()
    const { entitlements } = await this.app.billing.access(this.subject)
    const books = [this.books(), this.next?.books() ?? []].flat()
    checkCover(books, this.history, entitlements, open)
    return open
  }

  async checkHoldings(): Promise<void> {
    const books = this.books()
    const { mergedInto, facts } = this.history
    const all = []
    for (const subject of subjects.filter(
      (each) => this.payers.has(each) || facts.has('moved') || mergedInto,
    )) {
      const access = await this.app.billing.access(subject)
      this.trace(subject, access)
      const { support = 0, ...entitlements } = access.entitlements
      checkAccess(books, this.history, subject, entitlements)
      if (subject === this.subject) checkBeside(this.beside, this.history, support > 0)
      all.push(access)
    }
    if (mergedInto) demand(isDeepStrictEqual(all[0], all[1]), 'merged subjects differ', all)
    const balance = sum(all.slice(mergedInto ? 1 : 0), ({ balances }) => balances['tokens']!)
    checkCredits(books, this.history, balance)
    checkRetries(books, this.history)
  }
}
