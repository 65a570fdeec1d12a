/** What a buyer does and reads on the billing page. */
import { isDeepStrictEqual } from 'node:util'
import { createBuyer, type BuyerOptions, type Choice } from 'hookledger/buyer'
import { minute } from './books.ts'
import type { Life } from './life.ts'
import { demand } from './oracle/history.ts'
import { productsOf } from './script.ts'

type Reply = Record<'id' | 'code' | 'revision', string> & { quantities: Record<string, number> }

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
  return { account, post }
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
