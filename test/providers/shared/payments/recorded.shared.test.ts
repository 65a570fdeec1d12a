/** The packed package fulfills and refunds an app's rows over HTTP, from objects that other projects recorded. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { money } from 'hookledger'
import { paypal } from 'hookledger/providers'
import Stripe from 'stripe'
import { expect, it, onTestFinished } from 'vitest'
import { installPacked, root, userEnvironment } from '../../../support/packed.ts'
import { createTestDatabase } from '../../../support/test-database.ts'

const shared = join(root, '../shared')
const secret = 'whsec_of_the_recordings_0123456789'
const read = (path: string) => JSON.parse(readFileSync(join(shared, path), 'utf8'))
const namesIn = (folder: string) =>
  readdirSync(join(shared, folder)).filter((name) => name.endsWith('.json'))

const config = `
import { createHookledger, stripe } from 'hookledger'
import { hmac } from 'hookledger/providers'
export const hookledger = createHookledger({
  environment: 'test',
  sources: { stripe: stripe({ signingSecrets: ['${secret}'] }), other: hmac({ signingSecrets: ['other'], header: 'x-signature', describe: ({ field }) => ({ type: field('type') ?? field('event') }) }) },
  orders: {
    app: 'shop',
    rows: "select id, total, currency, case status when 'pending' then 'open' when 'paid' then 'paid' else 'closed' end as state from orders",
    async fulfill({ db, order }) {
      await db.query("update orders set status = 'paid', parcels = parcels + 1 where id = $1", [order.id])
    },
    async changed({ db, order }) {
      await db.query('update orders set kept = $2 where id = $1', [order.id, order.kept.amount])
      if (order.state === 'refunded') await db.query("update orders set status = 'returned' where id = $1", [order.id])
    },
  },
})`

const app = `
import { createServer } from 'node:http'
import { createNodeHandler } from 'hookledger/node'
import { hookledger } from './hookledger.config.js'
await hookledger.start()
const server = createServer(createNodeHandler({ ...hookledger, source: 'stripe' }))
server.listen(0, '127.0.0.1', () => process.send(server.address().port))`

/** A life's objects are recorded, and its events only name them. */
function eventsOfLife(name: string) {
  const { steps, apiVersion } = read(`recorded-lives/${name}`)
  return steps.flatMap(({ events, objects }) =>
    events.flatMap(({ type, of }) => {
      const object = Object.values<{ id: string }>(objects).find(({ id }) => id === of)
      if (object === undefined) return []
      return { object: 'event', type, api_version: apiVersion, livemode: false, data: { object } }
    }),
  )
}

