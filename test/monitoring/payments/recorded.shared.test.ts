/** The packed package, installed into an empty project, on sales that other projects recorded at Stripe. */
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { expect, it, onTestFinished } from 'vitest'
import { expandPaths } from '../../../src/testing/simulators/stripe/api/expand.ts'
import { installPacked, pinned } from '../../support/packed.ts'
import { createTestDatabase } from '../../support/test-database.ts'

const folder = '../shared/recorded-sales'
const eventTypes = {
  payment_intent: 'payment_intent.succeeded',
  invoice: 'invoice.paid',
  'checkout.session': 'checkout.session.completed',
  refund: 'refund.created',
}

/** Its times are moved to an hour ago, and its events are derived from its objects. */
function readRecording(file) {
  const text = readFileSync(`${folder}/${file}`, 'utf8')
  const shift = Math.floor(Date.now() / 1000) - 3600 - JSON.parse(text).objects[0].created
  const isTime = (value) => Number.isInteger(value) && value > 1.5e9 && value < 2e9
  const { apiVersion, expected, objects } = JSON.parse(text, (_, value) =>
    isTime(value) ? value + shift : value,
  )
  const events = objects
    .filter(({ object }) => object in eventTypes)
    .map((object) => ({
      ...{
        object: 'event',
        id: `evt_${object.id}`,
        type: eventTypes[object.object],
        livemode: false,
      },
      ...{ api_version: apiVersion, created: object.created, data: { object } },
    }))
  // Before 2022-11-15, an intent embeds its charges.
  const embedded = objects.flatMap(({ charges }) => charges?.data ?? [])
  return {
    name: file.slice(0, -5),
    apiVersion,
    expected,
    events,
    objects: [...objects, ...embedded, ...events],
  }
}

function answer(objects, { pathname, searchParams: query }) {
  const store = {
    findAny: (id) => objects.find((each) => each.id === id),
    list: (kind) => objects.filter(({ object }) => object === kind),
  }
  const filters = { ...Object.fromEntries(query), type: query.getAll('types[]') }
  const matches = (each) =>
    each.created >= Number(filters['created[gte]'] ?? 0) &&
    each.created < Number(filters['created[lt]'] ?? Infinity) &&
    (filters.type.length === 0 || filters.type.includes(each.type)) &&
    ['payment_intent', 'invoice', 'subscription', 'customer'].every((key) =>
      [undefined, each[key]].includes(filters[key]),
    )
  const listed = store.list(pathname.slice(4, -1).replace('/', '.')).filter(matches)
  const found = store.findAny(pathname.split('/').at(-1)) ?? {
    object: 'list',
    data: listed.sort((a, b) => b.created - a.created),
    has_more: false,
  }
  const paths = [...query].flatMap(([name, value]) => (name.startsWith('expand[') ? value : []))
  return expandPaths(store, found, paths)
}

const config = `import { createHookledger, stripe } from 'hookledger'
  import recordings from './recordings.json' with { type: 'json' }
  export const hookledger = createHookledger({
    sources: Object.fromEntries(recordings.map(({ name, apiVersion }, index) => [name,
      stripe({ signingSecrets: ['whsec_${'r'.repeat(32)}'], apiKey: 'sk_test_' + index, apiBase: process.env.API_BASE, apiVersion })])),
    reconcile: { callsPerSecond: 1000 },
    orders: { app: 'shop', createsFrom: new Date(Date.now() - 86400000), creates: () => true, async fulfill() {} },
  })`
const deliver = `import { stripeDelivery } from 'hookledger/testing'
  import { hookledger } from './hookledger.config.js'
  import recordings from './recordings.json' with { type: 'json' }
  for (const { name, events } of recordings)
    for (const event of events)
      await hookledger.ingest({ ...stripeDelivery(event, { secret: 'whsec_${'r'.repeat(32)}' }), source: name })
  await hookledger.runOnce({ budgetMs: 60000, checks: false })
  await hookledger.stop()`

it('gives each recorded sale the outcome of its order', async () => {
  const recordings = readdirSync(folder)
    .filter((file) => file.endsWith('.json'))
    .map(readRecording)
  const server = createServer((request, response) => {
    const { objects } = recordings[Number(request.headers.authorization.split('_').at(-1))]
    response.writeHead(200, { 'content-type': 'application/json', 'request-id': 'req_1' })
    response.end(JSON.stringify(answer(objects, new URL(request.url, 'http://localhost'))))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const [project, database] = [
    await installPacked([pinned('pg'), pinned('stripe')]),
    await createTestDatabase(),
  ]
  onTestFinished(() => Promise.all([project.remove(), database.drop()]))
  project.write('recordings.json', recordings)
  project.write('hookledger.config.js', config.replace('Date.now()', String(Date.now())))
  project.write('deliver.js', deliver)
  const env = { DATABASE_URL: database.url, API_BASE: `http://127.0.0.1:${server.address().port}` }
  const cli = (...line) => project.run(['node_modules/.bin/hookledger', ...line], env)

  await cli('migrate')
  await project.run([process.execPath, 'deliver.js'], env)
  await cli('reconcile')
  const lines = (await cli('payments', 'list', '--json'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  const outcomesOf = (name) => [
    ...new Set(
      lines.flatMap(({ source, kind, outcome }) =>
        source === name && kind !== 'refund' ? outcome : [],
      ),
    ),
  ]
  const outcomes = { paid: 'served', held: 'reported', refunded: 'returned' }
  expect(recordings.map(({ name }) => [name, outcomesOf(name)])).toEqual(
    recordings.map(({ name, expected }) => [name, [outcomes[expected.state]]]),
  )
  expect(await cli('payments')).toContain(
    'Stripe took 14 payments: 11 were served, 1 was returned, and 2 have an open problem.',
  )
})
