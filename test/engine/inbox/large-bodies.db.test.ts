// @module-tag slow
import { once } from 'node:events'
import { createServer } from 'node:http'
import { handle } from 'hookledger/inline'
import { createNodeHandler } from 'hookledger/node'
import { github, shopify } from 'hookledger/providers'
import { describe, expect, it, onTestFinished } from 'vitest'
import { useScene } from '../../library/inline/scene.ts'
import { signingSecrets } from '../../library/inline/sender.ts'
import { workOff } from '../../support/probe.ts'

const scene = useScene()
const mebibyte = 2 ** 20
const sources = { github: github({ signingSecrets }), shop: shopify({ signingSecrets }) }
const types = { github: 'push', shop: 'orders/paid' }

describe.each([
  ['inline', 'receive'],
  ['inline', 'node'],
  ['engine', 'receive'],
  ['engine', 'node'],
])('%s through %s', (mode, route) => {
  async function open() {
    const seen = []
    const handlers = Object.entries(types).map(([name, type]) =>
      handle(name, type, async ({ body }) => void seen.push([name, body.commits.length])),
    )
    const app = scene[mode](undefined, { sources, handlers })
    const mount = createNodeHandler({ ...app, source: ({ url }) => url.slice(1) })
    const server = createServer((request, response) => void mount(request, response))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close().closeAllConnections())
    const post = async (source, init) => {
      const url = `http://127.0.0.1:${server.address().port}/${source}`
      const request = new Request(url, { method: 'POST', duplex: 'half', ...init })
      return (await (route === 'node' ? fetch(request) : app.receive(request, { source }))).status
    }
    const send = (source, commits, bytes) => {
      const id = crypto.randomUUID()
      const text = 'x'.repeat(bytes)
      const body = JSON.stringify({
        id,
        commits: Array.from({ length: commits }, () => ({ id })),
        text,
      })
      return post(source, sources[source].sign({ id, type: types[source], body }, Date.now()))
    }
    return { app, seen, post, send }
  }

  it("takes GitHub's largest bodies and their keys, and no other source's", async () => {
    const { app, seen, send } = await open()
    expect(await send('github', 50_000, 22 * mebibyte)).toBe(200)
    expect(await send('github', 1, 25 * mebibyte)).toBe(413)
    expect(await send('shop', 1, mebibyte)).toBe(413)
    await send('shop', 10_001, 0)
    expect(await send('shop', 1, 0)).toBe(200)
    if (app.runOnce) await workOff(app)
    expect(seen.toSorted()).toEqual([
      ['github', 50_000],
      ['shop', 1],
    ])
  })

  it('caps the large bodies in flight, and still takes small ones', async () => {
    const { app, post, send } = await open()
    const bytes = new Uint8Array(24 * mebibyte)
    const streams = []
    const unfinished = Array.from({ length: 5 }, () =>
      post('github', {
        body: new ReadableStream({
          start(stream) {
            streams.push(stream)
            stream.enqueue(bytes)
          },
        }),
      }),
    )
    expect(await Promise.race(unfinished)).toBe(503)
    expect([await send('shop', 1, 0), await send('github', 1, 0)]).toEqual([200, 200])
    // The refused one is closed already.
    await Promise.allSettled(streams.map(async (stream) => stream.close()))
    expect((await Promise.all(unfinished)).toSorted()).toEqual([400, 400, 400, 400, 503])
    expect(await send('github', 1, 10 * mebibyte)).toBe(200)
    if (app.runOnce) await workOff(app)
  })
})
