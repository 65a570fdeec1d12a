/** The end of some lives: the shop changes its provider, with the subscriber in whatever state the life has left. */
import { HookledgerError } from 'hookledger'
import { endSubscriptions } from '../../../src/billing/repairs/end-subscriptions.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { billsOf, day, hour, keptShare, paidUntil } from './books.ts'
import type { Books, Subscription } from './books.ts'
import type { Life } from './life.ts'
import type { Finding } from './oracle/findings.ts'
import { demand } from './oracle/history.ts'
import { isStripe, priceOf } from './script.ts'
import { openSeller } from './sellers.ts'
import { openStripe } from './stripe.ts'

/** Lemon Squeezy's periods are computed from an invoice's date. */
const slack = 4 * day

export async function changeProvider(life: Life, before: readonly Finding[]): Promise<void> {
  const { movesTo, movesBy, retires } = life.history.shop
  if (movesTo === undefined) return
  const shop = { provider: movesTo }
  life.announced = []
  life.next = await (isStripe(shop) ? openStripe : openSeller)(shop)
  await life.deploy('same')
  await life.pass(hour)
  const old = life.running()
  if (old && movesBy === 'import') await moveByImport(life, old)
  if (old && movesBy === 'checkout') await moveByCheckout(life, old)
  await judge(life, before)
  if (old && life.history.shop.chargesBack && (await chargeBack(life, old))) return
  if (retires) await retire(life, before)
  const last = Math.max(Date.now(), old?.periodEnd ?? 0)
  await life.pass(last + 10 * day - Date.now())
  await judge(life, before)
}

/** A cancellation of an unpaid or paused subscription ends it at once. */
async function cancel(life: Life, { id }: Subscription): Promise<boolean> {
  const request = { subject: life.subject, subscription: id, key: life.key() }
  const { status } = await life.app.billing.cancel(request)
  await life.settle()
  return status === 'done'
}

async function moveByImport(life: Life, old: Subscription): Promise<void> {
  const isPaid = paidUntil(life.books(), old) > Date.now() + 2 * day
  if (old.status !== 'active' || old.endsAt || !isPaid) return
  life.next!.importSubscription(old, life.app.billing.tag(life.subject))
  await life.settle()
  await life.pass(hour)
  const open = await life.reconcile()
  demand(open.some(isTwice), 'two subscriptions that renew are not reported', open)
  await cancel(life, old)
}

async function moveByCheckout(life: Life, running: Subscription): Promise<void> {
  const { plan, interval, quantity } = running.terms
  const checkout = () =>
    life.app.billing
      .checkout({
        ...{ subject: life.subject, source: 'next', successUrl: 'https://app.example/paid' },
        ...{ product: plan, price: priceOf(plan, interval).id, quantity },
        params: { customer_email: 'moved@example.com' },
        skipTrial: life.history.shop.movesTo === 'paddle',
      })
      .catch((error: unknown) => {
        if (error instanceof HookledgerError) return error
        throw error
      })
  const isPaying = running.status === 'active' && paidUntil(life.books(), running) > Date.now()
  if (isPaying && !running.endsAt)
    demand((await checkout()) instanceof Error, 'a checkout opened beside a renewing subscription')
  if (!(await cancel(life, running))) return
  const opened = await checkout()
  demand(!(opened instanceof Error), 'a canceled subscriber cannot move', String(opened))
  life.next!.pay((opened as { id: string }).id, false, {})
  await life.settle()

  const books = life.books()
  const old = books.subscriptions.find(({ id }) => id === running.id)!
  const [moved] = life.next!.books().subscriptions
  const freeUntil = moved!.status === 'trialing' ? moved!.periodEnd : 0
  const bills = billsOf(books, old)
  const paid = bills.filter((bill) => keptShare(bill) > 0 && bill.dispute !== 'open')
  const lines = paid.flatMap((bill) => bill.lines).filter(({ kind }) => kind !== 'trial')
  const mostMs = paid.some((bill) => bill.lines.length === 0)
    ? old.periodEnd
    : Math.max(0, ...lines.map(({ end }) => end))
  demand(freeUntil <= mostMs + slack, 'free days that nothing has paid', { freeUntil, mostMs })
  const isPlain = bills.every((bill) => bill.refunded === 0 && !bill.dispute && bill.lines[0])
  const leastMs =
    isPlain && old.status === 'active' ? Math.min(paidUntil(books, old), old.endsAt!) : 0
  if (leastMs > Date.now() && life.history.shop.movesTo !== 'paddle')
    demand(freeUntil >= leastMs - hour, 'a move charges for paid time', { freeUntil, leastMs })
}

