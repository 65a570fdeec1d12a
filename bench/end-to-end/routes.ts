/** The same queries behind one Express route, run in several ways. */
import { setTimeout as sleep } from 'node:timers/promises'
import express, { type RequestHandler } from 'express'
import type pg from 'pg'
import Stripe from 'stripe'
import { createExpressHandler } from '../../src/web/webhooks/express.ts'
import { defineWorkflow, fulfill, handle, orderId } from '../../src/index.ts'
import { inParallel } from '../contestants/contestant.ts'
import { migrateInbox } from '../contestants/inbox.ts'
import { benchSecret } from '../license.ts'
import { startBoss, startGraphile } from '../peers.ts'
import { paddleSource } from './deliveries.ts'

type Queryable = { query(text: string, values: unknown[]): Promise<unknown> }
type Route = (pool: pg.Pool, schema: string, concurrency: number) => Promise<RequestHandler[]>
type Paid = Stripe.InvoicePaidEvent

/** How often the app's function has started. */
export const counters: { runs: number } = { runs: 0 }

/** Between its turns, pg-boss does not poll, which would take CPU time from the side that is being measured. */
export const turn: { isOver: boolean } = { isOver: true }

/** The app's function. An invoice id is `in_<account>_<ok|throws>_<unique>`. */
async function credit(db: Queryable, schema: string, invoice: string): Promise<void> {
  const [, account, behavior] = invoice.split('_')
  if (behavior === 'ok') counters.runs++
  await db.query(`select credits from ${schema}_app.accounts where id = $1 for update`, [account])
  await db.query(`update ${schema}_app.accounts set credits = credits + 1 where id = $1`, [account])
  if (behavior === 'throws') throw new Error('planned failure')
  await db.query(`insert into ${schema}_app.credits values ($1, $2)`, [invoice, account])
}

/** An order has the id of its account, and is paid once that has a credit. */
function orderRows(schema: string): string {
  return `select id, 4900 as total, 'usd' as currency, case credits when 0 then 'open' else 'paid' end as state from ${schema}_app.accounts`
}

async function markPaid(db: Queryable, schema: string, order: string): Promise<void> {
  counters.runs++
  await db.query(`update ${schema}_app.accounts set credits = credits + 1 where id = $1`, [order])
  await db.query(`insert into ${schema}_app.credits values ($1, $2)`, [order, order])
}

/** What `orders` replaces: lock the row, compare it with the payment, and fulfill. */
async function payOrder(client: pg.PoolClient, schema: string, event: Stripe.Event): Promise<void> {
  const { metadata, amount_received: paid, currency } = event.data.object as Stripe.PaymentIntent
  const order = metadata['hookledger_order']?.split(':')[1] ?? ''
  const {
    rows: [row],
  } = await client.query<{ total: number; currency: string; state: string }>(
    `${orderRows(schema)} where id = $1 for no key update`,
    [order],
  )
  if (row?.state === 'open' && row.currency === currency && paid >= row.total)
    await markPaid(client, schema, order)
}

/** Records the event id and runs the function in one transaction. A failure is not retried. */
async function creditOnce(
  pool: pg.Pool,
  schema: string,
  event: Paid,
  work = (client: pg.PoolClient) => credit(client, schema, event.data.object.id),
): Promise<void> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    const { rowCount } = await client.query(
      `insert into ${schema}_app.events values ($1) on conflict do nothing`,
      [event.id],
    )
    if (rowCount === 1) await work(client)
    await client.query('commit')
  } catch {
    await client.query('rollback')
  } finally {
    client.release()
  }
}

function payOnce(pool: pg.Pool, schema: string, event: Paid): Promise<void> {
  return creditOnce(pool, schema, event, (client) => payOrder(client, schema, event))
}

function verified(take: (event: Paid) => Promise<unknown>): RequestHandler[] {
  return [
    express.raw({ type: () => true }),
    (request, response, next) => {
      const signature = request.headers['stripe-signature'] ?? ''
      const event = Stripe.webhooks.constructEvent(request.body as Buffer, signature, benchSecret)
      take(event as Paid).then(() => response.json({ received: true }), next)
    },
  ]
}

