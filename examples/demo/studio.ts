/** A studio that sells access, token packs and seats from a billing catalogue, and charges tokens for jobs. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { json } from 'node:stream/consumers'
import { HookledgerError, type BillingOptions } from 'hookledger'
import type { RouteContext } from '../shop/routes.ts'

export const studioBilling = {
  products: {
    lifetime: { ids: { stripe: 'studio_lifetime' }, entitlements: ['studio'] },
    pack: { ids: { stripe: 'token_pack' }, credits: { tokens: 500 } },
    crew: {
      ids: { stripe: 'crew_monthly' },
      entitlements: { seats: 1 },
      credits: { tokens: 2000 },
    },
  },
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
} satisfies BillingOptions

export async function setup(db: { query(text: string): Promise<unknown> }): Promise<void> {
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

/** Serves `POST /jobs`. A real app takes the subject from its session. */
export const routes =
  (context: RouteContext) =>
  (request: IncomingMessage, response: ServerResponse, path: string): boolean => {
    if (path !== '/jobs' || request.method !== 'POST') return false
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
