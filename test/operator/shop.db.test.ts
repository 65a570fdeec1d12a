// @module-tag slow
// @module-tag isolated
/** What the owner of a shop does with a sale in the console, also when its payload is long gone. */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { parse } from 'csv-parse/sync'
import { createHookledger, custom } from 'hookledger'
import { createConsole } from 'hookledger/console'
import { expect, it, onTestFinished } from 'vitest'
import { setDeadlines } from '../support/deadlines.ts'
import { applyErasure } from '../../src/library/calls/erase.ts'
import { indexCustomers } from '../../src/engine/maintenance/customer-index.ts'
import { currentScope } from '../../src/base/runtime/call-scope.ts'
import { run } from '../cli/memory-world.ts'
import { useSalesShop } from '../orders/sales/scene.ts'
import { diesAtAnswer } from '../support/dying-pool.ts'

const openShop = useSalesShop()
const [email, other] = ['ada@example.com', 'new@example.com']
const mail = ({ order, outbox, sale, to = sale.buyer.email }) =>
  outbox.add({ to: 'email', key: order.id, body: { to, items: sale.items.length } })

async function sell(orders = {}, statuses = {}) {
  const sent = []
  const call = async ({ body }) =>
    statuses[body.to] ? { error: { statusCode: statuses[body.to] } } : void sent.push(body.to)
  const destinations = { email: custom({ contract: { idempotency: 'key' }, call }) }
  const shop = await openShop({ fulfill: mail, resend: mail, ...orders }, { destinations })
  const product = shop.stripe.createProduct({ name: '=Mug' }).id
  const price = shop.stripe.createPrice({ product, unitAmount: 900 }).id
  const { id, payment_intent: paymentIntent } = shop.buy(
    { lines: [{ price, quantity: 2 }] },
    { email },
  )
  await shop.deliver()
  const ask = (role, path, body?, csrf?, hookledger = shop.hookledger) =>
    createConsole(hookledger, { authorize: () => ({ actor: 'eve', roles: [role] }) }).fetch(
      new Request(
        `http://localhost/api${path}`,
        body && {
          method: 'POST',
          body: JSON.stringify(body),
          headers: {
            'content-type': 'application/json',
            origin: 'http://localhost',
            'x-hookledger-csrf': csrf,
          },
        },
      ),
    )
  const post = async (role, body, hookledger?) => {
    const { csrf } = await (await ask(role, '/session', undefined, undefined, hookledger)).json()
    const asked = { key: 'a', reason: 'it was lost', ...body }
    return ask(role, `/orders/${id}/resend`, asked, csrf, hookledger)
  }
  const resend = async (role, body?) => {
    const response = await post(role, body)
    const { outcome, error } = await response.json()
    await shop.work()
    return outcome ?? `${response.status} ${error.message}`
  }
  const exported = async (role) =>
    parse(await (await ask(role, '/export/payments.csv')).text(), { columns: true, bom: true })
  const expire = async () => {
    await indexCustomers(shop.parts.database(), Infinity)
    await shop.rows('delete from payloads')
  }
  const erase = () =>
    applyErasure(shop.parts.database(), {
      subject: email,
      confirm: email,
      reason: 'asked',
      actor: 'bob',
    })
  return { shop, id, paymentIntent, sent, ask, post, resend, exported, expire, erase }
}

it.each([422, 429, 500])(
  "replaces the buyer's emails that failed with %i, and no other",
  async (status) => {
    const seller = 'seller@example.com'
    const fulfill = async (input) => {
      await mail(input)
      await input.outbox.add({ to: 'email', key: 'seller', body: { to: seller } })
    }
    const { shop, sent, resend } = await sell({ fulfill }, { [email]: status, [seller]: 422 })
    await resend('operator')
    await resend('admin', { key: 'b', to: other })
    expect(sent).toEqual([other])
    expect(
      await shop.rows(`select state, name = 'seller' as seller from outbox_operations order by 1`),
    ).toMatchObject([
      { state: 'dead', seller: true },
      { state: 'discarded' },
      { state: 'discarded' },
      { state: 'sent' },
    ])
    expect(await shop.rows(`select kind from findings where state = 'open'`)).toEqual([
      { kind: 'operation_dead' },
    ])
  },
)

