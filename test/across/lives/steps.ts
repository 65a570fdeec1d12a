/** What can happen in a life. A step that does not fit the present state does nothing. */
import { isDeepStrictEqual } from 'node:util'
import { HookledgerError } from 'hookledger'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { partsOf } from '../../../src/hookledger.ts'
import {
  billsOf,
  day,
  hour,
  keptShare,
  minute,
  splitBooks,
  sum,
  withChoice,
  type Bill,
  type Subscription,
} from './books.ts'
import { subjects, type Life } from './life.ts'
import { restore, rollBack } from './mishaps.ts'
import {
  charged,
  checkAction,
  checkOffer,
  checkQuote,
  newBills,
  type Call,
  type Outcome,
} from './oracle/actions.ts'
import { demand } from './oracle/history.ts'
import { checkMonthlyLimit, checkTopUp } from './oracle/statements.ts'
import { actOnPage, buySupport, checkoutOnPage, chooseSupport } from './page.ts'
import { isStripe, priceOf, type Step } from './script.ts'
import { cancelPause, holdDraft, pauseUnpaid } from './unpaid.ts'

export type Act = (life: Life, step: Step) => unknown

const signed = { actor: 'support', reason: 'a random life' }
const credit = 'tokens'

const subscribed =
  (act: (life: Life, step: Step, running: Subscription) => unknown): Act =>
  (life, step) => {
    const running = life.running()
    return running && act(life, step, running)
  }

function thrown(error: unknown): Outcome {
  if (!(error instanceof HookledgerError)) throw error
  return { status: 'thrown', code: error.code, detail: error.message }
}

/** Makes a call under a new key, and repeats it while it is pending. */
async function call(
  life: Life,
  step: Step,
  send: (key: string) => Promise<Outcome>,
): Promise<Call> {
  const [before, key] = [life.books(), life.key()]
  let outcome = await send(key).catch(thrown)
  for (let round = 0; outcome.status === 'pending' && round < 3; round++) {
    await life.pass(11 * minute)
    await life.settle()
    outcome = await send(key).catch(thrown)
  }
  life.trace('result', outcome)
  return { step, outcome, before, after: splitBooks(life.provider.books()).main }
}

async function action(
  life: Life,
  step: Step,
  send: (key: string) => Promise<Outcome>,
): Promise<Call> {
  const { can } = await life.app.billing.account(life.subject)
  const made = await call(life, step, send)
  checkAction(made, life.history)
  checkOffer(made, life.history, can)
  return made
}

async function checkout(
  life: Life,
  subject: string,
  step: Step,
  request: { product: string; price?: string },
  isTrial = false,
): Promise<void> {
  // Only the first webhook of a sale names its subject on Lemon Squeezy.
  if (life.history.shop.provider === 'lemon' && life.webhooks === 'lost') life.webhooks = undefined
  const params = {
    customer_email: `${subject.replace(':', '')}@example.com`,
    ...life.provider.checkoutParams(step, request.product),
  }
  const isOnPage = life.history.shop.serverSeats && 'price' in request
  const { id } = isOnPage
    ? await checkoutOnPage(life, request, params)
    : await life.app.billing.checkout({
        subject,
        ...request,
        successUrl: 'https://app.example/paid',
        params,
      })
  await pay(life, id, step, isTrial)
  if (isOnPage)
    demand(life.running()!.terms.quantity === (step.quantity ?? 1), 'other seats were sold')
  checkPayer(life, subject, life.books().bills.at(-1)!)
}

/** On Stripe, webhooks are handled between the parts of a payment. */
async function pay(life: Life, id: string, step: Step, isTrial = false): Promise<void> {
  const { provider, history } = life
  if (history.shop.answers === undefined || life.webhooks) return provider.pay(id, isTrial, step)
  for (const _ of provider.payInSteps!(id)) await life.work()
}

/** Only the reference names the buyer. The app links the customer afterwards, as usage and changes require. */
async function subscribeByLink(life: Life, step: Step): Promise<void> {
  await pay(life, life.provider.openLink!('1', step), step)
  await life.settle()
  const { customer } = life.running()!
  const link = { source: 'shop', customer, subject: life.subject, ...signed }
  await life.app.linkCustomer(life.world.pool, link)
  life.payers.set(life.subject, customer)
}

function checkPayer(life: Life, name: string, { customer }: Bill): void {
  const [payers, subject] = [life.payers, life.remaining(name)]
  if (!payers.has(subject)) payers.set(subject, customer)
  demand(payers.get(subject) === customer, "another customer's card was charged", { subject })
}

