/** One server of the benchmark `inline`. It sends its port, and answers any message with its use of resources. */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { AddressInfo } from 'node:net'
import express, { type RequestHandler } from 'express'
import type * as Inline from 'hookledger/inline'
import type * as Mount from '../src/web/webhooks/express.ts'
import { libraries, type Paid } from './inline-libraries.ts'

const [route, url = '', secret = '', name] = process.argv.slice(2)
const library = await libraries[name as keyof typeof libraries](url)

const handWritten: RequestHandler = async (request, response) => {
  const body = request.body as Buffer
  const expected = createHmac('sha256', secret).update(body).digest()
  if (!timingSafeEqual(expected, Buffer.from(request.get('x-signature') ?? '', 'hex')))
    return void response.sendStatus(400)
  await library.byHand(JSON.parse(body.toString()) as Paid)
  response.json({ received: true })
}

/** It loads the built package, because the compiled source is one file with everything in it. */
async function inline(): Promise<RequestHandler> {
  const built = (path: string): Promise<unknown> =>
    import(new URL(`../../dist/${path}.js`, import.meta.url).href)
  const { createInline, handle, hmac, joinable } = (await built(
    'library/inline/index',
  )) as typeof Inline
  const { createExpressHandler } = (await built('web/webhooks/express')) as typeof Mount
  const pay = hmac({
    signingSecrets: [secret],
    header: 'x-signature',
    describe: ({ field }) => ({ id: field('id'), type: field('type') }),
  })
  const { credit, ...connection } = library.inline(joinable)
  const handler = handle('pay', 'paid', async ({ event, db }: Inline.HandlerInput<Paid>) => {
    await credit(event.data.account, db)
  })
  const webhooks = createInline({
    ...connection,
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
process.on('message', () => process.send?.(process.resourceUsage()))
process.on('disconnect', () => process.exit())
