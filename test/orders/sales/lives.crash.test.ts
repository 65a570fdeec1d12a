/**
 * Random sales, with repeated, reordered and lost webhooks, through a switch, a restore, a rollback and kills.
 * `HOOKLEDGER_ROUND` selects the seed, and `HOOKLEDGER_LIVES` the number of ordinary lives.
 */
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { dismissFinding } from '../../../src/reconciliation/findings/actions.ts'
import { backUp } from '../../support/back-up.ts'
import { startScript } from '../../support/failpoint-process.ts'
import { seededRandom } from '../../support/seeded-random.ts'
import { club, ebook, useSalesShop } from './scene.ts'
import { withoutCreates } from './shop.ts'

const open = useSalesShop()
const worker = fileURLToPath(new URL('worker.ts', import.meta.url))
const random = seededRandom(Number(process.env['HOOKLEDGER_ROUND'] ?? 1))
const pick = (...choices) => choices[Math.floor(random() * choices.length)]
const minutes = 60_000

/** Each begins a sale, and returns the function that pays it. That returns the ids of the sales and their payments. */
function kindsOf(shop, seller, metadata) {
  const paying = (invoice) =>
    seller
      .all('invoice_payment')
      .filter((each) => each.invoice === invoice)
      .map(({ payment }) => payment.payment_intent)
  const session = (options, buyer?, finish?) => () => {
    const { id } = seller.createSession({ lines: ebook, metadata, ...options })
    if (finish) seller.completeSession(id, buyer)
    return () => {
      ;(finish ?? seller.completeSession)(id)
      const { payment_intent: intent, invoice } = seller.find('checkout.session', id)
      return { id, intents: intent ? [intent] : paying(invoice) }
    }
  }
  const invoice =
    (pay, create = () => shop.invoice({ metadata }, seller)) =>
    () => {
      const id = create()
      return () => (pay(id), { id, intents: paying(id) })
    }
  const inParts = (id) => {
    for (const amount of [900, 4000])
      seller.attachPayment(
        id,
        seller.payPaymentIntent(seller.createPaymentIntent({ amount }).id).id,
      )
  }
  const failedRenewal = () => {
    // The checkout's metadata wins, so only the renewal is a sale of this shop.
    const { subscription } = shop.buy(
      { lines: club, metadata: { declined: 'yes' }, subscriptionMetadata: metadata },
      {},
      seller,
    )
    return seller.renewSubscription(subscription, { outcome: 'failed' }).latest_invoice
  }
  return {
    checkout: session({}),
    receipt: session({ invoiceCreation: true }),
    free: session({ coupon: 'FREE', invoiceCreation: pick(true, false) }),
    member: session({ lines: club }),
    trial: session({ lines: club, trialDays: 7 }),
    debit: session({}, { outcome: 'unpaid' }, seller.asyncPaymentSucceeded),
    capture: session({ manualCapture: true }, {}, seller.captureSession),
    invoice: invoice(seller.payInvoice),
    parts: invoice(inParts),
    renewal: invoice(seller.payInvoice, failedRenewal),
    bare() {
      const { id } = seller.createPaymentIntent({ amount: 700, metadata })
      return () => (seller.payPaymentIntent(id), { id, intents: [id] })
    },
  }
}

/** What the test expects follows from what it did at Stripe, and uses none of the rules. */
class Lives {
  sales = []
  constructor(shop) {
    this.shop = shop
  }

  begin(period, who = pick('own', 'own', 'own', 'ann', 'ann', 'copy', 'declined')) {
    const { stripe } = this.shop
    const seller =
      who === 'ann'
        ? stripe.forAccount('acct_ann')
        : who === 'copy'
          ? stripe.forAccount('acct_bob')
          : stripe
    const metadata = { own: {}, declined: { declined: 'yes' } }[who] ?? { seller: 'acct_ann' }
    const [kind, begin] = pick(...Object.entries(kindsOf(this.shop, seller, metadata)))
    const pay = begin()
    return () => {
      const sale = pay()
      const kept = sale.intents.reduce(
        (sum, id) => sum + seller.find('payment_intent', id).amount_received,
        0,
      )
      this.sales.push({ ...sale, kind, who, period, seller, kept })
    }
  }

  takeBack(sale = pick(...this.sales)) {
    const {
      seller,
      intents: [paymentIntent],
    } = sale
    if (paymentIntent === undefined || sale.fate) return
    const whole = seller.find('payment_intent', paymentIntent).amount_received
    sale.fate = pick('refunded', 'partly', 'lost', 'won')
    const amount = { partly: 100, won: 0 }[sale.fate] ?? whole
    if (sale.fate === 'lost' || sale.fate === 'won')
      seller.closeDispute(seller.openDispute({ paymentIntent }).id, sale.fate)
    else seller.refund({ paymentIntent, amount })
    sale.kept -= amount
  }

  /** Stores the events in any order. Some come twice, and `copies` decides whether some are lost. */
  store(...copies) {
    const events = this.shop.events
      .splice(0)
      .filter(({ type }) =>
        /^(payment_intent\.(?!cr)|checkout|refund|charge\.(ref|dis)|invoice\.paid)/.test(type),
      )
    const sent = events.flatMap((event) =>
      Array.from({ length: pick(...copies) }, () => [random(), event]),
    )
    return this.shop.store(sent.sort(([a], [b]) => a - b).map(([, event]) => event))
  }

