import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { writeTemporary } from '../support/temporary-file.ts'
import { run } from './memory-world.ts'
import { sources } from './send.config.ts'

it.each(Object.entries(sources))('signs a file for the source %s', async (name, source) => {
  const server = createServer(async (request, response) => {
    const delivery = {
      headers: (header) => request.headers[header],
      rawBody: await buffer(request),
    }
    response.writeHead(source.verify(delivery, Date.now()).ok ? 200 : 400).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const type = { code: 'push', cards: 'invoice.paid' }[name]
  const flags = {
    body: writeTemporary(`\ufeff{"id":"evt_1","type":"${type}"}`),
    url: `http://127.0.0.1:${server.address().port}`,
    config: join(import.meta.dirname, 'send.config.ts'),
  }
  const { stdout, stderr } = await run([
    'send',
    name,
    type,
    '--json',
    ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
  ])
  expect(stderr).toBe('')
  expect(JSON.parse(stdout)).toMatchObject({ accepted: 1, event_type: type })
})

it('sends as a merchant with its own secret, or as a connected account', async () => {
  const received = []
  const server = createServer(async (request, response) => {
    const delivery = {
      headers: (header) => request.headers[header],
      rawBody: await buffer(request),
    }
    received.push([
      sources.cards.verify(delivery, Date.now()).ok,
      JSON.parse(String(delivery.rawBody)).account,
    ])
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const flags = [
    `--url=http://127.0.0.1:${server.address().port}`,
    `--config=${join(import.meta.dirname, 'send.config.ts')}`,
  ]
  const send = (source: string, account: string) =>
    run(['send', source, 'refund.created', `--account=${account}`, ...flags])
  await send('shops', 'm1')
  await send('stripe', 'acct_1')
  expect((await send('shops', 'm2')).stderr).toContain('has no account "m2"')
  expect(received).toEqual([
    [true, undefined],
    [false, 'acct_1'],
  ])
})
