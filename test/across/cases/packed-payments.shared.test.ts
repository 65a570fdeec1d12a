// @module-tag long
/** `hookledger start` from the packed package, under OpenTelemetry's SQL comments, on recorded payments. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { mollieAccount, posted } from '../../providers/shared/payments/mollie-account.ts'
import { paypalAccount } from '../../providers/shared/payments/paypal-account.ts'
import { fromPayPal } from '../../providers/paypal-api.ts'
import { freePort } from '../../support/free-port.ts'
import { installPacked, pinned, root, userEnvironment } from '../../support/packed.ts'
import { createTestDatabase } from '../../support/test-database.ts'

const read = (name) =>
  JSON.parse(readFileSync(`${root}/../shared/recorded-payments/${name}.json`, 'utf8'))

const instrumentation = `const { PgInstrumentation } = require('@opentelemetry/instrumentation-pg')
  const { TracerProvider } = require('@opentelemetry/sdk-trace')
  new PgInstrumentation({ addSqlCommenterCommentToQueries: true }).setTracerProvider(new TracerProvider())
  require('pg')`

const configOf = (paypal, mollie) => `import { createHookledger } from 'hookledger'
  import { mollie, paypal } from 'hookledger/providers'
  export const hookledger = createHookledger({
    environment: 'test',
    sources: { paypal: paypal(${JSON.stringify(paypal)}), mollie: mollie(${JSON.stringify(mollie)}) },
    orders: {
      app: 'shop',
      idOf: ({ id }) => (id.startsWith('tr_') ? 2 : 1),
      rows: 'select id, total, currency, state from public.carts',
      fulfill: ({ db, order }) =>
        db.query("update public.carts set state = 'paid', shipped = shipped + 1 where id = $1", [order.id]),
      changed: ({ db, order }) =>
        db.query('update public.carts set kept = $2 where id = $1', [order.id, order.kept.amount]),
    },
  })`

async function start(config) {
  const tracing = ['api', 'instrumentation-pg', 'sdk-trace'].map((n) => `@opentelemetry/${n}`)
  const project = await installPacked(['pg', ...tracing].map(pinned))
  const database = await createTestDatabase()
  onTestFinished(() => database.drop().then(project.remove))
  project.write('tracing.cjs', instrumentation)
  project.write('hookledger.config.ts', config)
  const pool = database.pool()
  await pool.query(`create table carts (id int primary key, total int, currency text,
      state text default 'open', shipped int default 0, kept int);
    insert into carts values (1, 1500, 'usd'), (2, 102799, 'eur')`)
  const env = { DATABASE_URL: database.url, HOST: '127.0.0.1', PORT: String(await freePort()) }
  const cli = 'node_modules/.bin/hookledger'
  await project.run([cli, 'migrate'], env)
  const server = spawn(process.execPath, ['-r', './tracing.cjs', cli, 'start'], {
    cwd: project.dir,
    env: userEnvironment({ ...env, LOG_LEVEL: 'error' }),
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const closed = once(server, 'close')
  onTestFinished(async () => void (server.kill() && (await closed)))
  const url = `http://127.0.0.1:${env.PORT}`
  await vi.waitFor(async () => expect((await fetch(`${url}/readyz`)).status).toBe(200), 60_000)
  const post = async (source, webhook) =>
    (await fetch(`${url}/webhooks/${source}`, { method: 'POST', ...webhook })).status
  return {
    rows: async (text) => (await pool.query(text)).rows,
    async deliverTwice(source, webhook) {
      expect([await post(source, webhook), await post(source, webhook)]).toEqual([200, 200])
    },
  }
}

it('fulfills each recorded payment once, and follows its refund', async () => {
  const paypal = await paypalAccount({ merchantId: 'MERCHANT1' })
  const mollie = await mollieAccount()
  const { rows, deliverTwice } = await start(configOf(paypal.options, mollie.options))
  const cart = (id) => expect.poll(() => rows(`select shipped, kept from carts where id = ${id}`))
  const send = (event) => {
    paypal.state.held['webhooks-events'][event.id] = event
    return deliverTwice('paypal', fromPayPal(event))
  }

  const [authorized, captured, refunded] = read('paypal-authorized-captured-refunded')
  await send(authorized).then(() => send(captured))
  await cart(1).toEqual([{ shipped: 1, kept: 1500 }])
  await send(refunded)
  await cart(1).toEqual([{ shipped: 1, kept: 0 }])

  const paid = read('mollie-payments-page')['_embedded'].payments.find((p) => p.status === 'paid')
  const { id: _, ...fields } = paid
  await deliverTwice('mollie', posted(mollie.pay('paid', { ...fields, mode: 'test' })))
  await cart(2).toEqual([{ shipped: 1, kept: 102_799 }])
  await rows(`select hookledger.request_refund('2', 'return', 799)`)
  await cart(2).toEqual([{ shipped: 1, kept: 102_000 }])
  expect(mollie.refunded()).toEqual([799])

  const commented = `select from pg_stat_activity where datname = current_database() and query ~ 'trace[p]arent'`
  await expect.poll(() => rows(commented)).not.toEqual([])
})
