/** One server of the benchmark `inline`. It sends its port, and answers any message with its peak memory. */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { AddressInfo } from 'node:net'
import express, { type RequestHandler } from 'express'
import type * as Inline from 'hookledger/inline'
import pg from 'pg'
import type * as Mount from '../src/http/express.ts'

type Paid = { id: string; type: string; data: { account: number } }

const [route, connectionString, secret = ''] = process.argv.slice(2)
const pool = new pg.Pool({ connectionString, idleTimeoutMillis: 0 })
const credit = 'update bench_inline.accounts set credits = credits + 1 where id = $1'

const handWritten: RequestHandler = async (request, response) => {
  const body = request.body as Buffer
  const expected = createHmac('sha256', secret).update(body).digest()
  if (!timingSafeEqual(expected, Buffer.from(request.get('x-signature') ?? '', 'hex')))
    return void response.sendStatus(400)
  const { id, type, data } = JSON.parse(body.toString()) as Paid
  const db = await pool.connect()
  try {
    await db.query('begin')
    const claim = 'insert into bench_inline.processed values ($1, $2) on conflict do nothing'
    if ((await db.query(claim, [id, type])).rowCount === 1) await db.query(credit, [data.account])
    await db.query('commit')
    response.json({ received: true })
  } catch (error) {
    await db.query('rollback')
    throw error
  } finally {
    db.release()
  }
}

/** It loads the built package, because the compiled source is one file with everything in it. */
async function inline(): Promise<RequestHandler> {
  const built = (path: string): Promise<unknown> =>
    import(new URL(`../../dist/${path}.js`, import.meta.url).href)
  const { createInline, handle, hmac } = (await built('inline/index')) as typeof Inline
  const { createExpressHandler } = (await built('http/express')) as typeof Mount
  const pay = hmac({
    signingSecrets: [secret],
    header: 'x-signature',
    describe: ({ field }) => ({ id: field('id'), type: field('type') }),
  })
  const handler = handle('pay', 'paid', async ({ event, db }: Inline.HandlerInput<Paid>) => {
    await db.query(credit, [event.data.account])
  })
  const webhooks = createInline({
    database: pool,
    environment: 'live',
    table: 'bench_inline.events',
    sources: { pay },
    handlers: [handler],
  })
  return createExpressHandler({ ...webhooks, source: 'pay' })
}

const handlers =
  route === 'inline' ? [await inline()] : [express.raw({ type: () => true }), handWritten]
const server = express()
  .post('/webhooks/:source', ...handlers)
  .listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port))
process.on('message', () => process.send?.(process.resourceUsage().maxRSS / 1024))
process.on('disconnect', () => process.exit())
