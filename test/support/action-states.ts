/** Runs actions in the states of a simulated provider, and judges the next 70 days by money alone. */
import type { Billing } from 'hookledger'

/** What the provider's own records show for one subject. Amounts are minor units. */
export interface Money {
  /** All that the buyer has ever paid, before refunds. */
  paid: number
  /** What the seller has kept, or can still expect, for the present period. */
  kept: number
  /** What a cancellation may still collect: a draft, a debit under way or a sent invoice. */
  underWay?: number
  /** Prorations that wait for the next invoice. Negative for a credit. */
  accrued?: number
  /** The buyer's credit at the provider. */
  balance: number
  plan: { product: string; quantity: number }
  ended: boolean
  isEnding: boolean
  isPaused: boolean
  /** True if a coupon takes off the whole price. Its invoices grant credits like paid ones. */
  isFree?: boolean
}

/** The catalogue has `basic`, `pro`, `max` and `yearly` in one group, rising in price. Credits are `tokens`. */
export interface Driver {
  billing: Billing
  /** Each gives the subject a linked subscription of `pro`, in that state. */
  states: Record<string, (subject: string) => unknown>
  /** Delivers and processes the provider's events. */
  settle(): Promise<unknown>
  /** Lets time pass at the provider. Cards work again, and a buyer who stays pays what is open. */
  advance(days: number): unknown
  money(subject: string): Money | Promise<Money>
}

type Call = ['change' | 'cancel' | 'resume', Record<string, unknown>?]

/** Each is a sequence of calls, of which the last must win. */
export const actions: Record<string, Call[]> = {
  upgrade: [['change', { product: 'max' }]],
  downgrade: [['change', { product: 'basic' }]],
  'more seats': [['change', { quantity: 3 }]],
  'one seat': [['change', { quantity: 1 }]],
  'a new interval': [['change', { product: 'yearly' }]],
  'the present plan': [['change', { product: 'pro' }]],
  'a later downgrade': [['change', { product: 'basic', when: 'period_end' }]],
  'a downgrade without proration': [['change', { product: 'basic', prorate: 'none' }]],
  'a downgrade on the next invoice': [['change', { product: 'basic', prorate: 'next_invoice' }]],
  'an upgrade that resumes': [['change', { product: 'max', resume: true }]],
  'a later downgrade that resumes': [
    ['change', { product: 'basic', when: 'period_end', resume: true }],
  ],
  'an upgrade that ends the trial': [['change', { product: 'max', endTrial: true }]],
  cancel: [['cancel']],
  'cancel now': [['cancel', { when: 'now' }]],
  resume: [['resume']],
  'cancel, then resume': [['cancel'], ['resume']],
  'upgrade, then cancel': [['change', { product: 'max' }], ['cancel']],
  'a later downgrade, then an upgrade': [
    ['change', { product: 'basic', when: 'period_end' }],
    ['change', { product: 'max' }],
  ],
}

/** Every state with every action. */
export function pairsOf(states: readonly string[]): [state: string, action: string][] {
  return states.flatMap((state) =>
    Object.keys(actions).map((action) => [state, action] as [string, string]),
  )
}

/** Plays the pairs in one simulation, each with a subject of its own. Returns the faults, and each pair's result. */
export async function playPairs(driver: Driver, pairs: readonly [string, string][]) {
  for (const [at, [state]] of pairs.entries()) await driver.states[state](`buyer-${at}`)
  await driver.settle()
  const played = []
  for (const [at, [state, action]] of pairs.entries()) {
    const subject = `buyer-${at}`
    const start = { ...(await driver.money(subject)) }
    let last
    for (const [step, call] of actions[action].entries())
      last = await play(driver, subject, call, `${subject}-${step}`)
    played.push({ subject, name: `${state}: ${action}`, start, ...last })
  }
  await driver.settle()
  for (const each of played)
    each.after.tokens = await driver.billing.balance(each.subject, 'tokens')
  await driver.advance(70)
  const faults = []
  for (const each of played)
    for (const fault of faultsOf(each, await driver.money(each.subject)))
      faults.push(`${each.name} (${each.result}): ${fault}`)
  return { faults, results: Object.fromEntries(played.map(({ name, result }) => [name, result])) }
}