/** A mover has no access once the only payment for the present time is charged back. Returns whether there was one. */
async function chargeBack(life: Life, old: Subscription): Promise<boolean> {
  const { subscriptions, bills } = life.next!.books()
  const [bill, ...others] = billsOf(life.books(), old).filter(({ lines }) =>
    lines.some(({ end }) => end > Date.now() + day),
  )
  const isPlain = bill?.status === 'paid' && bill.due > 0 && bill.due === bill.total
  if (!isPlain || bill.refunded > 0 || bill.dispute || others.length > 0) return false
  if (!subscriptions[0] || bills.some(({ total }) => total > 0)) return false
  life.provider.dispute(bill, 'open')
  await life.settle()
  const disputed = life.books().bills.find(({ id }) => id === bill.id)!
  if (disputed.dispute === 'open') life.provider.dispute(bill, 'lost')
  await life.settle()
  const { entitlements } = await life.app.billing.access(life.subject)
  demand(!entitlements[subscriptions[0].terms.plan], 'a mover keeps time that was charged back')
  return true
}

async function retire(life: Life, before: readonly Finding[]): Promise<void> {
  const held = async () =>
    JSON.stringify((await life.app.billing.access(life.subject)).entitlements)
  const [had, old] = [await held(), life.running()]
  life.isRetired = true
  await life.deploy('same')
  await life.pass(hour)
  const isReported = (await life.reconcile()).some(({ kind }) => kind === 'source_removed')
  const renews = [old, life.support()].some((each) => each && !each.endsAt)
  demand(isReported || !renews, 'a removed source is not reported')
  demand(!isReported || old || life.support(), 'false alarm (source_removed)')
  if (old?.status === 'active' && old.periodEnd > Date.now() + day && !old.endsAt)
    demand((await held()) === had, 'the removal of a source has changed access')
  const apply = { reason: 'a random life', actor: 'owner' }
  await endSubscriptions(partsOf(life.app), { problem: 'source_removed', apply })
  if (old?.status === 'active' && old.periodEnd > Date.now() + day && !old.endsAt)
    demand((await held()) === had, 'the repair has ended paid time')
  await judge(life, before)
}

const isTwice = ({ kind }: Finding): boolean => kind === 'paid_twice'

/** The longest time for which both sources have kept the whole payment of a period, or any of it. */
function overlapMs(old: Books, next: Books, isWhole: boolean): number {
  const periods = ({ bills }: Books) =>
    bills
      .filter(
        (bill) => bill.total > 0 && keptShare(bill) > 0 && (!isWhole || keptShare(bill) === 1),
      )
      .flatMap(({ lines }) => lines)
      .filter(
        ({ kind, price }) =>
          price.kind === 'plan' && (kind === 'period' || (!isWhole && kind !== 'trial')),
      )
  // A change of the interval has credited the earlier period.
  const present = (line: { end: number }) =>
    !isWhole || old.subscriptions.some(({ periodEnd }) => Math.abs(periodEnd - line.end) < hour)
  const overlaps = periods(old)
    .filter(present)
    .flatMap((a) => periods(next).map((b) => Math.min(a.end, b.end) - Math.max(a.start, b.start)))
  return Math.max(0, ...overlaps)
}

async function judge(life: Life, before: readonly Finding[]): Promise<void> {
  await life.pass(hour)
  const open = await life.checkCover()
  const [old, next] = [life.books(), life.next!.books()]
  const [moved] = next.subscriptions
  const { entitlements } = await life.app.billing.access(life.subject)
  if (moved) demand(entitlements[moved.terms.plan], 'a subscriber who has moved has no access')
  if (overlapMs(old, next, true) > 3 * day + hour)
    demand(open.some(isTwice), 'time that was paid twice is not reported', open)
  const isUnsure = old.bills.some(({ lines }) => lines.length === 0)
  const causes: Record<string, unknown> = {
    source_silent: true,
    beyond_reach: true,
    paid_twice:
      moved &&
      (isUnsure ||
        overlapMs(old, next, false) > 3 * day - hour ||
        !(life.running()?.endsAt ?? !life.running())),
    refunded_but_running: old.bills.some(({ refunded, dispute }) => refunded > 0 || dispute),
    // The move's cancellation can lose a deferred proration.
    money_forfeited: life.history.endangered.has('proration') || life.history.lost.has('proration'),
  }
  for (const { kind, evidence } of open)
    demand(
      causes[kind] || before.some((each) => each.kind === kind),
      `false alarm (${kind})`,
      evidence,
    )
}
