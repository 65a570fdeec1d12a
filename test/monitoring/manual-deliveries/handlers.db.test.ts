// @module-tag slow
// @module-tag isolated
/** An answer for a handler, an order's other ids, and the questions of a terminal. */
import { PassThrough } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import {
  alarms,
  booked,
  broken,
  fix,
  give,
  openBilling,
  replayHandler,
  withHandler,
} from './apps.ts'

const { open } = useTable()
const retrying = { limits: { partitionsAheadDays: 1, maxAttempts: 10, firstRetryMs: 30_000 } }
const reason = 'a ticket'

async function expectLasting(shop, money) {
  await fix(shop)
  await shop.pass(day + hour)
  expect([await shop.money(), await alarms(shop)]).toEqual([money, []])
}

async function pageOfFailing(shop) {
  const [{ id }] = await shop.rows(
    `select event_id as id from hookledger.inbox_events join hookledger.inbox_delayed using (event_key)`,
  )
  const [{ source }] = await shop.rows(
    `select concat_ws(':', provider, provider_account, environment) as source from hookledger.sources where provider = 'stripe'`,
  )
  return `/events/${source}/${id}`
}

it.each([
  ['', { ada: { served: 1 } }],
  ['replay --failed --include-settled', { ada: { served: 2 } }],
])('stops a handler that is still retried, in the form that %j overrides', async (line, money) => {
  const shop = await open({ kind: 'handlers', serve: broken, options: retrying })
  const { paymentIntent } = await shop.buy('ada')
  await shop.deliver()
  await shop.serveByHand('ada')
  expect((await shop.cli(`payments delivered ${paymentIntent}`)).stderr).toContain(
    'its event is settled',
  )
  await fix(shop)
  if (line) await shop.cli(line)
  await expectLasting(shop, money)
})

it('lets the page of a retried event skip only its handler', async () => {
  const shop = await openBilling(open, {
    handler: broken,
    options: (each) => ({ ...withHandler(each), ...retrying }),
  })
  const { id } = await shop.buy('ada', 'pack')
  await shop.deliver()
  const [api, page] = [await shop.api(), await pageOfFailing(shop)]
  expect([(await api.get(page)).handler_fails, await api.get(`${page}/sale`)]).toEqual([
    true,
    { sale: `stripe:sale:${id}` },
  ])
  expect(await api.post(`${page}/delivered`, { reason })).toEqual({ changed: true })
  expect(await api.post(`${page}/delivered`, { reason })).toEqual({ changed: false })
  expect([
    (await api.get(page)).handler_fails,
    await shop.rows('select from hookledger.hand_deliveries'),
  ]).toEqual([false, []])
  expect(await shop.money()).toEqual({ ada: { served: 1, tokens: 500 } })
  await expectLasting(shop, { ada: { served: 1, tokens: 500 } })
})

it('takes back the answers for a handler and for its sale separately', async () => {
  const shop = await openBilling(open, { handler: broken, options: withHandler })
  const { id } = await shop.buy('ada', 'pack')
  await shop.deliver()
  await shop.cli(`payments delivered ${id} --handler --myself`)
  await expectLasting(shop, {})
  await shop.cli(`payments delivered ${id} --undo`)
  await expectLasting(shop, { ada: { served: 1, tokens: 500 } })
  await replayHandler(shop)
  await expectLasting(shop, { ada: { served: 1, tokens: 500 }, handler: { served: 1 } })
})

it('finds the handler of a failing row’s checkout, although only its payment has the tag', async () => {
  const shop = await open({ kind: 'rows', serve: broken, handler: broken, options: withHandler })
  for (const buyer of ['ada', 'bob']) await shop.buy(buyer)
  await shop.deliver()
  for (const each of ['ada', 'handler']) await shop.serveByHand(each)
  await shop.rows(`update shop.carts set state = 'paid' where id = 'ada'`)
  await shop.cli('payments delivered ada --myself --handler')
  await expectLasting(shop, { ada: { served: 1 }, bob: { served: 1 }, handler: { served: 2 } })
})

it('accepts the number of an order, unless that is the id of another row', async () => {
  const rows = `select *, case id when 'ada' then 'A-7' when 'bob' then 'eve' end as number from shop.carts`
  const shop = await open({
    kind: 'rows',
    serve: broken,
    orders: { rows, columns: { number: 'number' } },
  })
  for (const buyer of ['ada', 'bob', 'eve']) await shop.buy(buyer)
  await shop.deliver()
  expect(
    JSON.parse((await shop.cli('payments delivered A-7,eve --json')).stdout).sales.sort(),
  ).toEqual(['ada', 'eve'])
  expect(await booked(shop)).toBe(2)
  for (const row of ['ada', 'eve']) await shop.markRow(row)
  await expectLasting(shop, { bob: { served: 1 } })
})

it('keeps the answer for a payment when that for its checkout is taken back', async () => {
  const shop = await open({ kind: 'rows' })
  const fault = shop.stripe.fault({
    respond: { status: 401, body: { error: { type: 'invalid_request_error' } } },
  })
  const { id, paymentIntent } = await shop.buy('ada')
  await shop.cli(`payments delivered ${id} --unknown`)
  await shop.cli(`payments delivered ${paymentIntent} --unknown`)
  await shop.pass(11 * minute)
  expect((await shop.cli(`payments delivered ${id} --undo`)).stderr).toContain(
    `${paymentIntent} still covers`,
  )
  fault.remove()
  await shop.markRow('ada')
  await shop.cli('reconcile')
  await expectLasting(shop, {})
})

/** Types one line for each question, and returns all that was printed. */
async function atTerminal(shop, line, typed) {
  const keyboard = Object.assign(new PassThrough(), { isTTY: true })
  let asked = ''
  const spies = [
    vi.spyOn(process, 'stdin', 'get').mockReturnValue(keyboard),
    vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
      asked += text
      if (/(: |\? )$/.test(text)) keyboard.write(`${typed.shift()}\n`)
      return true
    }),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  const { stdout, stderr } = await shop.cli(line, { tty: true, mayFail: true })
  return asked + stdout + stderr
}

it.each([
  [[''], /Remind me.*Already delivered.*dismissed until/s, { ada: { served: 1, tokens: 700 } }],
  [
    ['2', '1', '200'],
    /gives 500 tokens.*200 tokens \(ticket\).*1\. Give the rest/s,
    { ada: { tokens: 500 } },
  ],
  [['2', '2'], /will not get 500 tokens/, { ada: { tokens: 200 } }],
  [['2', '1', ''], /nothing was changed/, { ada: { served: 1, tokens: 700 } }],
])(
  'asks at a terminal instead of settling a sale, where the owner types %j',
  async (typed, printed, money) => {
    const shop = await openBilling(open, { serve: broken })
    await shop.buy('ada', 'pack')
    await shop.deliver()
    await give(shop, 200)
    const [{ id }] = await shop.findings()
    expect(await atTerminal(shop, `problems dismiss ${id} --reason seen`, typed)).toMatch(printed)
    await fix(shop)
    expect(await shop.money()).toEqual(money)
  },
)

it('does not call the failing payment of a row untagged because its checkout is', async () => {
  const shop = await open({ kind: 'rows', serve: broken })
  const { paymentIntent } = await shop.buy('ada')
  await shop.deliver()
  const { stdout } = await shop.cli(`explain ${paymentIntent}`)
  expect(stdout).toMatch(/^fulfill fails/)
  expect(stdout).not.toContain('the payment has no')
})