it('lets orders.resend wait as long as a hook may', async () => {
  const seen = []
  const note = async (input) => {
    seen.push((await input.db.query('show idle_in_transaction_session_timeout')).rows[0])
    await mail(input)
  }
  onTestFinished(setDeadlines({ idleTransaction: 3_600_000 }))
  const { resend } = await sell({ fulfill: note, resend: note })
  await resend('operator')
  expect(seen).toEqual([seen[0], seen[0]])
  expect(seen[0]).not.toEqual({ idle_in_transaction_session_timeout: '1h' })
})

it('replaces no operation with another key, even the only one of its destination', async () => {
  const to = 'warehouse@example.com'
  const fulfill = ({ outbox }) => outbox.add({ to: 'email', key: 'ship', body: { to } })
  const { shop, sent, resend } = await sell({ fulfill }, { [to]: 429 })
  await resend('operator')
  expect(sent).toEqual([email])
  expect(await shop.rows(`select name from outbox_operations where state = 'discarded'`)).toEqual(
    [],
  )
})

it('sends the email again once per key, at any age, and keeps another address out of the audit log', async () => {
  const { shop, sent, resend, expire } = await sell()
  await expire()
  expect([await resend('operator'), await resend('operator')]).toEqual(['added', 'existed'])
  expect(await resend('operator', { key: 'b', to: other })).toMatch(/^403/)
  expect(await resend('admin', { key: 'b', to: other, reason: `to <${other}>` })).toBe('added')
  expect(sent).toEqual([email, email, other])
  const acts = await shop.column(`select a::text from operator_acts a where act = 'orders resend'`)
  expect([acts.length, acts.join()]).toEqual([2, expect.not.stringContaining('@')])
})

it('sends one email for a repeated request, also if the app draws a new key or link each time', async () => {
  let link = 'first'
  const { sent, resend } = await sell({
    resend: ({ outbox, to }) => outbox.add({ to: 'email', key: randomUUID(), body: { to, link } }),
  })
  expect([await resend('admin'), await resend('admin')]).toEqual(['added', 'existed'])
  link = 'second'
  expect(await resend('admin')).toMatch(/^409 .*has already queued an email/)
  expect(sent).toEqual([email, email])
})

it('queues one email with one audit entry, wherever the process dies', async () => {
  const { shop, sent, post, resend } = await sell()
  const counts = `select (select count(*) - 1 from outbox_operations) as a, (select count(*) from operator_acts) as b`
  const outcomes = new Set()
  let nth = 0
  for (let hasDied = true; hasDied;) {
    const asked = { key: `k${++nth}` }
    hasDied = await diesAtAnswer(shop.url, nth, async (database) => {
      const hookledger = createHookledger({ ...shop.parts.options, database })
      await post('admin', asked, hookledger)
      await hookledger.stop()
    })
    const outcome = await resend('admin', asked)
    if (hasDied) outcomes.add(outcome)
    expect(await shop.column(counts)).toEqual([`${nth} ${nth}`])
  }
  expect([[...outcomes], sent.length]).toEqual([['added', 'existed'], nth + 1])
})

it('does not tell a joinable client of a rollback if the commit’s outcome is unknown', async () => {
  const outcomes = []
  const { shop, resend } = await sell({
    async resend(input) {
      currentScope().call.onEnd((outcome) => outcomes.push(outcome))
      await input.db.query('insert into shop.fatal values (1)')
      await mail(input)
    },
  })
  await shop.rows(`create table shop.fatal (id integer);
    create function shop.quit() returns trigger language plpgsql as $$ begin perform pg_terminate_backend(pg_backend_pid()); perform pg_sleep(5); return null; end $$;
    create constraint trigger quit after insert on shop.fatal initially deferred for each row execute function shop.quit()`)
  expect(await resend('admin')).toMatch(/^5/)
  expect(outcomes).toEqual(['unknown'])
})