async function startApp() {
  const [project, database] = [await installPacked(['pg']), await createTestDatabase()]
  onTestFinished(() => project.remove().then(database.drop))
  const [pool, env] = [database.pool(), { DATABASE_URL: database.url }]
  // The tests' database user has the name of our schema, so `orders` would otherwise mean our own table.
  await pool.query(
    `alter database ${database.name} set search_path = public; set search_path = public`,
  )
  await pool.query(`create table orders (id serial primary key, total integer, currency text,
    status text default 'pending', parcels integer default 0, kept integer default 0)`)
  project.write('hookledger.config.js', config)
  project.write('app.js', app)
  await project.run(['node_modules/.bin/hookledger', 'migrate'], env)
  const child = spawn(process.execPath, ['app.js'], {
    cwd: project.dir,
    env: userEnvironment(env),
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  const exited = once(child, 'exit')
  onTestFinished(async () => void (child.kill('SIGKILL') && (await exited)))
  const [port] = await Promise.race([
    once(child, 'message'),
    exited.then(() => Promise.reject(new Error('the app exited'))),
  ])
  const rows = async (text: string, values = []) => (await pool.query(text, values)).rows
  /** Delivers each event twice at once, and waits until all are decided. */
  async function deliver(events: readonly object[]) {
    for (const event of events) {
      const body = JSON.stringify({
        ...event,
        id: `evt_${crypto.randomUUID()}`,
        created: Math.floor(Date.now() / 1000),
      })
      const headers = {
        'stripe-signature': Stripe.webhooks.generateTestHeaderString({ payload: body, secret }),
      }
      const post = async () =>
        (await fetch(`http://127.0.0.1:${port}/`, { method: 'POST', headers, body })).status
      expect(await Promise.all([post(), post()])).toEqual([200, 200])
    }
    await expect
      .poll(() =>
        rows(
          `select event_type, last_error from hookledger.webhook_inbox where state in ('pending', 'dead')`,
        ),
      )
      .toEqual([])
  }
  const doctor = () =>
    project.run(['node_modules/.bin/hookledger', 'doctor', '--verbose'], env).catch(String)
  return { rows, deliver, doctor }
}

it('fulfills and refunds rows from recorded Stripe objects', async () => {
  const { rows, deliver, doctor } = await startApp()
  expect(await doctor()).toMatch(/^no problems found.*payment_intent.succeeded/s)
  const events = [
    ...namesIn('recorded-lives').flatMap(eventsOfLife),
    ...namesIn('payloads/stripe').map((name) => read(`payloads/stripe/${name}`)),
  ].filter(({ livemode }) => !livemode)
  const isSale = ({ type, data }) =>
    type === 'payment_intent.succeeded' || data.object.mode === 'payment'
  const sales = events.filter(isSale).map(({ data }) => data.object)
  const expected = []
  for (const sale of sales) {
    const total = sale.amount ?? sale.amount_total
    const [{ id }] = await rows(
      'insert into orders (total, currency) values ($1, $2) returning id',
      [total, sale.currency],
    )
    sale.metadata = { ...sale.metadata, hookledger_order: `shop:${id}` }
    // One project has replaced all of its ids with the same zeros.
    if (sale.mode) sale.payment_intent += id
    // One life has a credit note that refunds 5.00.
    const refunded = sale.id === 'pi_3SS01XKXBGcbgpbZ1lyZHwZq' ? 500 : 0
    expected.push({ status: 'paid', parcels: 1, kept: total - refunded })
  }
  await rows(`update orders set status = 'canceled' where id = 1`)
  Object.assign(expected[0], { status: 'canceled', parcels: 0 })
  const table = () => rows('select status, parcels, kept from orders order by id')
  // An order whose refund is decided before its payment lacks a part of its total, and is not fulfilled.
  const isRefund = ({ type }) => type.includes('refund')
  await deliver(events.filter((each) => !isRefund(each)))
  await deliver(events.filter(isRefund))
  expect(sales.length).toBeGreaterThanOrEqual(25)
  expect(await table()).toEqual(expected)

  const [whole, part, inquired] = expected.flatMap(({ kept }, index) =>
    kept === 2500 ? index : [],
  )
  const about = (index: number, name: string) => {
    const event = read(`payloads/stripe/${name}.json`)
    for (const each of [event.data.object, ...(event.data.object.refunds?.data ?? [])])
      each.payment_intent = sales[index].id
    return event
  }
  await deliver([
    about(whole, 'sync-engine--charge_refunded'),
    about(part, 'pay--charge.refunded'),
    about(inquired, 'sync-engine--charge_dispute_created'),
  ])
  Object.assign(expected[whole], { status: 'returned', kept: 0 })
  expected[part].kept = 2000
  expect(await table()).toEqual(expected)
  expect(await rows('select kind, order_id from hookledger.findings')).toEqual([
    { kind: 'payment_held', order_id: '1' },
  ])
}, 600_000)

it.each([
  [
    'PAYMENT.CAPTURE.COMPLETED',
    { id: '3Y662965014333303', status: 'paid', amount: money(50_000, 'usd') },
  ],
  ['CUSTOMER.DISPUTE.RESOLVED', { id: '6C589962JJ4368547', disputes: [{ status: 'lost' }] }],
  ['CUSTOMER.DISPUTE.CREATED', null],
  ['PAYMENT.CAPTURE.REFUNDED.v1', null],
])("translates PayPal's %s", (name, payment) => {
  const { payments } = paypal({ signingSecrets: ['id'], merchantId: 'EXAMPLESELLER' })
  expect({ payment: payments.read(read(`payloads/paypal/${name}.json`)) }).toMatchObject({
    payment,
  })
})
