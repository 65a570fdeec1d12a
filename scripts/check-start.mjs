/** Runs `npm start` in an empty data directory until the simulation has finished, asks it, and stops it. */
import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { compile } from './compile.mjs'

const root = join(import.meta.dirname, '..')
const dataDir = mkdtempSync(join(tmpdir(), 'hookledger-start-'))
const env = { ...process.env, HOOKLEDGER_DATA_DIR: dataDir, PORT: '' }
const started = Date.now()
const child = spawn('npm', ['start'], {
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
    /^The demo shop handled 100 ticket orders and 35 sales /m,
    /^ {2}[1-9]\d* lost webhooks recovered from Stripe.*\n {2}[1-9]\d* duplicates counted once/m,
    /^Each of those buyers has the right tickets, access and credits\.$/m,
    /^8 problems need your attention\.$/m,
    /\n\n(?:.+\n){5}simulation finished\n$/,
  ]
  for (const line of summary) {
    if (!line.test(printed)) throw new Error(`the summary does not say ${line}`)
  }
  const output = (program, args) =>
    execFileSync(program, args, { cwd: root, env, encoding: 'utf8' })
  const askThroughNpm = (...args) => output('npm', ['run', '--silent', 'hookledger', '--', ...args])
  // The compiled command line starts in a fraction of the time that npm and the source take.
  await compile(root, ['examples', 'demo'])
  const cli = ['.build/src/cli/main.js', '--config', '.build/demo/hookledger.config.js']
  const ask = (...args) => output(process.execPath, [...cli, ...args])
  const counted = () => {
    const { events, orders, findings } = JSON.parse(ask('status', '--json'))
    // The failing sales are retried on a timer, with or without reconciliation, so dead events are not counted.
    const { total, processed } = events
    return JSON.stringify({ total, processed, orders, findings })
  }
  const { url, providerUrl } = JSON.parse(readFileSync(join(dataDir, 'dev.json'), 'utf8'))
  const shown = await (await fetch(`${url}/api/overview`)).json()
  const ofConsole = [
    shown.summary.headline,
    `${shown.prevented.recovered} lost`,
    `${shown.prevented.duplicates} duplicates`,
    ...shown.causes.map(({ title }) => title.replace(/^.* fails/, 'fails')),
  ]
  for (const text of ofConsole)
    if (!printed.includes(text))
      throw new Error(`the console says "${text}", and the summary does not`)
  // An unclaimed payment becomes a problem only two minutes later.
  const { counts } = JSON.parse(ask('payments', '--json'))
  if (counts.payment.unclaimed > 0)
    throw new Error('the summary omits payments that no code served')
  const story = askThroughNpm('explain', /explain (\S+)$/m.exec(printed)[1])
  console.log(story)
  if (!/paid twice/i.test(story)) throw new Error('explain does not show the double payment')
  console.log(ask('audit'))
  const before = counted()
  console.log(ask('reconcile'))
  if (counted() !== before) throw new Error(`reconcile changed something: ${before} ${counted()}`)
  const list = (...filter) =>
    ask('problems', 'list', '--json', ...filter)
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line))
  const [{ finding_id: id }] = list('--kind', 'row_differs')
  console.log(ask('repair', 'apply', id, '--choice', 'restore', '--reason', 'changed by hand'))
  ask('reconcile')
  const left = list('--kind', 'row_differs')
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