async function play(driver: Driver, subject: string, [method, options = {}]: Call, key: string) {
  const { billing } = driver
  const before = {
    ...(await driver.money(subject)),
    tokens: await billing.balance(subject, 'tokens'),
  }
  const thrown = (error) => {
    if (!/^HKL_BILLING_(INVALID|UNSUPPORTED)$/.test(error.code)) throw error
    return { status: 'throws', detail: error.message }
  }
  const preview =
    method === 'change' && (await billing.quote({ subject, ...options }).catch(thrown))
  const { status, code, detail } = await billing[method]({ subject, key, ...options }).catch(thrown)
  const after = { ...(await driver.money(subject)) }
  return { method, options, preview, status, detail, result: code ?? status, before, after }
}

function* faultsOf(
  { method, options, preview, status, result, detail, start, before, after },
  end: Money,
) {
  const same = (a, b) => a.product === b.product && a.quantity === b.quantity
  const charged = after.paid + (after.underWay ?? 0) - before.paid - (before.underWay ?? 0)
  const credited = after.balance - before.balance
  if (status === 'pending') yield 'it did not end'
  const promised = credited + Math.max(0, -(after.accrued ?? 0))
  if (promised > Math.max(0, before.kept)) yield `${promised} of balance for ${before.kept} kept`
  // A cancellation collects a drafted renewal, whose credits then arrive.
  const isDraftPaid = after.underWay < start.underWay && after.paid > start.paid
  if (
    charged <= 0 &&
    !isDraftPaid &&
    credited >= 0 &&
    after.tokens > before.tokens &&
    !before.isFree
  )
    yield 'credits without a payment'
  if (status === 'refused' || status === 'throws') {
    if (!detail) yield 'it names no next step'
    if (charged !== 0 || credited !== 0 || !same(before.plan, after.plan)) yield 'it had an effect'
    if (before.isEnding !== after.isEnding) yield 'it changed the cancellation'
    if (method === 'cancel' && status === 'refused') yield 'the buyer cannot leave'
    if (preview?.dueNow > 0 && ['unpaid', 'ending', 'paused'].includes(result))
      yield 'the preview has a price'
    return
  }
  if (method === 'cancel') {
    if (!end.ended) yield 'it still runs'
    if (end.paid - after.paid > (after.underWay ?? 0) + Math.max(0, after.accrued ?? 0))
      yield `${end.paid - after.paid} charged afterwards`
    if (after.ended && options.when !== 'now' && before.kept > 0 && !before.isPaused)
      yield 'paid time was cut'
    return
  }
  const stays = method === 'resume' || options.resume || !before.isEnding
  // A new yearly period outlasts the 70 days.
  const ends = end.ended || (end.isEnding && end.plan.product === 'yearly')
  if (ends === stays) yield stays ? 'it ended' : 'the cancellation was lost'
  if (method === 'resume') {
    if (after.isPaused) yield 'it is still paused'
    return
  }
  const wanted = {
    product: options.product ?? before.plan.product,
    quantity: options.quantity ?? before.plan.quantity,
  }
  const isNow = status === 'done' && options.when !== 'period_end'
  if (status === 'done' && !same(after.plan, isNow ? wanted : before.plan))
    yield `it has ${JSON.stringify(after.plan)}`
  if (!end.ended && !same(end.plan, wanted)) yield `it ends with ${JSON.stringify(end.plan)}`
  const isPreviewed = isNow && typeof preview.dueNow === 'number' && options.prorate === undefined
  if (isPreviewed && Math.abs(preview.dueNow - charged) > 10)
    yield `${charged} charged, ${preview.dueNow} previewed`
}