function noteChange(life: Life, running: Subscription): void {
  if (billsOf(life.books(), running).some(({ status }) => status !== 'paid'))
    life.history.facts.add('changedUnpaid')
}

async function change(life: Life, step: Step, running: Subscription): Promise<void> {
  const {
    app: { billing },
    history,
    subject,
  } = life
  const { plan, interval } = withChoice(running.terms, step)
  const { quantity, servers, when, prorate, resume, endTrial, coupon } = step
  const request = {
    ...{ subject, quantity, when, prorate, resume, endTrial, coupon },
    ...(step.plan && { product: plan }),
    ...(step.interval && { product: plan, price: priceOf(plan, interval).id }),
    ...(servers !== undefined && { addOns: { servers } }),
  }
  noteChange(life, running)
  const [hadUnsentUsage, quotedAt] = [life.hasUnsentUsage, Date.now()]
  const quote = await billing.quote(request).catch(thrown)
  life.trace('quote', quote)
  let made = await action(life, step, (key) => billing.change({ ...request, key }))
  if ('dueNow' in quote && !hadUnsentUsage) checkQuote(made, quote, Date.now() - quotedAt)
  if (made.outcome.code === 'would_lose' && step.insists) {
    const allowLoss = made.outcome.losses!.map(({ kind }) => kind) as never
    made = await action(life, step, (key) => billing.change({ ...request, key, allowLoss }))
    demand(made.outcome.code !== 'would_lose', 'an accepted loss was refused', made.outcome)
  }
  if (made.outcome.status !== 'done') return
  if ('next' in quote && !quote.refusal)
    life.announce(quote.renews ? 'renewal' : 'charge', quote.next)
  for (const { kind } of made.outcome.losses ?? []) history.accepted.add(kind)
  if (made.outcome.losses?.some(({ kind }) => kind === 'schedule')) history.isNegotiated = false
  if (prorate === 'none') history.facts.add('unprorated')
  if (prorate && !endTrial)
    demand(charged(made) === 0, 'a deferred change charged now', made.outcome)
}

/** Runs something that may start a top-up, and checks the charges that follow. */
async function mayTopUp(life: Life, run: () => Promise<unknown>, isConsent = false): Promise<void> {
  const before = life.books()
  const balance = await life.app.billing.balance(life.subject, credit)
  await run()
  await life.settle()
  const bought = newBills({ before, after: life.books() }).filter(
    ({ status }) => status === 'paid' || status === 'pending',
  )
  demand(
    bought.length <= Number(life.topUps.has(life.remaining())),
    'a top-up had no consent',
    bought,
  )
  if (!bought[0] || life.history.facts.has('moved')) return
  checkMonthlyLimit(life.books(), life.history, bought[0])
  checkPayer(life, life.subject, bought[0])
  checkTopUp(bought[0], life.told)
  demand(
    !before.bills.some(({ dispute }) => dispute === 'open'),
    'a top-up charged during a dispute',
  )
  demand(
    isConsent || !life.isShortByReturn || balance >= 200,
    'a top-up bought returned credits again',
    { balance },
  )
}

const spend: Act = (life, step) =>
  mayTopUp(life, async () => {
    const {
      app: { billing },
      subject,
    } = life
    const balance = await billing.balance(subject, credit)
    const amount = Math.max(1, Math.floor(balance * (step.share ?? 1)))
    const request = { subject, credit, key: life.key(), amount }
    const { ok } = await (step.do === 'hold' ? billing.reserve(request) : billing.spend(request))
    demand(ok === amount <= balance, 'a spend contradicts the balance', { ok, amount, balance })
    if (ok && step.do === 'hold') await billing.settle(request)
    if (ok) life.history.facts.add('spent')
    if (!ok) return
    const spent = { ...request, at: Date.now() }
    life.history.spends.push(spent)
    life.repeats?.push(async () => {
      // Credits may have expired since.
      spent.amount = (await life.app.billing.spend(request)).ok ? amount : 0
      spent.at = Date.now()
    })
  })

/** Gives money back from a sale that a card paid, and notes whether that leaves the buyer short of credits. */
const returning =
  (act: (life: Life, step: Step, bill: Bill, amount: number) => unknown): Act =>
  async (life, step) => {
    const sales = life
      .books()
      .bills.filter(
        (bill) => keptShare(bill) > 0 && bill.due - bill.refunded >= 100 && !bill.dispute,
      )
    const bill = sales.at(-1 - ((step.nth ?? 0) % sales.length))
    if (!bill) return
    const isShort = async () => (await life.app.billing.balance(life.subject, credit)) < 200
    const wasShort = await isShort()
    await act(life, step, bill, Math.round((bill.due - bill.refunded) * (step.share ?? 1)))
    await life.settle()
    if (!wasShort && step.do !== 'dispute' && (await isShort())) life.isShortByReturn = true
  }

