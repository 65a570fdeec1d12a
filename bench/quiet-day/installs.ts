/** Installs the current source and released versions as a user would, and measures their sizes. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as script from '../../scripts/entry-points.mjs'
import { commits } from '../end-to-end/releases.ts'
import { rounded } from '../figures.ts'
import { createBenchPool, dropSchemas } from '../server.ts'
import { compressedBudgetKb, folderMb, routeKb } from './bundle.ts'
import { firstWebhookApp } from './first-webhook.ts'

// The benchmarks run from .build/, which has no copy of the scripts.
const { entryPoints } = (await import(
  pathToFileURL('scripts/entry-points.mjs').href
)) as typeof script

type Sizes = { readonly name: string; readonly headroom?: number } & Record<string, unknown>
type Loaded = { readonly modules: number; readonly kb: number }

const configuration = `import { createHookledger, stripe } from 'hookledger'
export default createHookledger({
  environment: 'test',
  schema: process.env.SCHEMA,
  sources: { stripe: stripe({ signingSecrets: ['whsec_a_cold_start_secret'] }) },
})`

function run(cwd: string, [command = '', ...args]: string[], env: object = {}): string {
  return execFileSync(command, args, { cwd, env: { ...process.env, ...env }, encoding: 'utf8' })
}

/** A release's files, inside the checkout, so that its build finds the same tools. */
function releasedSource(version: string): string {
  const commit = commits[version]
  if (commit === undefined) throw new Error(`unknown release "${version}"`)
  const folder = resolve('.build/bench-packages', commit)
  fs.mkdirSync(folder, { recursive: true })
  const input = execFileSync('git', ['archive', commit], { maxBuffer: 1 << 28 })
  execFileSync('tar', ['-x', '-C', folder], { input })
  return folder
}

function install(source: string, project: string): void {
  run(source, [process.execPath, 'scripts/build.mjs'])
  run(source, ['npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', project])
  const tarball = `./${fs.readdirSync(project)[0]}`
  const { devDependencies } = JSON.parse(fs.readFileSync('package.json', 'utf8')) as {
    devDependencies: Record<string, string>
  }
  const peers = ['pg', 'stripe'].map((name) => `${name}@${devDependencies[name]}`)
  fs.writeFileSync(join(project, 'package.json'), '{}')
  const flags = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline']
  run(project, ['npm', 'install', ...flags, tarball, ...peers])
}

async function firstOrder(project: string, url: string): Promise<Loaded> {
  const schema = `quiet_${process.pid}`
  const env = { DATABASE_URL: url, SCHEMA: schema, CARTS: `${schema}_app.carts` }
  const pool = createBenchPool(url, 1)
  try {
    await pool.query(`create schema ${schema}_app;
      create table ${env.CARTS} as select 1 as id, 4900 as total, 'EUR' as currency, 'open' as state`)
    fs.writeFileSync(join(project, 'hookledger.config.mjs'), configuration)
    run(project, ['node_modules/.bin/hookledger', 'migrate'], env)
    fs.writeFileSync(join(project, 'app.mjs'), firstWebhookApp)
    const printed = run(project, [process.execPath, 'app.mjs', 'orders'], env)
    const paid = await pool.query(`select from ${env.CARTS} where state = 'paid'`)
    if (paid.rowCount !== 1) throw new Error(`the first order was not fulfilled: ${printed}`)
    return JSON.parse(printed) as Loaded
  } finally {
    await pool.end()
    await dropSchemas(url, [schema, `${schema}_app`])
  }
}

async function measure(name: string, source: string, url: string): Promise<Sizes> {
  const project = fs.mkdtempSync(join(tmpdir(), 'hookledger-bench-'))
  try {
    install(source, project)
    const route = await routeKb(project, 'full')
    const installed = folderMb(join(project, 'node_modules'))
    const withoutStripe = installed - folderMb(join(project, 'node_modules/stripe'))
    const { modules, kb } = await firstOrder(project, url)
    return {
      name,
      route_kb: route.minified,
      route_gzip_kb: route.compressed,
      ...(entryPoints(source).some((entry) => entry.name === 'hookledger/inline') && {
        inline_hmac_kb: (await routeKb(project, 'hmac')).minified,
        inline_stripe_kb: (await routeKb(project, 'stripe')).minified,
      }),
      installed_mb: rounded(installed),
      without_stripe_mb: rounded(withoutStripe),
      modules_loaded: modules,
      loaded_kb: kb,
      headroom: compressedBudgetKb / route.compressed,
    }
  } finally {
    fs.rmSync(project, { recursive: true, force: true })
  }
}

/** Only the current source is held to the budget. */
export async function measureInstalls(url: string, releases: readonly string[]): Promise<Sizes[]> {
  const results = [await measure('current', process.cwd(), url)]
  for (const version of releases) {
    const { headroom: _, ...sizes } = await measure(version, releasedSource(version), url)
    results.push({ ...sizes, name: version })
  }
  return results
}
