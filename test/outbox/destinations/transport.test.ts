/** The transport against a server that writes exact bytes. */
import { once } from 'node:events'
import { createServer, type AddressInfo, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createTransport } from '../../../src/outbox/destinations/transport.ts'

const ok = 'HTTP/1.1 200 OK\r\n'
const chunked = `${ok}transfer-encoding: chunked\r\n\r\n`
const plain = `${ok}content-length: 4\r\n\r\ndone`

/** `respond` runs for each request. */
async function open(respond: (socket: Socket) => unknown) {
  const sockets: Socket[] = []
  const requests: string[] = []
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.push(socket)
    socket.on('error', () => undefined)
    socket.on('data', (bytes) => (requests.push(bytes.toString()), void respond(socket)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/a b?c`)
  const options = { connections: 2, isListed: true, timeoutMs: 60_000, ca: undefined }
  const transport = createTransport({ ...options, origin: url.origin })
  onTestFinished(async () => {
    await transport.close()
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const request = { method: 'POST', url, headers: {}, body: Buffer.from('hi'), isAlone: false }
  const limits = { maxAnswerBytes: 10, deadlineMs: 200_000 }
  async function send(changes = {}, signal = new AbortController().signal) {
    const result = await transport.exchange({ ...request, ...limits, ...changes }, signal)
    return result.kind === 'answered' ? { ...result, body: result.body.toString() } : result
  }
  return { send, sockets, requests, transport, host: url.host }
}

/** Writes one byte in each turn of the event loop. */
const drip = (text: string) => async (socket: Socket) => {
  for (const letter of text) {
    socket.write(letter)
    await setImmediate()
  }
}
const whole = (text: string) => (socket: Socket) => socket.write(text)

describe.each([
  ['at once', whole],
  ['byte by byte', drip],
])('a response that arrives %s', (_, write) => {
  it.each([
    ['a length', plain, 200, 'done'],
    ['exactly the most bytes', `${ok}Content-Length:10 \r\n\r\n0123456789`, 200, '0123456789'],
    ['an empty body and no reason', 'HTTP/1.1 201\r\ncontent-length: 0\r\n\r\n', 201, ''],
    ['no content', 'HTTP/1.1 204 No Content\r\n\r\n', 204, ''],
    ['chunks', `${chunked}2\r\ndo\r\n02;a=b\r\nne\r\n0\r\n\r\n`, 200, 'done'],
    ['trailers', `${chunked}A\r\n0\r\n\r\n12345\r\n0\r\nx-sum: 1\r\n\r\n`, 200, '0\r\n\r\n12345'],
    ['hints', `HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 \r\nlink: a\r\n\r\n${plain}`, 200, 'done'],
  ])('is read with %s, and its connection is kept', async (_, text, status, body) => {
    const { send, sockets } = await open(write(text))
    for (let round = 0; round < 2; round++)
      expect(await send()).toMatchObject({ status, body, end: 'complete' })
    expect(sockets).toHaveLength(1)
  })

  it.each([
    ['a length', `${ok}content-length: 11\r\n\r\n0123456789a`],
    ['chunks', `${chunked}6\r\n012345\r\n6\r\n6789ab\r\n0\r\n\r\n`],
    ['no length', `${ok}\r\n0123456789a`],
  ])('is cut at the limit with %s', async (_, text) => {
    const { send, sockets } = await open(write(text))
    expect(await send()).toMatchObject({ body: '0123456789', end: 'cut' })
    await expect.poll(() => sockets[0].closed).toBe(true)
  })
})

it('reads a body that ends with the connection, and the first value of a header', async () => {
  const { send } = await open((socket) => socket.end(`${ok}X-A: 1\r\nx-a: 2\r\n\r\ndone`))
  const headers = { 'x-a': '1' }
  expect(await send()).toMatchObject({ headers, body: 'done', end: 'complete' })
})

it.each([plain, `${chunked}4\r\ndone\r\n0\r\n\r\n`])(
  'takes no part of %j for the whole, and sends nothing twice',
  async (text) => {
    let length = 0
    const { send, requests } = await open((socket) => socket.end(text.slice(0, length)))
    for (; length < text.length; length++) {
      const hasHead = text.slice(0, length).includes('\r\n\r\n')
      expect(await send()).toMatchObject(hasHead ? { end: 'broken' } : { isWritten: true })
    }
    expect(requests).toHaveLength(text.length)
  },
)

it.each([
  'HTTP/2 200\r\n\r\n',
  'HTTP/1.1 2000 OK\r\n\r\n',
  'HTTP/1.1 101 Switching Protocols\r\n\r\n',
  'HTTP/1.1 200 OK\n\n',
  `${ok}content-length: 1\r\ncontent-length: 2\r\n\r\n`,
  `${ok}content-length: -1\r\n\r\n`,
  `${ok}content-length: 1\r\ntransfer-encoding: chunked\r\n\r\n`,
  `${ok}content-length : 1\r\n\r\n`,
  `${ok}x-a: 1\r\n folded\r\n\r\n`,
  `${ok}x-a: 1\rcontent-length: 0\r\n\r\n`,
])('refuses the head %j', async (text) => {
  const { send } = await open(whole(text))
  const error = 'the response is not valid HTTP'
  expect(await send()).toEqual({ kind: 'unanswered', isWritten: true, error })
})

it.each(['zz\r\n', '-1\r\n', `${'f'.repeat(300)}\r\n`, '1\r\nab\r\n0\r\n\r\n'])(
  'reports the chunk %j as a broken body',
  async (text) => {
    const { send } = await open(whole(chunked + text))
    expect(await send()).toMatchObject({ status: 200, end: 'broken' })
  },
)

it.each(['x'.repeat(17_000), 'a: b\r\n'.repeat(3000)])('limits the head (%#)', async (text) => {
  const { send } = await open(whole(ok + text))
  expect(await send()).toMatchObject({ error: 'the response headers are too large' })
})

it.each([
  ['says that it closes', `${ok}connection: Close\r\ncontent-length: 0\r\n\r\n`],
  ['closes soon', `${ok}keep-alive: timeout=1\r\ncontent-length: 0\r\n\r\n`],
  ['speaks HTTP/1.0', 'HTTP/1.0 200 OK\r\ncontent-length: 0\r\n\r\n'],
  ['announces a body for 204', 'HTTP/1.1 204 OK\r\ncontent-length: 2\r\n\r\n'],
  ['sends a second response', plain + plain],
])('keeps no connection to a server that %s', async (_, text) => {
  const { send, sockets } = await open(whole(text))
  for (let round = 0; round < 2; round++) expect(await send()).toMatchObject({ end: 'complete' })
  expect(sockets).toHaveLength(2)
})

it.each([
  ['writes to it', whole('HTTP/1.1 408 Timeout\r\ncontent-length: 0\r\n\r\n')],
  ['closes it', (socket: Socket) => socket.end()],
])('drops an idle connection if the server %s', async (_, disturb) => {
  const { send, sockets } = await open(
    whole(`${ok}keep-alive: timeout=600\r\n${plain.slice(ok.length)}`),
  )
  await send()
  disturb(sockets[0])
  await expect.poll(() => sockets[0].closed).toBe(true)
  expect(await send()).toMatchObject({ status: 200, body: 'done' })
})

it('does not send again when a kept connection breaks', async () => {
  const { send, requests } = await open((socket) =>
    requests.length === 1 ? socket.write(plain) : socket.destroy(),
  )
  await send()
  expect(await send()).toMatchObject({ kind: 'unanswered', isWritten: true })
  expect(requests).toHaveLength(2)
})

it('writes a length only where a body belongs, and closes after a DELETE with one', async () => {
  const { send, requests, host } = await open(whole(plain))
  const body = new Uint8Array()
  for (const changes of [{ method: 'GET', body }, { body }, { method: 'DELETE' }])
    await send(changes)
  const start = `/a%20b?c HTTP/1.1\r\nhost: ${host}\r\nconnection:`
  expect(requests).toEqual([
    `GET ${start} keep-alive\r\n\r\n`,
    `POST ${start} keep-alive\r\ncontent-length: 0\r\n\r\n`,
    `DELETE ${start} close\r\ncontent-length: 2\r\n\r\nhi`,
  ])
})

it.each([{ a: 'b\r\nc: d' }, { 'a b': 'c' }, { a: 'b\u010a' }, { 'Content-Length': '0' }])(
  'does not connect for the header %j',
  async (headers) => {
    const { send, sockets } = await open(whole(plain))
    expect(await send({ headers })).toMatchObject({ kind: 'unanswered', isWritten: false })
    expect(sockets).toEqual([])
  },
)

it('writes nothing after its signal, and ends a running request when it is closed', async () => {
  const { send, requests, transport, sockets } = await open(() => transport.close())
  expect(await send({}, AbortSignal.abort())).toMatchObject({ isWritten: false })
  expect(await send()).toMatchObject({ isWritten: true, error: 'the destination was closed' })
  await expect.poll(() => sockets.map(({ closed }) => closed)).toEqual([true])
  expect(requests).toHaveLength(1)
})
