/** An app in either mode. It prints its port, and kills itself in the handler of its nth event. */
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

const server = createServer(createNodeHandler({ ...app, source: 'pay' }))
server.listen(0, '127.0.0.1', () => console.log(String(server.address().port)))
