/** What an adapter's actions must do. Each runs once as usual, and once with its response lost. */
import { deepEqual, equal, ok, rejects } from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import type { Action } from '../../billing/calls/action-operations.ts'
import type { CurrentSubscription } from '../../billing/rules/actions.ts'
import type { MockSeller, Shop } from './conformance-shop.ts'

/** Does nothing for an adapter without actions, or a mock without a second monthly price. */
export async function checkActions(seller: MockSeller, shop: Shop): Promise<void> {
  if (seller.source.billing?.actions === undefined || seller.ids.other === undefined) return
  const prices = await shop.billing.prices()
  deepEqual(
    prices.slice(0, 2).map(({ price, interval }) => [price, interval]),
    [
      [seller.ids.once, null],
      [seller.ids.monthly, 'month'],
    ],
  )
  for (const isLost of seller.loseResponse ? [false, true] : [false]) {
    const act = async (what: string, run: (key: string) => Promise<Action>): Promise<boolean> => {
      const key = randomUUID()
      seller.loseResponse?.(isLost)
      const action = await run(key).catch(unlessUnsupported)
      seller.loseResponse?.(false)
      if (action === undefined) return false
      equal(action.status, 'done', `${what}: got ${JSON.stringify(action)}`)
      deepEqual(await run(key), action, `${what} happens once per key`)
      return true
    }
    await checkRefunds(seller, shop, act, isLost)
    await checkCommands(shop, act)
  }
  await checkOptions(seller, shop)
  await checkStates(seller, shop)
  await checkDeclinedCard(seller, shop)
}

/** Runs an action twice under one key. False if the provider cannot do it. */
type Act = (what: string, run: (key: string) => Promise<Action>) => Promise<boolean>

function unlessUnsupported(error: { readonly code?: string }): undefined {
  if (error.code !== 'HKL_BILLING_UNSUPPORTED') throw error
  return undefined
}

async function checkRefunds(
  seller: MockSeller,
  shop: Shop,
  act: Act,
  isLost: boolean,
): Promise<void> {
  await shop.buy('once', 2)
  await shop.expect('a purchase grants', 2, 200)
  const [{ order = '', id = '' } = {}] = (await shop.billing.overview(shop.subject)).purchases
  const by = { order, reason: 'test', actor: 'test' }
  const { billing: adapter, calls } = seller.source
  const api = calls?.client('seller', AbortSignal.timeout(60_000))
  const sold = await adapter?.actions?.sale(api, { id, record: adapter.records.sales[0] ?? '' })
  // Nothing proves a partial refund where refunds have no ids, so an operator is asked.
  if (!isLost || sold?.refunds !== undefined) {
    ok(await act('a partial refund', (key) => shop.billing.refund({ ...by, key, amount: 500 })))
    await shop.expect('a partial refund is made once', 2, 150)
  }
  await rejects(shop.billing.refund({ ...by, key: randomUUID(), amount: 2001 }), /left to refund/)
  ok(await act('a refund of the rest', (key) => shop.billing.refund({ ...by, key })))
  await shop.expect('a refund of the rest takes everything', 0, 0)
}

async function checkCommands(shop: Shop, act: Act): Promise<void> {
  const { billing } = shop
  const subject = await shop.subscribe()
  const quote = await billing.quote({ subject, quantity: 5 }).catch(unlessUnsupported)
  ok(Math.abs((quote?.dueNow ?? 3000) - 3000) <= 10, 'the quote is the prorated difference')
  const sales = await shop.countSales()
  if (await act('more seats', (key) => billing.change({ subject, key, quantity: 5 }))) {
    await shop.expect('added seats apply', 5, 0)
    equal(await shop.countSales(), sales + 1, 'added seats are invoiced once')
  }
  if (await act('another product', (key) => billing.change({ subject, key, product: 'monthly' })))
    await shop.expect('another product keeps the quantity', 5, 500, 2)
  const { seats, tokens } = await shop.holdings()
  const scheduled = { subject, quantity: 1, when: 'period_end' } as const
  await act('a scheduled change', (key) => billing.change({ ...scheduled, key }))
  ok(await act('a cancellation', (key) => billing.cancel({ subject, key })))
  ok(await shop.expect('the period is kept', seats, tokens), 'access ends with the period')
  ok(await act('a resumption', (key) => billing.resume({ subject, key })))
  ok(!(await shop.expect('a resumption keeps access', seats, tokens)), 'access has no end')
  if (await act('an immediate end', (key) => billing.cancel({ subject, key, when: 'now' })))
    await shop.expect('an immediate cancellation ends access', 0, tokens)
}

