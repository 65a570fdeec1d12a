/** The places where a program runs. Each plays one burst of `run(db, n)`, and returns the errors of its events. */
import { createHookledger, handle, stripe } from 'hookledger'
import { createInline } from 'hookledger/inline'
import { stripeDelivery } from 'hookledger/testing'
import { probeSecret as secret, workOff } from '../../../support/probe.ts'
import { transaction } from './clients.ts'
import { until } from '../../../support/until.ts'

const burst = [0, 1, 2, 3, 4, 5]
const sources = { stripe: stripe({ environment: 'test', signingSecrets: [secret] }) }
let bursts = 0

export const placesSql = `create table processed (id text primary key);
  create table carts (id int primary key, state text default 'open')`

/** Ids that no earlier burst has used. The last digit is the event's number. */
function newIds() {
  bursts++
  return burst.map((n) => bursts * 10 + n)
}

function delivery(type, id) {
  const object = {
    ...{ id: `pi_${id}`, object: 'payment_intent', status: 'succeeded', currency: 'usd' },
    ...{ amount: 4900, amount_received: 4900, metadata: { hookledger_order: `shop:${id}` } },
  }
  const created = Math.ceil(Date.now() / 1000)
  const event = { id: `evt_${id}`, object: 'event', type, created, livemode: false }
  return stripeDelivery({ ...event, data: { object } }, { secret })
}

function optionsOf(database, run, { inTurn, client }) {
  const handler = ({ db, event }) => run(db, Number(event.id.at(-1)))
  const options = inTurn ? { oneAtATime: () => 'one customer' } : {}
  const handlers = [handle('stripe', 'customer.updated', handler, options)]
  return { database, environment: 'test', sources, handlers, client }
}

/** The right result: a transaction for each event, which records its id. */
export async function byHand(pool, run) {
  for (const id of newIds())
    await transaction(pool, async (db) => {
      const added = await db.query('insert into processed values ($1) on conflict do nothing', [id])
      if (added.rowCount === 1) await run(db, id % 10)
    })
  return []
}

async function inline(pool, run, program) {
  const app = createInline(optionsOf(pool, run, program))
  const errors = []
  const apply = (id) =>
    app.apply(delivery('customer.updated', id)).catch(({ message }) => errors.push(message))
  await Promise.all(newIds().map(apply))
  await app.stop()
  return errors
}

async function stored(pool, run, program, type, hasWorker) {
  const app = createHookledger({
    ...optionsOf(pool, run, program),
    orders: {
      app: 'shop',
      rows: `select id, 4900 as total, 'usd' as currency, state from public.carts`,
      async fulfill({ db, order }) {
        await db.query(`update carts set state = 'paid' where id = $1`, [order.id])
        await run(db, order.id % 10)
      },
    },
    inlineTable: program.client ? 'public.hookledger_events' : false,
    reconcile: false,
    limits: { partitionsAheadDays: 3, maxAttempts: 1, lockTimeoutMs: 4000, workBatchMs: 5000 },
  })
  const ids = newIds()
  const unfinished = `select state, last_error from hookledger.webhook_inbox where event_id = any ($1) and state <> 'processed'`
  try {
    await pool.query('insert into carts select unnest($1::int[])', [ids])
    await Promise.all(ids.map((id) => app.ingest(delivery(type, id))))
    await (hasWorker ? app.start() : workOff(app))
    const { rows } = await until(
      () => pool.query(unfinished, [ids.map((id) => `evt_${id}`)]),
      (found) => found.rows.every(({ state }) => state !== 'pending'),
    )
    return rows.map((row) => row.last_error)
  } finally {
    await app.stop()
  }
}

export const places = {
  inline,
  'a stored handler': (pool, run, program) => stored(pool, run, program, 'customer.updated', true),
  // Orders have no `oneAtATime`, but `runOnce` fulfills them in turn.
  fulfill: (pool, run, program) =>
    stored(pool, run, program, 'payment_intent.succeeded', !program.inTurn),
}
