/** An app in either mode, on any runtime. It prints its port, and kills itself in the handler of its nth event. */
import { createServer } from 'node:http'
import { createInline, handle } from 'hookledger/inline'
import { createNodeHandler } from 'hookledger/node'
import { credit, pay } from './sender.ts'

const { mode, database, diesAt, afterCommit } = JSON.parse(process.argv[2])
const die = () => process.kill(process.pid, 'SIGKILL')
let calls = 0

const handler = handle('pay', 'paid', async (input) => {
  await credit(input)
  if (++calls !== diesAt) return
  if (afterCommit) input.onCommit(die)
  else die()
})
const options = { database, environment: 'test', sources: { pay }, handlers: [handler] }
const more = { inlineTable: 'hookledger_events', limits: { partitionsAheadDays: 3 } }
const app =
  mode === 'engine'
    ? (await import('hookledger')).createHookledger({ ...options, ...more })
    : createInline(options)
await app.start?.()

const { Bun, Deno } = globalThis
const address = { hostname: '127.0.0.1', port: 0 }
const fetch = (request) => app.receive(request, { source: 'pay' })
const onListen = ({ port }) => console.log(String(port))
if (Bun) onListen(Bun.serve({ ...address, fetch }))
else if (Deno) Deno.serve({ ...address, onListen }, fetch)
else {
  const server = createServer(createNodeHandler({ ...app, source: 'pay' }))
  server.listen(0, '127.0.0.1', () => onListen(server.address()))
}