/** Stores each event with pg-boss, and runs `work` on it. */
async function queued(
  pool: pg.Pool,
  schema: string,
  concurrency: number,
  work: (event: Paid) => Promise<void>,
): Promise<RequestHandler[]> {
  const boss = await startBoss(pool, schema, 'credit')
  // An idle work() waits at least 500 ms for its next fetch.
  const loop = async (): Promise<void> => {
    for (;;) {
      const jobs = turn.isOver ? [] : await boss.fetch<Paid>('credit', { batchSize: 100 })
      await inParallel(jobs, concurrency / 2, ({ data }) => work(data))
      const ids = jobs.map(({ id }) => id)
      await (ids.length === 0 ? sleep(20) : boss.complete('credit', ids))
    }
  }
  void Promise.all([loop(), loop()])
  return verified((event) => boss.send('credit', event))
}

async function mounted(...input: Parameters<typeof migrateInbox>): Promise<RequestHandler[]> {
  const hookledger = await migrateInbox(...input)
  await hookledger.start()
  const [source = 'stripe'] = Object.keys(input[1]?.sources ?? {})
  return [createExpressHandler({ ...hookledger, source })]
}

/** The routes by name. `concurrency` applies to the job queues; Hookledger uses its defaults. */
export const routes: Readonly<Record<string, Route>> = {
  baseline: (pool, schema) => Promise.resolve(verified((event) => creditOnce(pool, schema, event))),

  orders_baseline: (pool, schema) =>
    Promise.resolve(verified((event) => payOnce(pool, schema, event))),

  // The source has no API key, so a sale cannot make a request.
  orders: (pool, schema) =>
    mounted(
      { pool, schema },
      {
        workflows: [],
        orders: {
          app: 'shop',
          rows: orderRows(schema),
          fulfill: ({ db, order }) => markPaid(db, schema, order.id),
        },
        reconcile: false,
      },
    ),

  handler(pool, schema) {
    const handler = handle('stripe', 'invoice.paid', ({ event, db }) =>
      credit(db, schema, event.data.object.id),
    )
    return mounted({ pool, schema }, { workflows: [], handlers: [handler] })
  },

  one_statement(pool, schema) {
    const text = `with paid as (update ${schema}_app.accounts set credits = credits + 1 where id = $2)
      insert into ${schema}_app.credits values ($1, $2)`
    const handler = handle('stripe', 'invoice.paid', async ({ event, db }) => {
      const { id } = event.data.object
      counters.runs++
      await db.query(text, [id, id.split('_')[1]])
    })
    return mounted({ pool, schema }, { workflows: [], handlers: [handler] })
  },

  one_at_a_time(pool, schema) {
    const handler = handle(
      'stripe',
      'invoice.paid',
      ({ event, db }) => credit(db, schema, event.data.object.id),
      { oneAtATime: true },
    )
    return mounted({ pool, schema }, { workflows: [], handlers: [handler] })
  },

  apply(pool, schema) {
    const workflow = defineWorkflow('credits', {
      sources: ['stripe'],
      opens: 'event',
      accepts: () => true,
      initial: 'pending',
      states: { pending: {}, paid: {} },
      transitions: { pending: ['paid'] },
      effects: { credit: { apply: ({ db, order }) => credit(db, schema, order.id) } },
    }).on('invoice.paid', {
      order: ({ event }) => orderId(event.data.object.id),
      decide: () => fulfill({ to: 'paid', effects: [{ type: 'credit' }] }),
    })
    return mounted({ pool, schema }, { workflows: [workflow] })
  },

  billing: (pool, schema) =>
    mounted(
      { pool, schema },
      {
        workflows: [],
        sources: { paddle: paddleSource },
        billing: {
          products: { pro: { ids: { paddle: 'pri_bench' }, entitlements: ['pro'] } },
          subject: ({ metadata }) => metadata['user'],
          inTransaction: { paid: ({ db, fact }) => credit(db, schema, fact.id) },
        },
        // There is no provider to call.
        reconcile: false,
      },
    ),

  async graphile_worker(pool, schema, concurrency) {
    const runner = await startGraphile({
      pgPool: pool,
      schema,
      concurrency,
      taskList: { credit: (event) => creditOnce(pool, schema, event as Paid) },
    })
    return verified((event) => runner.addJob('credit', event))
  },

  pg_boss: (pool, schema, concurrency) =>
    queued(pool, schema, concurrency, (event) => creditOnce(pool, schema, event)),

  orders_pg_boss: (pool, schema, concurrency) =>
    queued(pool, schema, concurrency, (event) => payOnce(pool, schema, event)),
}