  async check() {
    const { rows } = this.shop
    const orders =
      await rows(`select order_id as id, state, (select count(*)::integer from shop.delivered where id = order_id and sale = id) as delivered,
      (select state || ' ' || kept from shop.told where id = order_id order by number desc limit 1) as told from orders`)
    const findings = await rows(
      `select kind, order_id as id, evidence from findings where state = 'open'`,
    )
    const ids = this.sales.map(({ id }) => id)
    expect([...orders, ...findings].filter(({ id }) => !ids.includes(id))).toEqual([])
    for (const { id, kind, who, period, kept, fate } of this.sales) {
      const order = orders.find((each) => each.id === id)
      const open = findings
        .filter((each) => each.id === id)
        .map((each) => each.kind)
        .join()
      const seen = `${order?.state ?? 'none'} ${order?.delivered ?? 0} ${open}`.trim()
      const isGone = fate !== undefined && kept === 0
      let allowed = ['paid 1']
      if (who === 'declined' || period === 'before') allowed = ['none 0']
      else if (who === 'copy') allowed = ['none 0 foreign_account', ...(isGone ? ['none 0'] : [])]
      else if (period !== 'ordinary') allowed = [isGone ? `${fate} 0` : 'held 0 payment_held']
      else if (isGone) allowed = [`${fate} 0`, `${fate} 1`]
      // Money that went back before the sale was decided leaves it short.
      else if (fate !== undefined && fate !== 'won') allowed.push('held 0 payment_held')
      const life = `${period} ${who} ${kind} ${fate}`
      expect.soft(allowed, `${life}: ${seen}`).toContain(seen)
      if (order) expect.soft(order.told, life).toBe(`${order.state} ${kept}`)
    }
    await this.shop.expectAudited()
  }
}

it('fulfills each accepted sale once, or reports it', async () => {
  const own = { accounts: true, createsFrom: new Date(Date.now() - 30 * minutes) }
  const shop = await open(own)
  const lives = new Lives(shop)
  const count = Number(process.env['HOOKLEDGER_LIVES'] ?? 40)
  const some = (period) => Array.from({ length: count / 5 }, () => lives.begin(period))
  shop.agoMs = 40 * minutes
  for (const pay of some('before')) pay()
  const begun = some('switch')
  shop.agoMs = 25 * minutes
  for (const pay of begun) pay()
  await lives.store(0, 1, 1, 2).then(shop.work)

  shop.agoMs = 2000
  for (let life = 0; life < count; life++) {
    const pay = lives.begin('ordinary')
    if (random() < 0.3) await lives.store(0, 1, 1, 2).then(shop.work)
    pay()
    if (random() < 0.4) lives.takeBack(pick(undefined, lives.sales.at(-1)))
  }
  await lives.store(0, 1, 1, 2).then(shop.work)
  await shop.reconcile()

  await shop.deploy({
    ...withoutCreates,
    accounts: true,
    rows: 'select *, null as account from shop.carts',
  })
  for (const pay of some('rollback')) {
    pay()
    lives.takeBack()
  }
  await lives.store(1, 2).then(shop.work)
  await shop.reconcile()
  await shop.deploy(own)
  await shop.reconcile()
  await shop.reconcile()
  await lives.check()

  // The backup has some of these sales as waiting events. All are fulfilled before the restore removes that.
  const fence = shop.parts.fence()
  await fence.look()
  for (const pay of some('restore')) pay()
  await lives.store(0, 1)
  const restore = await backUp(shop)
  const fulfillments = async () => (await shop.rows('select from shop.delivered')).length
  const backedUp = await fulfillments()
  for (const pay of some('restore')) {
    pay()
    lives.takeBack()
  }
  await lives.store(1).then(shop.work)
  await fence.look()
  expect(await fulfillments()).toBeGreaterThan(backedUp)
  await restore()
  const wentBack = await fence.look()
  expect(wentBack).toMatchObject({ lost: true })
  onTestFinished(() => shop.rows('delete from incarnations where lost'))
  await shop.work()
  await shop.reconcile()
  const by = { reason: 'reconciled', actor: 'ada' }
  await dismissFinding(
    shop.parts.database(),
    wentBack.findingId,
    new Date(Date.now() + 60 * minutes),
    by,
  )
  await shop.reconcile()
  await lives.check()
}, 280_000)

it('fulfills each sale once if a worker is killed at any of its steps', async () => {
  const own = { accounts: true, createsFrom: new Date(0) }
  const shop = await open(own)
  const lives = new Lives(shop)
  // The batches of a sale announce it, request its fetch, store its events, and fulfill it.
  const commits = [1, 2, 3, 4].map((batch) => `${pick('W6', 'W7')}:${batch}:kill`)
  for (const step of [...commits, `${pick('G2', 'G4', 'G5')}:1:kill`, 'creates', 'fulfill']) {
    for (const who of ['own', 'ann']) lives.begin('ordinary', who)()
    await lives.store(1)
    const [plan, fatal] = step.includes(':') ? [step] : ['', step]
    const victim = await startScript(
      worker,
      { ...own, url: shop.url, access: shop.access, fatal },
      plan,
    )
    onTestFinished(() => victim.end())
    expect((await victim.exited).signal, step).toBe('SIGKILL')
    const pending = async () => {
      await shop.rows(
        'update fetches set leased_until = now(), due_at = now() where leased_until is not null',
      )
      await shop.work()
      return shop.column(`select event_type from webhook_inbox where state = 'pending'`)
    }
    await expect.poll(pending, { timeout: 60_000 }).toEqual([])
  }
  await lives.check()
}, 280_000)