function dispute(life: Life, bill: Bill, status: 'open' | 'won' | 'lost'): void {
  life.provider.dispute(bill, status)
}

const allCredits = async ({ app }: Life): Promise<number> =>
  sum(await Promise.all(subjects.map((each) => app.billing.balance(each, credit))), Number)

function setCard(life: Life, works: boolean): void {
  life.history.cardWorks = works
  life.provider.setCard(works)
}

export const steps: Record<string, Act> = {
  async subscribe(life, step) {
    if (life.running()) return
    const { plan = 'pro', interval = 'month', quantity, servers } = step
    const request = {
      product: plan,
      price: priceOf(plan, interval).id,
      quantity,
      ...(servers && { addOns: { servers } }),
    }
    const isFirst = life.books().subscriptions.length === 0
    setCard(life, true)
    const { link, trial, euros } = life.history.shop
    if (isFirst && link && !trial && euros !== 'options' && interval === 'month')
      await subscribeByLink(life, step)
    else await checkout(life, life.subject, step, request, isFirst && interval === 'month' && trial)
    life.history.owners.set(life.running()!.id, life.subject)
  },
  chooseSupport,
  async addSupport(life, step) {
    if (!life.history.shop.support || life.support() || life.history.facts.has('moved')) return
    await steps['subscribe']!(life, step)
    setCard(life, true)
    await life.settle()
    // Reconciliation does not read the last few minutes, so a lost purchase needs time to be found.
    if (life.isBehind) await life.pass(hour).then(() => life.reconcile())
    checkPayer(life, life.subject, await buySupport(life))
  },
  pageChange: subscribed((life, { plan = 'max' }, running) => {
    noteChange(life, running)
    return actOnPage(life, running, 'change', plan)
  }),
  pageCancel: subscribed((life, _, running) => actOnPage(life, running, 'cancel')),
  pageResume: subscribed((life, _, running) => actOnPage(life, running, 'resume')),
  async pack(life, step) {
    const request = { product: 'pack', ...(isStripe(life.history.shop) && { saveCard: true }) }
    if (life.history.cardWorks)
      await checkout(life, step.byTeam ? subjects[1] : life.subject, step, request)
  },
  /** A buyer whose subscription has ended comes back instead. */
  change(life, step) {
    const running = life.running()
    return running ? change(life, step, running) : steps['subscribe']!(life, step)
  },
  /** Two members join at once. */
  race: subscribed(async (life, _, running) => {
    if (running.next) return
    const counts = [1, 2].map((more) => running.terms.quantity + more)
    noteChange(life, running)
    const outcomes = await Promise.all(
      counts.map((quantity) =>
        life.app.billing.change({ subject: life.subject, key: life.key(), quantity }).catch(thrown),
      ),
    )
    life.trace('results', outcomes)
    if (outcomes[1]!.status === 'done')
      demand(life.running()!.terms.quantity === counts[1], 'an older count won', outcomes)
  }),
  cancel: subscribed(async (life, step) => {
    const request = { subject: life.subject, when: step.when }
    const quote = await life.app.billing.quote({ ...request, cancel: true }).catch(thrown)
    life.trace('quote', quote)
    const { outcome } = await action(life, step, (key) =>
      life.app.billing.cancel({ ...request, key }),
    )
    if (outcome.status !== 'done') return
    if ('next' in quote && quote.dueNow === 0) life.announce('charge', quote.next)
    life.history.isCanceled = true
    life.history.orderedSinceCancel.clear()
  }),
  resume: subscribed((life, step) =>
    action(life, step, (key) => life.app.billing.resume({ subject: life.subject, key })),
  ),
  async report(life, { amount = 1000 }) {
    if (!life.history.shop.meter) return
    const running = life.running()
    const request = { subject: life.subject, meter: 'events', amount, key: life.key() }
    const result = await life.app.billing.report(request)
    life.trace('result', result)
    if (result.billable) life.repeats?.push(() => life.app.billing.report(request))
    demand((await life.app.billing.report(request)).replayed, 'a repeated report counted')
    if (running?.usageEnd && ['active', 'past_due'].includes(running.status))
      life.history.used += amount
    life.hasUnsentUsage = true
  },
  spend,
  hold: spend,
  async unspend({ app, history }) {
    const spent = history.spends.pop()
    if (spent) await app.billing.unspend({ subject: spent.subject, credit, key: spent.key })
  },
  setTopUp: subscribed((life) =>
    mayTopUp(
      life,
      async () => {
        await life.app.billing.setTopUp({
          subject: life.subject,
          credit,
          product: 'pack',
          below: 200,
          maxPerMonth: 3,
          actor: 'buyer',
        })
        life.topUps.add(life.remaining())
        life.isShortByReturn = false
      },
      true,
    ),
  ),
  /** A top-up is declined, and the app states the same rule again, as on each visit of its page. */
  repeatTopUp: subscribed(async (life, step) => {
    const { cardWorks } = life.history
    await steps['pack']!(life, step)
    await life.settle()
    await steps['setTopUp']!(life, step)
    setCard(life, false)
    const before = life.books()
    await spend(life, { do: 'spend', share: 1 })
    const declined = life.books()
    const tried = newBills({ before, after: declined })
    if (tried.length > 0 && tried.every(({ status }) => !['paid', 'pending'].includes(status))) {
      await steps['setTopUp']!(life, step)
      const again = newBills({ before: declined, after: life.books() })
      demand(again.length === 0, 'an unchanged rule tried a declined card again', again)
    }
    setCard(life, cardWorks)
  }),
  /** The owner syncs. Access and credits must still be what the kept money bought. */
  sync: (life) => syncBilling(partsOf(life.app), { apply: signed }),
  buy: subscribed(async (life, step) => {
    const made = await call(life, step, (key) => {
      const buy = () => life.app.billing.buy({ subject: life.subject, product: 'pack', key })
      life.repeats?.push(() => buy().catch(thrown))
      return buy()
    })
    const paid = newBills(made).filter(({ status }) => status === 'paid')
    demand(
      paid.length === Number(made.outcome.status === 'done'),
      'a purchase contradicts its result',
      made.outcome,
    )
    if (paid[0]) checkPayer(life, life.subject, paid[0])
    if (paid[0]) checkTopUp(paid[0], life.told)
  }),
  refund: returning(async (life, step, bill, amount) => {
    const { billing } = life.app
    const overviews = await Promise.all(subjects.map((subject) => billing.overview(subject)))
    const sale = overviews
      .flatMap(({ purchases, invoices }) => [...purchases, ...invoices])
      .find(({ id }) => id.split(/[:-]/).at(-1) === bill.id)
    if (!sale)
      return demand(bill.lines.length === 0, 'a sale is missing from the overview', {
        bill,
        overviews,
      })
    const { outcome, after } = await call(life, step, (key) =>
      billing.refund({ order: sale.order, key, ...signed, ...(step.share && { amount }) }),
    )
    const refunded = after.bills.find(({ id }) => id === bill.id)!.refunded - bill.refunded
    demand(
      Math.abs(refunded - (outcome.status === 'done' ? amount : 0)) <= 1,
      'a refund has the wrong amount',
      { outcome, amount, refunded },
    )
  }),
  dashboardRefund: returning((life, _, bill, amount) => life.provider.refund(bill, amount)),
  /** A refund fails an hour after its success. Support may then refund the same amount in the dashboard. */
  async failRefund(life, { byApp = false, again, ...step }) {
    const all = () =>
      life
        .books()
        .bills.flatMap((bill) => (bill.refunds ?? []).map((each) => ({ ...each, bill: bill.id })))
    const known = all().map(({ id }) => id)
    await steps[byApp ? 'refund' : 'dashboardRefund']!(life, step)
    const made = all().find(({ id }) => !known.includes(id))
    if (!made) return
    await life.pass(hour)
    life.provider.failRefund!(made.id)
    life.history.failedRefund = { ...made, isRequested: byApp, known }
    await life.settle()
    if (!again) return
    await life.pass(hour)
    life.provider.refund(
      life.books().bills.find(({ id }) => id === made.bill)!,
      made.amount,
    )
  },
  dispute: returning((life, _, bill) => bill.refunded === 0 && dispute(life, bill, 'open')),
  closeDispute(life, { won }) {
    const bill = life
      .books()
      .bills.find((each) => each.dispute === 'open' || (won && each.dispute === 'lost'))
    if (bill) dispute(life, bill, won ? 'won' : 'lost')
  },
  move: subscribed(async (life, _, { id }) => {
    if (life.history.mergedInto) return
    const to = subjects.find((subject) => subject !== life.subject)!
    const before = await allCredits(life)
    const moved = await life.app.billing.moveSubscription({ subscription: id, to, ...signed })
    life.trace('result', moved)
    demand((await allCredits(life)) === before, 'a move changed the sum of credits', {
      before,
      moved,
    })
    if (moved.customer && life.payers.get(life.subject) === moved.customer)
      life.payers.delete(life.subject)
    if (moved.customer && !life.payers.has(to)) life.payers.set(to, moved.customer)
    life.history.facts.add('moved')
    life.history.owners.set(id, (life.subject = to))
  }),
  /** The buyer goes on under the same name, which may be the one that was merged away. */
  async merge(life, { byTeam }) {
    if (life.history.mergedInto) return
    const [from, into] = byTeam ? subjects : [subjects[1], subjects[0]]
    const before = await allCredits(life)
    await life.merge(from, into)
    const after = await life.app.billing.balance(into, credit)
    demand(after === before, 'a merge changed the sum of credits', { before, after })
    const payer = life.payers.get(into) ?? life.payers.get(from)
    if (payer) life.payers.set(into, payer)
  },
  portalChange: subscribed((life, step, running) => {
    const target = withChoice(running.terms, step)
    if (isDeepStrictEqual(target, running.terms) || running.endsAt || running.status === 'paused')
      return
    noteChange(life, running)
    life.provider.change(running, target, step.prorate === 'next_invoice', step.prorate === 'none')
  }),
  portalCancel: subscribed(
    (life, _, running) => running.endsAt ?? life.provider.setCanceling(running, true),
  ),
  portalResume: subscribed((life, _, running) => {
    if (!running.endsAt) return
    life.history.facts.add('portalResume')
    life.provider.setCanceling(running, false)
  }),
  dashboardEnd: subscribed((life, _, running) => life.provider.end(running)),
  dashboardSchedule: subscribed((life, step, running) => {
    if (running.status !== 'active' || running.endsAt || running.next) return
    life.provider.schedule?.(running, step)
    life.history.isNegotiated = true
  }),
  extendTrial: subscribed(
    (life, _, running) => running.status === 'trialing' && life.provider.extendTrial?.(running),
  ),
  pause: subscribed(
    (life, _, running) =>
      running.status === 'active' && !running.endsAt && life.provider.pause?.(running),
  ),
  cancelPause,
  pauseUnpaid,
  holdDraft,
  chargeFee: subscribed(
    (life, _, running) =>
      life.history.shop.fee && running.status === 'active' && life.provider.chargeFee?.(running),
  ),
  /** The bank takes the newest payment of the plan back. */
  async chargeBack(life) {
    const bill = life.books().bills.findLast(({ subscription }) => subscription)
    if (bill?.status !== 'paid' || bill.due < 100 || bill.refunded > 0 || bill.dispute) return
    dispute(life, bill, 'open')
    await life.settle()
    if (life.books().bills.find(({ id }) => id === bill.id)!.dispute === 'open')
      dispute(life, bill, 'lost')
  },
  discountCustomer: subscribed((life, _, running) => life.provider.discountCustomer?.(running)),
  movePrice: subscribed((life, _, running) => life.provider.movePrice?.(running)),
  sendInvoice: subscribed((life, _, running) => life.provider.sendInvoice?.(running)),
  /** Support pauses collection, and ends the pause before any invoice is made. */
  pauseCollection: subscribed(async (life, _, running) => {
    life.provider.pauseCollection?.(running, true)
    await life.settle()
    await life.checkStatement()
    const request = { subject: life.subject, key: life.key() }
    const outcome = await life.app.billing.resume(request).catch(thrown)
    demand(outcome.status !== 'done', 'a paused subscription counts as resumed', outcome)
    life.provider.pauseCollection?.(running, false)
    life.announced = []
  }),
  declineCard: (life) => setCard(life, false),
  fixCard: (life) => setCard(life, true),
  wait: (life, { hours = 125 }) => life.pass(hours * hour),
  /** Waits until some hours after the next period of the plan or its usage has begun. */
  renewal: subscribed((life, { hours = 3 }, { periodEnd, usageEnd = Infinity }) => {
    const left = Math.min(periodEnd, usageEnd) - Date.now()
    return life.pass((left > 0 ? left + minute / 2 : 30 * day) + hours * hour)
  }),
  redeploy: (life) => life.deploy(),
  reconcile: (life) => life.checkCover(),
  restore: (life, step) => restore(life, step, steps),
  rollback: (life, step) => rollBack(life, step, steps),
  /** A renewal fails, a checkout collects its amount, and support refunds half of that. */
  collect: subscribed(async (life, step) => {
    setCard(life, false)
    await steps['renewal']!(life, step)
    const bill = life.books().bills.findLast(({ status, dueAt }) => status === 'failed' && !dueAt)
    if (bill) for (const _ of life.provider.collect!(bill)) await life.settle()
    setCard(life, true)
    await life.settle()
    if (bill) await steps['refund']!(life, { do: 'refund', share: 0.5 })
  }),
}
