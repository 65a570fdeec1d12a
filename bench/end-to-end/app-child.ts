/** The Express app in a process of its own. It reports its state at start and on every message, and the message `end` ends its turn. */
import type { AddressInfo } from 'node:net'
import express from 'express'
import type pg from 'pg'
import { createBenchPool } from '../server.ts'
import { counters, routes, turn } from './routes.ts'

const [setting = '', url = '', schema = ''] = process.argv.slice(2)
const [name = '', concurrency = '10'] = setting.split(':')
const route = routes[name]
if (route === undefined)
  throw new Error(`unknown route "${name}": use ${Object.keys(routes).join(', ')}`)
const pool = createBenchPool(url, 10)
// Connections stay warm while the other sides take their turns.
pool.options.idleTimeoutMillis = 0
let [roundTrips, statements] = [0, 0]
pool.on('connect', (client) => {
  const { connection } = client as unknown as pg.Client
  connection.on('readyForQuery', () => roundTrips++).on('commandComplete', () => statements++)
})
const handlers = await route(pool, schema, Number(concurrency))
const server = express()
  .post('/webhooks/stripe', ...handlers)
  .listen(0, '127.0.0.1', report)
process.on('disconnect', () => process.exit(0))
process.on('message', (message) => {
  turn.isOver = message === 'end'
  report()
})

function report(): void {
  const { port } = server.address() as AddressInfo
  const { maxRSS, userCPUTime, systemCPUTime } = process.resourceUsage()
  const cpuMs = (userCPUTime + systemCPUTime) / 1000
  const memoryMb = maxRSS / 1024
  process.send?.({ port, runs: counters.runs, roundTrips, statements, cpuMs, memoryMb })
  counters.runs = roundTrips = statements = 0
}