it('erases an email to another address with its buyer', async () => {
  const { shop, resend, erase } = await sell()
  await resend('admin', { to: other })
  await erase()
  expect(await shop.column(`select place from erasure_scan('{${other}}')`)).toEqual([])
})

it.each([
  [
    'refunded',
    {},
    ({ shop, paymentIntent }) => (shop.stripe.refund({ paymentIntent }), shop.deliver()),
  ],
  ['erased', {}, ({ erase }) => erase()],
  ['added nothing', { resend: async () => {} }, () => {}],
  [
    'failed',
    { resend: (input) => mail(input).then(() => Promise.reject(new Error('no'))) },
    () => {},
  ],
  ['no orders.resend', { resend: undefined }, () => {}],
])('sends nothing, and says why: %s', async (why, orders, change) => {
  const sale = await sell(orders)
  await change(sale)
  expect(await sale.resend('admin')).toMatch(new RegExp(`^409 .*${why}`))
  expect(sale.sent).toEqual([email])
})

it('keeps the items after the payload, for operators alone, until the buyer is erased', async () => {
  const { shop, id, ask, expire, erase } = await sell()
  await expire()
  const paths = ['/orders', `/orders/${id}`, '/sales', '/export/payments.csv']
  const showing = async (role) =>
    (await Promise.all(paths.map(async (path) => (await ask(role, path)).text()))).map((text) =>
      text.includes('=Mug'),
    )
  expect(await showing('operator')).toEqual([true, true, true, true])
  expect(await showing('viewer')).not.toContain(true)
  await erase()
  expect(await showing('admin')).not.toContain(true)
  expect(await shop.column(`select place from erasure_scan('{=Mug}')`)).toEqual([])
})

it('exports what a payment bought, and what went back', async () => {
  const { shop, paymentIntent, exported } = await sell()
  shop.stripe.refund({ paymentIntent, amount: 300 })
  const [lost, won] = [shop.buy(), shop.buy()].map((each) =>
    shop.stripe.openDispute({ paymentIntent: each.payment_intent }),
  )
  await shop.deliver()
  shop.agoMs = 0
  shop.stripe.closeDispute(lost.id, 'lost')
  shop.stripe.closeDispute(won.id, 'won')
  await shop.deliver()
  await shop.reconcile()
  const rows = await exported('operator')
  const taken = await shop.column(
    `select payment, amount, currency from takings where kind = 'payment' order by 1`,
  )
  expect(rows.map((row) => `${row.payment_id} ${row.amount} ${row.currency}`).sort()).toEqual(
    taken.sort(),
  )
  expect(rows.find((row) => row.payment_id === paymentIntent)).toMatchObject({
    amount: '1800',
    product: "'=Mug",
    items: '2 x =Mug',
    tax: '0',
  })
  expect(rows.map((row) => `${row.refunded} ${row.lost_in_disputes}`).sort()).toEqual([
    '0 0',
    '0 4900',
    '300 0',
  ])
})

it('books a payment whose webhook is late at the time that it was paid', async () => {
  const { shop, ask } = await sell()
  shop.agoMs = 40 * 60_000
  const late = shop.buy()
  await shop.deliver()
  const ids = async (...flags) => {
    const variables = { DATABASE_URL: shop.url }
    const config = join(import.meta.dirname, '../monitoring/health/shop.config.ts')
    const line = ['export', 'payments', '--config', config, '--until', '30m', ...flags]
    const { code, stdout } = await run(line, { variables })
    expect(code).toBe(0)
    return parse(stdout, { columns: true, bom: true }).map((row) => row.order_id)
  }
  expect([await ids(), await ids('--booked')]).toEqual([[late.id], [late.id]])
  expect(await ids('--recorded')).toEqual([])
  const [payment] = (await (await ask('viewer', `/orders/${late.id}`)).json()).payments
  expect(Date.parse(payment.recorded_at) - Date.parse(payment.paid_at)).toBeGreaterThan(39 * 60_000)
})
