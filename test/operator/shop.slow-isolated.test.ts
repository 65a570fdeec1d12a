/** What the owner of a shop does with a sale in the console, also when its payload is long gone. */
import { parse } from 'csv-parse/sync'
import { custom } from 'hookledger'
import { createConsole } from 'hookledger/console'
import { expect, it } from 'vitest'
import { applyErasure } from '../../src/app/erase.ts'
import { indexCustomers } from '../../src/maintenance/customer-index.ts'
import { useSalesShop } from '../orders/sales/scene.ts'

const openShop = useSalesShop()
const [email, other] = ['ada@example.com', 'new@example.com']
const mail = ({ order, outbox, sale, to = sale.buyer.email }) =>
  outbox.add({ to: 'email', key: order.id, body: { to, items: sale.items.length } })

async function sell(orders = {}) {
  const sent = []
  const call = async ({ body }) => void sent.push(body.to)
  const destinations = { email: custom({ contract: { idempotency: 'key' }, call }) }
  const shop = await openShop({ fulfill: mail, resend: mail, ...orders }, { destinations })
  const product = shop.stripe.createProduct({ name: '=Mug' }).id
  const price = shop.stripe.createPrice({ product, unitAmount: 900 }).id
  const { id, payment_intent: paymentIntent } = shop.buy(
    { lines: [{ price, quantity: 2 }] },
    { email },
  )
  await shop.deliver()
  const ask = (role, path, body?, csrf?) =>
    createConsole(shop.hookledger, { authorize: () => ({ actor: 'eve', roles: [role] }) }).fetch(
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
  const resend = async (role, body) => {
    const { csrf } = await (await ask(role, '/session')).json()
    const response = await ask(
      role,
      `/orders/${id}/resend`,
      { key: 'a', reason: 'it was lost', ...body },
      csrf,
    )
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
  return { shop, id, paymentIntent, sent, ask, resend, exported, expire, erase }
}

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
