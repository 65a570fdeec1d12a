/** Plays a drawn life: what buyers do, how their webhooks arrive, and what befalls the shop. */
import { randomUUID } from 'node:crypto'
import { dismissFinding } from '../../../../src/recovery/reconciliation/findings/actions.ts'
import { backUp } from '../../../support/back-up.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { days, hours, minutes, seconds } from './clock.ts'
import { billingKinds, kinds } from './kinds.ts'

const subscribed =
  /^(payment_intent\.(?!cr)|checkout|refund|charge\.(ref|dis)|invoice\.(pa|vo)|customer\.subscription)/
const [lossy, reliable] = [
  [0, 1, 1, 1, 1, 2],
  [1, 1, 2],
]

export class Life {
  /** What buyers have paid for. */
  sales = []
  period = 'ordinary'
  #rows = 0

  constructor(shop, seed) {
    Object.assign(this, { shop, drawn: shop.drawn, random: seededRandom(seed) })
    this.kinds = Object.keys(kinds).filter((kind) => this.drawn[`sells ${kind}`])
  }

  pick = (choices) => choices[Math.floor(this.random() * choices.length)]

  async play() {
    await this.launch()
    await this.ordinaryDay()
    if (this.drawn.move) await this.move()
    if (this.drawn.rollback) await this.rollBack()
    if (this.drawn.restore) await this.restore()
    // This outlasts every wait, and brings a deep run.
    await this.shop.reconcileAfter(25 * hours)
    await this.shop.reconcileAfter(2 * hours)
  }

  /** Begins a purchase, and returns the function that makes its next change. That returns false after the last. */
  async begin(kind = this.pick(this.kinds), who = this.#whoBuys(kind)) {
    const { stripe } = this.shop
    const account = { ann: 'acct_ann', copy: 'acct_bob' }[who]
    const seller = account ? stripe.forAccount(account) : stripe
    const row = who === 'row' ? await this.#addRow(kinds[kind].total) : undefined
    const tag = row && { hookledger_order: `shop:${row}` }
    const metadata = tag ??
      { declined: { declined: 'yes' }, billing: {} }[who] ?? {
        sku: 'book',
        ...(account && { seller: 'acct_ann' }),
      }
    const subject = `user:${randomUUID()}`
    const sold = (id, items = 1, more = {}) =>
      this.sales.push({ id, items, kind, who, row, subject, seller, period: this.period, ...more })
    const customer = (balance = 0) =>
      seller.createCustomer({ email: 'buyer@example.com', balance }).id
    const changes = (billingKinds[kind] ?? kinds[kind].play)({
      seller,
      metadata,
      tag,
      subject,
      sold,
      customer,
    })
    let next = changes.next()
    return async (meanwhile?) => {
      const { result, step } = stripe.stepwise(next.value)
      while (step()) await meanwhile?.()
      next = changes.next(result)
      return !next.done
    }
  }