/** Only the options that the adapter lists. */
async function checkOptions(seller: MockSeller, shop: Shop): Promise<void> {
  const { supports = [] } = seller.source.billing?.actions ?? {}
  if (supports.length === 0) return
  const subject = await shop.subscribe()
  const sales = await shop.countSales()
  await shop.billing.cancel({ subject, key: randomUUID() })
  const change = async (quantity: number, more: object): Promise<void> => {
    const action = await shop.billing.change({ subject, key: randomUUID(), quantity, ...more })
    equal(action.status, 'done', `${JSON.stringify(more)}: got ${JSON.stringify(action)}`)
  }
  await change(3, { resume: true })
  ok(!(await shop.expect('a change can resume', 3, 0)), 'access has no end')
  for (const [index, prorate] of (['none', 'next_invoice'] as const).entries()) {
    if (!supports.includes(prorate)) continue
    await change(4 + index, { prorate })
    equal((await currentOf(seller, shop)).plan.quantity, 4 + index)
    await shop.settle()
    equal(await shop.countSales(), sales + 1, `prorate: '${prorate}' invoices nothing now`)
  }
}

/** Only for an adapter that reports a status. */
async function checkStates(seller: MockSeller, shop: Shop): Promise<void> {
  const states = {
    'past due': (id: string) => seller.renew(id, false),
    paused: seller.pause?.bind(seller),
    'set to pause': seller.schedulePause?.bind(seller),
  }
  for (const [state, enter] of Object.entries(states)) {
    if (enter === undefined) continue
    const subject = await shop.subscribe()
    const { id, status } = await currentOf(seller, shop)
    if (status === undefined) return
    enter(id)
    await shop.settle()
    if (state === 'past due') {
      const action = await shop.billing.change({ subject, key: randomUUID(), quantity: 1 })
      equal(action.status === 'refused' && action.code, 'unpaid', 'unpaid time is not credited')
    }
    const action = await shop.billing.cancel({ subject, key: randomUUID() })
    equal(
      action.status,
      'done',
      `a buyer who is ${state} can cancel: got ${JSON.stringify(action)}`,
    )
    const { ends, hasScheduledPause } = await currentOf(seller, shop)
    ok(ends !== 'never' && hasScheduledPause !== true, `a cancellation while ${state} holds`)
  }
}

/** The latest subject's subscription, as the adapter reports it. */
async function currentOf({ source }: MockSeller, shop: Shop): Promise<CurrentSubscription> {
  const [{ id = '' } = {}] = (await shop.billing.overview(shop.subject)).subscriptions
  const api = source.calls?.client('seller', AbortSignal.timeout(60_000))
  return source.billing?.actions?.subscription(api, id) as Promise<CurrentSubscription>
}

async function checkDeclinedCard(seller: MockSeller, shop: Shop): Promise<void> {
  if (!seller.declineCards) return
  const subject = await shop.subscribe()
  seller.declineCards()
  const action = await shop.billing.change({ subject, key: randomUUID(), quantity: 5 })
  ok(
    action.status === 'refused' ? action.code === 'declined' : action.status === 'needs_payment',
    `a failed payment is reported: got ${JSON.stringify(action)}`,
  )
  await shop.expect('unpaid seats give no access', 2, 0)
}
