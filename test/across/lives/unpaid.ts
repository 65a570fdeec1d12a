/** Steps about time that nobody pays for: drafts, pauses, fees and returned periods. */
import { billsOf, day, hour, paidUntil } from './books.ts'
import type { Life } from './life.ts'
import { demand } from './oracle/history.ts'
import { accessAfterReturns } from './oracle/returned.ts'
import { priceOf, type Step } from './script.ts'

const successUrl = 'https://app.example/paid'

/** The subscription, if it is active and nothing about it is open. */
function plain(life: Life) {
  const of = life.running()
  const isPlain =
    of?.status === 'active' &&
    !(of.endsAt || of.next || of.deferred || life.history.shop.meter || life.history.shop.paysBy) &&
    life.history.cardWorks &&
    billsOf(life.books(), of).every(({ status }) => status === 'paid')
  return isPlain ? of : undefined
}

/** Stripe's next renewal stays a draft for six days, and is then collected. */
export async function holdDraft(life: Life): Promise<void> {
  const of = plain(life)
  if (!of || !life.provider.setAdvancing) return
  await life.pass(of.periodEnd + hour / 2 - Date.now())
  const draft = life.books().bills.find(({ status }) => status === 'draft')
  if (!draft?.lines.some(({ kind }) => kind === 'period')) return
  await life.provider.setAdvancing(draft, false)
  await life.pass(6 * day)
  life.history.facts.add('activeUnpaid')
  const open = await life.checkCover()
  demand(
    open.some(({ kind }) => kind === 'access_unpaid'),
    'a draft is not reported',
    open,
  )
  await life.provider.setAdvancing(draft, true)
  await life.pass(2 * hour)
  life.history.pendingUntil.set(draft.id, Date.now())
  const left = (await life.reconcile()).filter(({ kind }) => kind === 'access_unpaid')
  demand(left.length === 0, 'a paid draft stays reported', left)
}

/** Stripe pauses the subscription when its renewal fails, and the buyer pays two days later. */
export async function pauseUnpaid(life: Life): Promise<void> {
  const of = plain(life)
  if (!of || !life.provider.pauseUnpaid) return
  life.provider.setCard(false)
  await life.pass(of.periodEnd + 3 * hour - Date.now())
  if (life.running()?.status === 'past_due') {
    life.provider.pauseUnpaid(of)
    await life.settle()
    await life.pass(2 * day)
    await life.checkCover()
    await life.checkHoldings()
    const { status, can } = await life.app.billing.account(life.subject)
    const mayPay = can.pay || life.history.facts.has('moved')
    demand(status === 'lapsed' && mayPay, 'a pause hides a failed payment', { status, can })
  }
  life.provider.setCard(true)
}

/** Support pauses within a period, and the buyer cancels in the app or the portal. */
export async function cancelPause(life: Life, { byApp }: Step): Promise<void> {
  const of = plain(life)
  if (!of || !life.provider.pauseNow) return
  const isReturned = billsOf(life.books(), of).some((bill) => bill.refunded > 0 || bill.dispute)
  const isPaid = !isReturned && paidUntil(life.books(), of) > Date.now() + 2 * day
  life.provider.pauseNow(of)
  await life.settle()
  const held = async () =>
    JSON.stringify((await life.app.billing.access(life.subject)).entitlements)
  const had = await held()
  if (byApp) await life.app.billing.cancel({ subject: life.subject, key: life.key() })
  else life.provider.setCanceling(of, true)
  await life.settle()
  await life.pass(day)
  await life.reconcile()
  if (isPaid) demand((await held()) === had, 'a cancellation took the paid time of a pause', had)
  await life.pass(Math.max(0, of.periodEnd - Date.now()) + 2 * day)
  await life.reconcile()
}

/**
 * The app takes a subscription for ended once its canceled period is refunded, and sells a new one. A life has one
 * plan at a time, so support then ends the old one at the provider.
 */
export async function leaveReturned(life: Life): Promise<void> {
  const of = life.running()
  if (!of?.endsAt || accessAfterReturns(life.books(), of) === 'stays') return
  const { plan, interval } = of.terms
  if (await life.app.billing.has(life.subject, plan)) return
  const request = { subject: life.subject, product: plan, price: priceOf(plan, interval).id }
  const params = { customer_email: 'again@example.com' }
  await life.app.billing.checkout({ ...request, successUrl, params })
  life.announced = []
  life.provider.end(of)
  await life.settle()
}
