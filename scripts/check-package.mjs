/**
 * Packs the tarball, installs it into an empty project and runs a ten-line app from it, as a user would.
 * A tarball given as the argument is used instead of packing again.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { startEmbeddedPostgres } from '../src/testing/postgres/start.ts'
import { checkTryASale } from './check-try-a-sale.mjs'

const root = join(import.meta.dirname, '..')
const versions = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).devDependencies
const mostPackages = 45
const dir = mkdtempSync(join(tmpdir(), 'hookledger-package-'))
const run = (command, args, options = {}) =>
  execFileSync(command, args, {
    cwd: dir,
    stdio: ['ignore', 'pipe', 'inherit'],
    encoding: 'utf8',
    ...options,
  })

/** The links of the installed manual that lead to files which the package omits. */
function brokenLinks(folder) {
  return readdirSync(folder, { recursive: true })
    .filter((file) => /\.md$|^llms\.txt$/.test(file) && !/^dist|node_modules/.test(file))
    .flatMap((file) =>
      [...readFileSync(join(folder, file), 'utf8').matchAll(/\]\((?![a-z]+:)([^)\s#]+)/g)]
        .filter(([, link]) => !existsSync(join(folder, dirname(file), link)))
        .map(([, link]) => `${file}: ${link}`),
    )
}

try {
  const [packed] = process.argv.slice(2)
  if (packed) run('cp', [packed, dir], { cwd: process.cwd() })
  else run('npm', ['pack', '--silent', '--pack-destination', dir], { cwd: root })
  const [tarball] = readdirSync(dir)
  writeFileSync(
    join(dir, 'package.json'),
    JSON.stringify({ name: 'empty-project', private: true, type: 'module' }),
  )
  const install = ['install', '--no-audit', '--no-fund', `./${tarball}`, `pg@${versions.pg}`]
  const { status, stderr } = spawnSync('npm', install, { cwd: dir, encoding: 'utf8' })
  if (status !== 0 || stderr.includes('hookledger')) throw new Error(`npm install said: ${stderr}`)
  const installed = run('npm', ['ls', '--all', '--parseable']).trim().split('\n').length - 1
  if (installed > mostPackages) throw new Error(`it installs ${installed} packages with pg`)
  const broken = brokenLinks(join(dir, 'node_modules/hookledger'))
  if (broken.length > 0) throw new Error(`the package has broken links:\n${broken.join('\n')}`)
  const notices = readFileSync(join(dir, 'node_modules/hookledger/dist/THIRD-PARTY-LICENSES.md'))
  for (const name of ['csv-parse', 'hono', 'qs', 'side-channel', 'react', 'zod', 'llhttp'])
    if (!notices.includes(`## ${name} `)) throw new Error(`the license of ${name} is missing`)
  const bill = readFileSync(join(dir, 'node_modules/hookledger/dist/bundled.cdx.json'))
  for (const name of ['react', 'undici', 'zod'])
    if (!bill.includes(`pkg:npm/${name}@`)) throw new Error(`bundled.cdx.json lacks ${name}`)
  writeFileSync(
    join(dir, 'hookledger.config.mjs'),
    `import { createHookledger, defineWorkflow, fulfill, orderId, money, stripe } from 'hookledger'
const sale = defineWorkflow('sale', {
  sources: ['stripe'], initial: 'open', opens: 'event', states: { open: {}, paid: { entitles: true } },
  transitions: { open: ['paid'] }, effects: { license: {} }, accepts: () => true,
}).on('checkout.session.completed', {
  order: ({ event }) => orderId(event.data.object.client_reference_id),
  decide: ({ event: { data: { object } } }) => fulfill({ to: 'paid', payment: { id: object.id, money: money(object.amount_total, object.currency) },
    effects: [{ type: 'license' }], entitle: [{ subject: 'user:1', entitlement: 'pro' }] }),
})
export default createHookledger({ sources: { stripe: stripe({ signingSecrets: ['whsec_0123456789abcdef'] }) }, workflows: [sale] })
`,
  )
  writeFileSync(
    join(dir, 'app.mjs'),
    `import hookledger from './hookledger.config.mjs'
import { checkoutSessionCompleted, signStripe, stripeBody } from 'hookledger/testing'
const body = stripeBody(checkoutSessionCompleted({ order: '1' }))
const request = () => new Request('http://shop/webhooks/stripe', { method: 'POST', body, headers: signStripe(body, 'whsec_0123456789abcdef') })
for (let copy = 0; copy < 3; copy++) if ((await hookledger.receive(request(), { source: 'stripe' })).status !== 200) throw new Error('not stored')
await hookledger.runOnce({ budgetMs: 5000 })
console.log(JSON.stringify(await hookledger.entitlements('user:1')))
await hookledger.stop()
`,
  )
  writeFileSync(
    join(dir, 'simulated.mjs'),
    `import { simulateStripe } from 'hookledger/testing'
const { options, close } = await simulateStripe()
const request = { method: 'POST', body: new URLSearchParams('metadata[a]=1'), headers: { authorization: 'Bearer ' + options.apiKey } }
const customer = await (await fetch(options.apiBase + '/v1/customers', request)).json()
if (customer.metadata?.a !== '1') throw new Error(JSON.stringify(customer))
await close()
`,
  )
  const hookledger = join(dir, 'node_modules', '.bin', 'hookledger')
  const postgres = await startEmbeddedPostgres({ dataDir: join(dir, 'data') })
  try {
    const env = { ...process.env, DATABASE_URL: postgres.url }
    run(hookledger, ['migrate', '--environment', 'test'], { env })
    const printed = run('node', ['app.mjs'], { env }).trim()
    if (!printed.includes('"entitlement":"pro"')) throw new Error(`the app printed ${printed}`)
    run(hookledger, ['audit'], { env })
    // These two use the bundled packages.
    writeFileSync(join(dir, 'orders.csv'), 'order,workflow,state\n2,sale,open\n')
    run(hookledger, ['adopt', 'orders.csv', '--check'], { env })
    run('node', ['simulated.mjs'])
    console.log(`${tarball} works, and installs ${installed} packages with pg`)
  } finally {
    await postgres.stop()
  }
  await checkTryASale(join(dir, tarball))
} finally {
  rmSync(dir, { recursive: true, force: true })
}
