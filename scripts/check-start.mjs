/**
 * Runs `npm start` in an empty data directory until the simulation has finished, asks it, and stops it.
 * With `--report` it checks the full report instead of the summary.
 */
import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { compile } from './compile.mjs'

const root = join(import.meta.dirname, '..')
const dataDir = mkdtempSync(join(tmpdir(), 'hookledger-start-'))
const env = { ...process.env, HOOKLEDGER_DATA_DIR: dataDir, PORT: '' }
const started = Date.now()
const child = spawn('npm', ['start', '--', ...process.argv.slice(2)], {
  cwd: root,
  env,
  stdio: ['ignore', 'pipe', 'pipe'],
})
let narrated = ''
child.stderr.on('data', (chunk) => {
  narrated += chunk
  process.stderr.write(chunk)
})
const closed = new Promise((resolve) =>
  child.on('close', (code, signal) => resolve({ code, signal })),
)
let printed = ''
const finished = new Promise((resolve) => {
  child.stdout.on('data', (chunk) => {
    printed += chunk
    if (/^simulation finished$/m.test(printed)) resolve(true)
  })
})
const late = new Promise((resolve) => setTimeout(() => resolve(false), 300_000).unref())
try {
  const inTime = await Promise.race([finished, late, closed.then(() => false)])
  console.log(printed)
  if (!inTime) throw new Error('the simulation did not finish')
  console.log(`simulation finished after ${Math.round((Date.now() - started) / 1000)} s`)
  if (/^\{|\b0001_/m.test(printed + narrated)) throw new Error('it printed JSON or migration names')
  const summary = [
    /^The demo shop handled 322 sales and [1-9]\d* subscriptions /m,
    /^ {2}[1-9]\d* lost webhooks recovered from Stripe\n {2}[1-9]\d* duplicates counted once$/m,
    /^ {2}[1-9]\d* failures of the email service, /m,
    /^ +[2-4] {2}A buyer paid for a closed order$/m,
    /^ +\d {2}Changed outside Hookledger$/m,
    /\n\n(?:.+\n){5}simulation finished\n$/,
  ]
  const report = [
    /^ {2}simulated +\d+ orders and \d+ subscriptions of the shop, [1-9]\d* organizations in /m,
    /^ {2}catalogue +22 sales to 20 buyers, 8 with access /m,
    /^ {2}tickets +20 orders in the app's own table: \d+ paid, [2-4] held /m,
    /^ {2}credits +9600 tokens spent on 32 jobs, .*; 19900 left$/m,
    /^ {2}subscriptions +[1-9]\d* started by [1-9]\d* organizations: .*\d+ active.*; [1-9]\d* seats, [1-9]\d* credits$/m,
    /^ {2}fetches +[1-9]\d* events caused [1-9]\d* requests to the provider$/m,
    /^ {2}emails +\d+ operations, \d+ calls, \d+ arrived, each exactly once$/m,
    /^ {2}mail faults +.*\d+ times 429.*; after sending: \d+ times 500, \d+ lost responses, \d+ timeouts$/m,
    /^ {2}retried +[1-9]\d* duplicates prevented by idempotency keys$/m,
    /^ {2}reconciled +\d+ runs?: [1-9]\d* records in \d+ calls?$/m,
    /^ {2}lag +([1-9]\d*) events never delivered: \1 recovered by reconciliation$/m,
    /^ {2}tampered with +6 orders changed by SQL: all detected$/m,
    /^ {2}compared +every other order and every subscription matches .*, and the mail service logged each email once$/m,
    /^ {2}audit +every guarantee holds; \d+ rows covered by open problems$/m,
  ]
  for (const line of process.argv.includes('--report') ? report : summary) {
    if (!line.test(printed)) throw new Error(`the summary does not say ${line}`)
  }
  const output = (program, args) =>
    execFileSync(program, args, { cwd: root, env, encoding: 'utf8' })
  const askThroughNpm = (...args) => output('npm', ['run', '--silent', 'hookledger', '--', ...args])
  // The compiled command line starts in a fraction of the time that npm and the source take.
  await compile(root, ['examples'])
  const cli = ['.build/src/cli/main.js', '--config', '.build/examples/demo/hookledger.config.js']
  const ask = (...args) => output(process.execPath, [...cli, ...args])
  const counted = () => {
    const { events, orders, findings } = JSON.parse(ask('status', '--json'))
    // an event that no order claims goes from deferred to ignored on a timer, with or without reconciliation
    const { total, processed, dead } = events
    return JSON.stringify({ total, processed, dead, orders, findings })
  }
  const { url, providerUrl } = JSON.parse(readFileSync(join(dataDir, 'dev.json'), 'utf8'))
  const shown = await (await fetch(`${url}/api/overview`)).json()
  const ofConsole = process.argv.includes('--report')
    ? []
    : [
        shown.summary.headline,
        `${shown.prevented.recovered} lost`,
        `${shown.prevented.duplicates} duplicates`,
      ]
  for (const text of [...ofConsole, ...shown.causes.map(({ title }) => title)])
    if (!printed.includes(text))
      throw new Error(`the console says "${text}", and the summary does not`)
  // An unclaimed payment becomes a problem only two minutes later.
  const { counts } = JSON.parse(ask('payments', '--json'))
  if (counts.payment.unclaimed > 0)
    throw new Error('the summary omits payments that no code served')
  const active = await (await fetch(`${url}/api/orders?workflow=saas&state=active`)).json()
  const [, followed = active.items.at(-1).order_id] = /explain (sub_\w+) /.exec(printed) ?? []
  const story = askThroughNpm('explain', followed, '--verbose')
  console.log(story)
  for (const line of [
    /^order sub_\w+ of workflow saas is \w+/m,
    /fetched subscription sub_\w+: response \d+/,
    /fulfilled, stays .*$/m,
  ]) {
    if (!line.test(story)) throw new Error(`the story of ${followed} does not say ${line}`)
  }
  console.log(ask('audit'))
  const before = counted()
  console.log(ask('reconcile'))
  if (counted() !== before) throw new Error(`reconcile changed something: ${before} ${counted()}`)
  const list = (...filter) =>
    ask('problems', 'list', '--json', ...filter)
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line))
  const kinds = ['tampered', 'entitlement_without_state']
  const seeded = kinds.flatMap((kind) => list('--kind', kind))
  const orders = new Set(seeded.map((finding) => finding.order_id))
  if (orders.size !== 6) throw new Error(`tampering was found of ${orders.size} orders`)
  // an order with both is set right by one of them
  for (const order of orders) {
    const { finding_id: id } = seeded.find((finding) => finding.order_id === order)
    console.log(ask('repair', 'apply', id, '--reason', 'it was changed by hand'))
  }
  ask('reconcile')
  const left = kinds.flatMap((kind) => list('--kind', kind))
  if (left.length > 0) throw new Error(`not repaired: ${JSON.stringify(left)}`)
  console.log(ask('audit'))
  console.log(ask('status'))
  const checkout = await fetch(providerUrl, { method: 'POST', body: 'product=pack' })
  const store = await fetch(checkout.url, { method: 'POST', body: 'action=pay' })
  // each request waits a few seconds for pending events
  for (let attempt = 1; !(await (await fetch(store.url)).text()).includes('500 tokens'); attempt++)
    if (attempt === 6) throw new Error('a purchase in the store granted no tokens')
  const scraped = join(dataDir, 'metrics.txt')
  writeFileSync(scraped, await (await fetch(`${url}/metrics`)).text())
  execFileSync(process.execPath, [join(root, 'scripts', 'check-alerts.mjs'), scraped], {
    stdio: 'inherit',
  })
} finally {
  child.kill('SIGTERM')
  const { code, signal } = await closed
  rmSync(dataDir, { recursive: true, force: true })
  if (code !== 0) throw new Error(`npm start ended with ${code ?? signal}`)
}