  #whoBuys(kind) {
    const { rows, creates, accounts } = this.drawn
    if (kinds[kind].who) return kinds[kind].who
    if (rows && kinds[kind].total && this.random() < (creates ? 0.4 : 0.9)) return 'row'
    return this.pick([
      'own',
      'own',
      'own',
      'own',
      'declined',
      ...(accounts ? ['ann', 'ann', 'copy'] : []),
    ])
  }

  async #addRow(total) {
    const number = ++this.#rows
    const id = { text: `Cart-${number}`, integer: String(number), uuid: randomUUID() }[
      this.drawn.rows
    ]
    await this.shop.rows('insert into shop.carts (id, total) values ($1, $2)', [id, total])
    return id
  }

  /** Begins some purchases, and returns the function that finishes them without any webhook. */
  async some(count = 3) {
    const begun = []
    while (begun.length < count) begun.push(await this.begin())
    return async (period) => {
      this.period = period
      const first = this.sales.length
      for (const change of begun) while (await change());
      return this.sales.slice(first)
    }
  }

  /** Takes the waiting events, in any order. Each comes as often as one of `copies` says. */
  arrivals(copies) {
    return this.shop.events
      .splice(0)
      .filter(({ type }) => subscribed.test(type))
      .flatMap((event) => Array.from({ length: this.pick(copies) }, () => [this.random(), event]))
      .sort(([a], [b]) => a - b)
      .map(([, event]) => event)
  }

  async deliver(copies = lossy) {
    const events = this.arrivals(copies)
    if (events.length > 0) await this.shop.send(events)
  }

  /** The buyer opens the success page. */
  async confirm({ id, row, seller }) {
    const account = seller === this.shop.stripe ? undefined : seller.account
    await this.shop.hookledger.orders.confirm({
      id: row ?? id,
      source: 'stripe',
      payment: id,
      account,
      timeoutMs: 300,
    })
  }

  takeBack(sale) {
    const [paymentIntent] = sale && sale.who !== 'billing' && !sale.fate ? intentsOf(sale) : []
    if (paymentIntent === undefined) return
    const { seller } = sale
    const whole = seller.find('payment_intent', paymentIntent).amount_received
    sale.fate = this.pick(['refunded', 'partly', 'lost', 'won'])
    sale.returned = { partly: 100, won: 0 }[sale.fate] ?? whole
    if (sale.fate === 'lost' || sale.fate === 'won')
      seller.closeDispute(seller.openDispute({ paymentIntent }).id, sale.fate)
    else seller.refund({ paymentIntent, amount: sale.returned })
  }

  /** `createsFrom` is either soon after the first start, or before the migration because the launch was late. */
  async launch() {
    const { shop, drawn } = this
    shop.createsFrom = new Date(
      Math.floor(Date.now() / 1000) * 1000 + (drawn.launch === 'late' ? -5 * hours : 5 * minutes),
    )
    const untagged = async (period) => {
      const changes = [await this.begin(this.pick(['checkout', 'invoice', 'member']), 'own')]
      return async () => {
        this.period = period
        for (const change of changes) await change()
      }
    }
    if (drawn.launch === 'late') {
      shop.agoMs = 4 * hours
      await (
        await untagged('unlaunched')
      )()
      Object.assign(shop, { agoMs: 0, events: [] })
    }
    await shop.replace()
    await shop.start()
    if (drawn.launch !== 'switch') return
    await (
      await untagged('before')
    )()
    const pay = await untagged('switch')
    await shop.pass(6 * minutes)
    await pay()
    await this.deliver()
  }

  /** Purchases overlap, and webhooks, the success page and reconciliation come between any two of their steps. */
  async ordinaryDay() {
    const { shop, drawn, random } = this
    this.period = 'ordinary'
    const open = []
    for (const kind of this.kinds) open.push(await this.begin(kind))
    if (drawn.billing)
      for (const kind of Object.keys(billingKinds)) open.push(await this.begin(kind, 'billing'))
    const slowDown = () => shop.pass(seconds, true)
    await slowDown()
    while (open.length > 0) {
      const [at, known] = [Math.floor(random() * open.length), this.sales.length]
      const isPrompt = random() < 0.6
      if (!(await open[at](isPrompt ? () => this.deliver() : undefined))) open.splice(at, 1)
      const sale = this.sales[known]
      if (sale?.id.startsWith('cs_') && sale.who !== 'billing') await this.#comeBack(sale)
      if (random() < 0.2) this.takeBack(this.pick(this.sales))
      if (random() < 0.04)
        await this.deliver()
          .then(() => shop.reconcileAfter())
          .then(slowDown)
    }
    await this.deliver()
    await shop.wait(10 * seconds)
    await shop.reconcileAfter()
    await shop.wait(10 * minutes)
  }

  async #comeBack(sale) {
    if (this.random() < 0.7) return
    if (sale.row && this.drawn.acceptPaidRows && !kinds[sale.kind].needsFetch) {
      const marked = await this.shop.rows(
        `update shop.carts set state = 'paid', granted = true where id::text = $1 and state = 'open' returning id`,
        [sale.row],
      )
      sale.isMarked = marked.length > 0
    }
    await this.confirm(sale)
  }

  /** Stands in for a new server, whose system identifier differs. */
  #changeServer = () =>
    this.shop.rows(`update incarnations set system_identifier = '1' where system_identifier <> '1'`)

  /** Buyers pay while the app is down. Nothing is lost, so the operator dismisses the finding. */
  async move() {
    const { shop } = this
    const pay = await this.some()
    await shop.replace()
    await shop.pass(minutes)
    await pay('move')
    await shop.pass(minutes)
    await this.#changeServer()
    await shop.start()
    await this.deliver()
    await shop.reconcileAfter()
    const [id] = await shop.column(
      `select finding_id from findings where kind = 'database_went_back'`,
    )
    await dismissFinding(shop.parts.database(), id, new Date(Date.now() + 90 * days), {
      reason: 'a planned move',
      actor: 'ada',
    })
    await shop.reconcileAfter()
  }

  async rollBack() {
    const { shop, drawn } = this
    const pay = await this.some(4)
    const { rows, accounts, acceptPaidRows } = drawn
    await shop.replace(
      drawn.rollbackTo === 'no orders'
        ? null
        : {
            rows: rows || 'text',
            accounts,
            acceptPaidRows,
            fetchSale: drawn.rollbackTo === 'fetchSale',
          },
    )
    await shop.start()
    this.takeBack(this.pick(this.sales))
    for (const sale of await pay('rollback')) if (this.random() < 0.3) this.takeBack(sale)
    await this.deliver(reliable)
    await shop.wait(20 * minutes)
    await shop.reconcileAfter(drawn.rollback === 'weeks' ? 15 * days : 3 * hours)
    await shop.replace()
    await shop.start()
    // Events can wait for the other deployment until it has not run for 15 minutes.
    await shop.reconcileAfter(20 * minutes)
  }

  /** Sales are fulfilled after the backup. Their webhooks come again after the restore, and their buyers return. */
  async restore() {
    const { shop, drawn } = this
    const first = await this.begin('checkout', drawn.creates ? 'own' : 'row')
    const pay = await this.some()
    // The backup has this sale only as waiting events, or not at all.
    const early = drawn.creates && (await this.begin(undefined, 'own'))
    await shop.replace()
    this.period = 'restore'
    while (early && (await early()));
    await shop.store(this.arrivals([0, 1]))
    const restore = await backUp({ rows: shop.rows, pool: shop.restorer })
    await shop.pass(2 * minutes)
    await shop.start()
    await first()
    const sale = this.sales.at(-1)
    for (const each of await pay('restore')) if (this.random() < 0.3) this.takeBack(each)
    const repeated = [...shop.events]
    await this.deliver(reliable)
    await shop.wait(10 * minutes)
    await shop.replace()
    await restore()
    if (drawn.server === 'new') await this.#changeServer()
    await shop.pass(5 * minutes)
    shop.events.push(...repeated)
    if (drawn.restore === 'webhook') await this.deliver(reliable)
    if (drawn.restore === 'confirm') await this.confirm(sale)
    if (drawn.restore === 'reconcile') await shop.reconcile()
    await shop.start()
    await this.deliver()
  }
}

/** The successful payments of a sale, from Stripe's books. */
export function intentsOf({ id, seller }) {
  const session = seller.find('checkout.session', id)
  if (id.startsWith('pi_') || session?.payment_intent) return [session?.payment_intent ?? id]
  return seller
    .all('invoice_payment')
    .filter(({ invoice }) => invoice === (session?.invoice ?? id))
    .map(({ payment }) => payment.payment_intent)
}
