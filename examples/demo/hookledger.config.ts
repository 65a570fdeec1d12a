/** What `npm start` runs: a billing catalogue and the ticket shop, beside the shop's custom workflows. */
import { json } from 'node:stream/consumers'
import { createHookledger, HookledgerError } from 'hookledger'
import { options, routes as shopRoutes, setup as setupShop } from '../shop/hookledger.config.ts'
import type { RouteContext } from '../shop/routes.ts'
import { setup as setupTickets, ticketOrders } from '../tickets/box-office.ts'
import { routes as ticketRoutes } from '../tickets/pages.ts'

export { drill } from '../tickets/box-office.ts'

export const hookledger = createHookledger({
  ...options,
  orders: ticketOrders,
  billing: {
    products: {
      lifetime: { ids: { stripe: 'studio_lifetime' }, entitlements: ['studio'] },
      pack: { ids: { stripe: 'token_pack' }, credits: { tokens: 500 } },
      crew: {
        ids: { stripe: 'crew_monthly' },
        entitlements: { seats: 1 },
        credits: { tokens: 2000 },
      },
    },
    // The custom workflows sell other things through the same Stripe account.
    sharedAccount: true,
    inTransaction: {
      // Gapless receipt numbers: every sale locks the same row, in the transaction that records it.
      async paid({ db, subject }) {
        const { rows } = await db.query<{ last: number }>(
          'select last from studio.receipt_counter for update',
        )
        const number = rows[0]!.last + 1
        await db.query('insert into studio.receipts values ($1, $2)', [number, subject])
        await db.query('update studio.receipt_counter set last = $1', [number])
      },
    },
  },
})

/** Creates the app's tables. `hookledger dev` runs this when it starts. */
export const setup: typeof setupShop = async (db) => {
  await setupShop(db)
  await setupTickets(db)
  await db.query(`create schema if not exists studio;
    create table if not exists studio.receipt_counter as select 0 as last;
    create table if not exists studio.receipts (number integer not null, subject text not null);
    create table if not exists studio.jobs (subject text not null, key text not null, tokens bigint not null)`)
}

interface Job {
  subject: string
  key: string
  amount: number
}

/** Pays for a job and records it in one transaction. */
function startJob(
  { hookledger: { billing }, transaction }: RouteContext,
  { subject, key, amount }: Job,
) {
  return transaction(async (tx) => {
    const result = await billing.spend({ subject, credit: 'tokens', amount, key, tx })
    if (result.ok && !result.replayed)
      await tx.query('insert into studio.jobs values ($1, $2, $3)', [subject, key, amount])
    return result
  })
}

/** Adds `POST /jobs` to both shops' routes. A real app takes the subject from its session. */
export const routes: typeof shopRoutes = (context) => (request, response, path) => {
  if (path !== '/jobs' || request.method !== 'POST')
    return [shopRoutes, ticketRoutes].some((each) => each(context)(request, response, path))
  const reply = (status: number, body: object) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
  json(request)
    .then((body) => startJob(context, { ...(body as Job) }))
    .then(
      (result) => reply(result.ok ? 200 : 402, result),
      (error: unknown) =>
        error instanceof SyntaxError ||
        (error instanceof HookledgerError && /CREDIT|BILLING/.test(error.code))
          ? reply(400, { error: error.message })
          : reply(503, { error: 'the job could not be started: retry with the same key' }),
    )
  return true
}
