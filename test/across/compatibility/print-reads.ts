/**
 * Prints what the version it runs in returns for every read command and GET route, as one JSON
 * object. The ids come from the database, and the arguments are the time and the config file.
 */
import { mock } from 'node:test'
import { createConsole } from 'hookledger/console'
import { Environment } from '../../../src/cli/environment.ts'
import { runCli } from '../../../src/cli/run-cli.ts'
import { csvRows } from './differences.ts'

const { hookledger, pool } = await import(`./${process.argv[3]}`)
mock.timers.enable({ apis: ['Date'], now: Number(process.argv[2]) })
const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
const ids = {
  order_id: await column('select order_id from hookledger.orders order by 1'),
  subject: await column('select distinct subject from hookledger.credit_balances order by 1'),
  finding_id: await column('select finding_id from hookledger.findings order by 1'),
  event_id: await column(`select min(event_id) from hookledger.webhook_inbox
    group by state, event_type order by 1`),
  operation_id: await column(`select min(operation_id::text) from hookledger.outbox_operations
    group by state, attempts order by 1`),
  bulk_id: await column('select bulk_id from hookledger.bulk_acts order by 1'),
  name: await column('select distinct workflow from hookledger.orders order by 1'),
  source: ['stripe:stripe:test'],
}
const dead = await column(`select event_id from hookledger.webhook_inbox where state = 'dead'`)
const results = {}

const api = createConsole(hookledger, { authorize: () => ({ actor: 'ada', roles: ['admin'] }) })
async function get(path) {
  const response = await api.fetch(new Request(`https://ops.test${path}`))
  const isJson = response.headers.get('content-type').includes('json')
  const output = isJson ? await response.json() : csvRows(await response.text())
  results[`GET ${path}`] = { status: response.status, output }
  return output
}

function expand(path) {
  const [placeholder, name] = /{(\w+)}/.exec(path) ?? []
  if (name === undefined) return [path]
  return (ids[name] ?? []).flatMap((id) =>
    expand(path.replace(placeholder, encodeURIComponent(id))),
  )
}

const { paths } = await (await api.fetch(new Request('https://ops.test/api/openapi.json'))).json()
// The last two need a query parameter, and are read below.
const skipped = ['/api/openapi.json', '/api/search', '/api/takings/question']
for (const path of Object.keys(paths).sort()) {
  if (paths[path].get === undefined || skipped.includes(path)) continue
  for (const each of expand(path)) await get(each)
  const { parameters = [] } = paths[path].get
  if (path.includes('{')) continue
  for (const { name, schema } of parameters)
    for (const value of schema.enum ?? []) await get(`${path}?${name}=${value}`)
  if (!parameters.some(({ name }) => name === 'cursor')) continue
  const { next } = await get(`${path}?limit=2`)
  if (next) await get(`${path}?limit=2&cursor=${encodeURIComponent(next)}`)
}
const subject = ids.subject.includes('user:paid') ? 'user:paid' : 'user:done'
const searches = [subject, `${subject.slice(5)}@example.com`, ids.order_id[1], ...dead]
for (const text of searches) await get(`/api/search?q=${encodeURIComponent(text)}`)
for (const id of ids.order_id.filter((each) => each.includes(':sale:')))
  await get(`/api/takings/question?sale=${encodeURIComponent(id)}`)

async function run(...args) {
  const printed = { stdout: '', stderr: '' }
  const stream = (name) => ({
    write: (text) => {
      printed[name] += text
      return true
    },
  })
  const isCsv = args[0] === 'export'
  const flags = [
    '--config',
    `test/across/compatibility/${process.argv[3]}`,
    ...(isCsv ? [] : ['--json']),
  ]
  const status = await runCli([...args, ...flags], {
    environment: new Environment(),
    cwd: process.cwd(),
    program: 'hookledger',
    stdout: stream('stdout'),
    stderr: stream('stderr'),
  })
  const lines = printed.stdout.split('\n').filter((line) => line !== '')
  const output = isCsv ? csvRows(printed.stdout) : lines.map((line) => JSON.parse(line))
  results[args.join(' ')] = {
    status,
    output,
    ...(status !== 0 && status !== 3 && { error: printed.stderr }),
  }
}

const commands = `status, audit, doctor, graph, problems list --state all, dead list, dead errors,
  outbox list, outbox list --state sent, outbox list --state dead, shadow list, erase ${subject},
  billing sync, billing import, replay --dry-run --since 1d, migrate --dry-run`
for (const command of commands.split(/,\s+/)) await run(...command.split(' '))
for (const list of ['payments', 'refunds', 'entitlements', 'credits']) await run('export', list)
for (const id of dead) await run('dead', 'show', id)
for (const id of [...ids.order_id, ...ids.subject, ...ids.operation_id, ...searches])
  await run('explain', id)
for (const id of ids.operation_id) await run('outbox', 'show', id)
for (const id of ids.finding_id) {
  await run('problems', 'show', id)
  await run('repair', 'plan', id)
}
for (const method of ['overview', 'access', 'history'])
  for (const subject of ids.subject) {
    const output = await hookledger.billing[method](method === 'history' ? { subject } : subject)
    results[`billing.${method} ${subject}`] = { status: 0, output }
  }
process.stdout.write(JSON.stringify(results), () => process.exit(0))
