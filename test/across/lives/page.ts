/** What a buyer does and reads on the billing page. */
import { isDeepStrictEqual } from 'node:util'
import { createBuyer, type BuyerOptions, type Choice } from 'hookledger/buyer'
import { minute, type Bill, type Subscription } from './books.ts'
import type { Life } from './life.ts'
import { demand } from './oracle/history.ts'
import type { Statement } from './oracle/statements.ts'
import { plans, priceOf, productOfFee, productsOf } from './script.ts'

interface Reply extends Statement, Record<'id' | 'code' | 'revision' | 'status', string> {
  readonly quantities: Record<string, number>
  readonly plan: { readonly order: string } | null
  readonly can: Record<string, boolean>
  readonly dueNow: number | null
}

const origin = 'https://app.example'

async function openPage(
  { app, subject }: Life,
  options: Pick<BuyerOptions, 'offers' | 'checkoutParams'>,
) {
  const authorize = () => ({ subject, canManage: true })
  const buyer = createBuyer(app, { prefix: '', pageUrl: origin, authorize, ...options })
  const send = async (path: string, init?: RequestInit) =>
    (await buyer.fetch(new Request(`${origin}/${path}`, init))).json() as Promise<Reply>
  const account = await send('account')
  const post = (path: string, body: object) =>
    send(path, {
      method: 'POST',
      headers: { origin, 'content-type': 'application/json' },
      body: JSON.stringify({ ...body, revision: account.revision }),
    })
  return { account, send, post }
}

/** The page with every plan and `support`. It manages the plan, whichever subscription is newer or healthier. */
async function openFullPage(life: Life) {
  const products = productsOf(life.history.shop, 0)
  const offer = (product: string) => ({
    product,
    prices: [products[product]!.ids['shop']!].flat().filter((id) => id !== productOfFee),
  })
  const units = { quantity: { min: 1, max: 50 }, addOns: { servers: { max: 3 } } }
  const page = await openPage(life, {
    offers: [...plans.map((plan) => ({ ...offer(plan), ...units })), offer('support')],
    checkoutParams: () => ({ customer_email: `${life.subject.replace(':', '')}@example.com` }),
  })
  const isPlan = page.account.plan?.order.endsWith(`:${life.running()!.id}`)
  demand(isPlan, 'the page manages another subscription', page.account)
  return page
}

export const readStatement = async (life: Life): Promise<Statement> =>
  (await openFullPage(life)).send('statement')

/** Buys `support` as a second subscription, which is sold only once. Returns its first bill. */
export async function buySupport(life: Life): Promise<Bill> {
  // Only the first webhook of a sale names its subject on Lemon Squeezy.
  if (life.history.shop.provider === 'lemon' && life.webhooks === 'lost') life.webhooks = undefined
  const choice = { product: 'support', price: priceOf('support', 'month').id }
  const before = life.books()
  const made = await (await openFullPage(life)).post('checkout', choice)
  demand(made.id, 'another group is not sold beside the plan', made)
  life.provider.pay(made.id, false, {})
  await life.settle()
  demand(life.support() && isDeepStrictEqual(life.books(), before), 'a purchase changed the plan')
  if (!life.isBehind) {
    const again = await (await openFullPage(life)).post('checkout', choice)
    demand(again.code === 'HKL_BILLING_SUBSCRIBED', 'a product is sold twice', again)
  }
  return life.beside.bills.at(-1)!
}

/** A button of the page acts on the plan, and leaves `support` alone. */
export async function actOnPage(
  life: Life,
  was: Subscription,
  action: 'change' | 'cancel' | 'resume',
  product?: string,
) {
  if (!life.support() || product === was.terms.plan) return
  const { beside, history } = life
  const { account, post } = await openFullPage(life)
  if (!account.can[action]) return
  const choice = product && { product, price: priceOf(product, was.terms.interval).id }
  const quote = choice && { dueNow: (await post('quote', choice)).dueNow ?? null }
  const result = await post(action, { ...choice, ...quote, key: life.key() })
  life.trace('result', result)
  const is = life.books().subscriptions.at(-1)!
  demand(isDeepStrictEqual(life.beside, beside), 'the page acted on another subscription', result)
  // A change has other reasons to be refused, which the library's calls are checked for.
  if (action === 'change' && result.status !== 'done') return
  const hasActed = product
    ? [is.terms.plan, is.next?.plan].includes(product)
    : (is.endsAt !== undefined) === (action === 'cancel')
  demand(hasActed, 'the page did not act on the plan', { result, is })
  if (action !== 'cancel') return
  history.isCanceled = true
  history.orderedSinceCancel.clear()
}

/** A member joins after the page has loaded, and leaves again. */
export async function checkoutOnPage(
  life: Life,
  { quantity = 1, ...choice }: Choice,
  params: Record<string, unknown>,
) {
  let members = quantity
  const offer = {
    product: choice.product,
    prices: [choice.price!],
    addOns: { servers: { max: 3 } },
    quantity: () => members,
  }
  const { account, post } = await openPage(life, { offers: [offer], checkoutParams: () => params })
  const request = { ...choice, shownQuantity: account.quantities[choice.product] }
  members++
  const stale = await post('checkout', request)
  demand(stale.code === 'HKL_BUYER_STALE', 'seats were sold that were not shown', stale)
  members--
  const made = await post('checkout', request)
  demand(made.id, 'the shown seats were not sold', made)
  return made
}

/** An older page offers the product as an upgrade. */
export async function chooseSupport(life: Life) {
  const before = life.running()
  if (!before || !life.history.shop.support) return
  const offers = [
    { product: before.terms.plan },
    {
      product: 'support',
      prices: [productsOf(life.history.shop, 0)['support']!.ids['shop']!].flat(),
    },
  ]
  const { post } = await openPage(life, { offers })
  const result = await post('change', { product: 'support', key: life.key(), dueNow: 1e7 })
  demand(
    result.code === 'HKL_BUYER_REFUSED' && isDeepStrictEqual(life.running(), before),
    'another group can replace the plan',
    result,
  )
}

/** Returns a check for after time has passed: until the stated date, the credits that end first are still there. */
export async function watchExpiry(life: Life) {
  const { shop, cardWorks } = life.history
  const of = life.running()
  const isPaidUp = life.books().bills.every(({ status }) => status === 'paid')
  if (!shop.expires || shop.paysBy || !cardWorks || !isPaidUp || of?.deferred) return undefined
  const read = async () => (await life.app.billing.account(life.subject)).credits['tokens']!
  const told = await read()
  return async () => {
    if (!told.expiring || Date.now() > Date.parse(told.expiresAt!) - minute) return
    const left = await read()
    demand(
      Date.parse(left.expiresAt!) <= Date.parse(told.expiresAt!) + minute,
      'credits ended before their stated date',
      { told, left },
    )
  }
}
