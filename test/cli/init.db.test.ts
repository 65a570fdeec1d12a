// @module-tag slow
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { hookledger as example } from '../../examples/catalogue/hookledger.config.ts'
import { findConfigFile, loadConfig } from '../../src/cli/config-file.ts'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import { partsOf } from '../../src/hookledger.ts'
import { blocks, page } from '../docs/pages.ts'
import { run } from './memory-world.ts'

let directory: string

beforeEach(() => {
  directory = mkdtempSync(join(import.meta.dirname, 'init-'))
  vi.stubEnv('STRIPE_WEBHOOK_SECRET', 'whsec_0123456789abcdef')
  vi.stubEnv('STRIPE_API_KEY', 'sk_test_0123456789abcdef')
})

afterEach(() => {
  rmSync(directory, { recursive: true })
  vi.unstubAllEnvs()
})

describe('hookledger init', () => {
  it('writes a configuration and says what to do next', async () => {
    const { code, stdout } = await run(['init'], { cwd: directory })
    expect(code).toBe(0)
    expect(stdout).toContain('wrote hookledger.config.ts')
    expect(stdout).toContain('hookledger dev')
    const json = await run(['init', '--json'], { cwd: directory })
    expect(json.code).toBe(2)
  })

  it("keeps a server's files in src, where the CLI finds the configuration", async () => {
    mkdirSync(join(directory, 'src'))
    writeFileSync(join(directory, 'package.json'), '{"dependencies":{"@nestjs/core":"11"}}')
    const { stdout } = await run(['init', '--json'], { cwd: directory })
    expect(JSON.parse(stdout).written).toEqual(['src/hookledger.config.ts', 'src/webhooks.ts'])
    expect(readFileSync(join(directory, 'src/webhooks.ts'), 'utf8')).toContain(
      `from './hookledger.config.js'`,
    )
    expect(findConfigFile(directory, undefined)).toBe(join(directory, 'src/hookledger.config.ts'))
    expect((await run(['init'], { cwd: directory })).code).toBe(2)
  })

  it('leaves the worker to dev as Getting started does, unless the written app starts one', async () => {
    const stepsOf = async (way) => {
      const cwd = join(directory, way)
      mkdirSync(cwd)
      writeFileSync(join(cwd, 'package.json'), '{"dependencies":{"hono":"4"}}')
      return (await run(['init', `--${way}`], { cwd })).stdout
    }
    const lines = (await stepsOf('orders')).match(/hookledger dev.*|if \(.*start\(\)/g)
    expect(lines).toHaveLength(2)
    for (const line of lines) expect(page('docs/getting-started.md').text).toContain(line)
    expect(await stepsOf('checkout')).toMatch(/ dev .+ --no-worker\n/)
  })

  it('follows the package manager, variables and webhook route of an existing app', async () => {
    const old = 'app/api/webhooks/stripe/route.ts'
    const files = {
      'package.json': '{"dependencies":{"next":"16","stripe":"23"}}',
      'pnpm-lock.yaml': '',
      '.env.example':
        'TEST_DATABASE_URL=\nPOSTGRES_URL=postgres://u:hunter2@db/app\nSTRIPE_SECRET_KEY=\nSTRIPE_WEBHOOK_SECRET=',
      [old]: 'stripe.webhooks\n  .constructEvent(body)',
      'node_modules/other/index.js': 'stripe.webhooks.constructEvent(body)',
    }
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(join(directory, path, '..'), { recursive: true })
      writeFileSync(join(directory, path), text)
    }
    const { stdout } = await run(['init'], { cwd: directory })
    expect(stdout).toContain('1. pnpm add pg\n')
    expect(stdout.match(/hookledger dev.*/g)).toEqual([
      'hookledger dev --forward-to http://localhost:3000/api/hookledger/stripe',
    ])
    expect(stdout).toContain('wrote app/api/hookledger/stripe/route.ts')
    expect(stdout).toContain(`already receives Stripe webhooks in ${old}.`)
    expect(stdout).toContain('docs/guides/moving-in.md')
    const file = join(directory, 'hookledger.config.ts')
    expect(stdout + readFileSync(file, 'utf8')).not.toContain('hunter2')

    vi.stubEnv('DATABASE_URL', '')
    vi.stubEnv('STRIPE_API_KEY', '')
    vi.stubEnv('POSTGRES_URL', 'postgres://127.0.0.1/app')
    vi.stubEnv('STRIPE_SECRET_KEY', 'sk_live_0123456789abcdef')
    vi.stubEnv('STRIPE_WEBHOOK_SECRET', 'whsec_old_0123456789abcdef')
    vi.stubEnv('STRIPE_HOOKLEDGER_WEBHOOK_SECRET', 'whsec_new_0123456789abcdef')
    const { options, config } = partsOf((await loadConfig(file, directory)).hookledger)
    expect(config).toMatchObject({ database: 'postgres://127.0.0.1/app', environment: 'live' })
    expect(stdout).toContain('secret in STRIPE_HOOKLEDGER_WEBHOOK_SECRET')
    const body = '{"id":"evt_1","type":"coupon.created","livemode":true}'
    const headers = new Headers(signStripe(body, 'whsec_new_0123456789abcdef'))
    const request = { headers: (name) => headers.get(name), rawBody: Buffer.from(body) }
    expect(options.sources.stripe.verify(request, Date.now())).toMatchObject({ ok: true })
  })

  it("writes the guide's configuration with --checkout, and refuses two ways at once", async () => {
    expect((await run(['init', '--handlers', '--orders'], { cwd: directory })).code).toBe(2)
    const { stdout } = await run(['init', '--checkout'], { cwd: directory })
    // The steps of "Try a sale" come first.
    expect(stdout).toMatch(/pg stripe resend\n.+ dev\n[^]+store address[^]+express tsx\n.+shop.mjs/)
    const written = readFileSync(join(directory, 'hookledger.config.ts'), 'utf8')
    const shown = blocks(page('docs/guides/checkout.md')).find(
      ({ file }) => file === 'hookledger.config.ts',
    )
    // The guide's email and `fulfill` are cut to one product. A test of the manual runs them.
    const shared = shown.text.replace(/^const email [^]*?^\}\)|^ {6}const to [^]*?^ {4}\}/gm, '')
    expect(shared).toContain('async changed')
    for (const line of shared.split('\n')) expect(written).toContain(line.replace(/new Date.*/, ''))
  })

  it("calls the app's route with --orders --call", async () => {
    const init = async (...line) => (await run(['init', ...line], { cwd: directory })).code
    expect(await init('--call', 'http://localhost:8000/')).toBe(2)
    expect(await init('--orders', '--call', 'localhost:8000')).toBe(2)
    expect(await init('--orders', '--call', "http://localhost:8000/it's")).toBe(0)
    vi.stubEnv('SHOP_SIGNING_SECRET', `whsec_${btoa('0123456789abcdef'.repeat(2))}`)
    const { hookledger } = await loadConfig(join(directory, 'hookledger.config.ts'), directory)
    const { kind, problem } = partsOf(hookledger).config.destinations.get('shop')
    expect([kind, problem]).toEqual(['http', undefined])
  })

  it('never overwrites', async () => {
    await run(['init'], { cwd: directory })
    const config = join(directory, 'hookledger.config.ts')
    writeFileSync(config, 'mine')
    const again = await run(['init'], { cwd: directory })
    expect([again.code, again.stdout]).toEqual([2, ''])
    expect(again.stderr).toContain('hookledger.config.ts already exists: nothing was written')
    expect(readFileSync(config, 'utf8')).toBe('mine')
    rmSync(config)
    expect(JSON.parse((await run(['init', '--json'], { cwd: directory })).stdout)).toEqual({
      written: ['hookledger.config.ts'],
      kept: [],
    })
  })

  it('writes TypeScript that compiles as strictly as this package', async () => {
    await run(['init'], { cwd: directory })
    for (const way of ['orders', 'handlers', 'checkout']) {
      mkdirSync(join(directory, way))
      await run(['init', `--${way}`], { cwd: join(directory, way) })
    }
    const config = ts.readConfigFile(join(import.meta.dirname, '../../tsconfig.json'), (path) =>
      readFileSync(path, 'utf8'),
    ) as { config: { compilerOptions: object } }
    const { options } = ts.parseJsonConfigFileContent(
      { compilerOptions: config.config.compilerOptions, files: [] },
      ts.sys,
      join(import.meta.dirname, '../..'),
    )
    const program = ts.createProgram(
      ['.', 'orders', 'handlers', 'checkout'].map((folder) =>
        join(directory, folder, 'hookledger.config.ts'),
      ),
      options,
    )
    const problems = program
      .getSourceFiles()
      .filter((file) => file.fileName.startsWith(directory))
      .flatMap((file) => [
        ...program.getSyntacticDiagnostics(file),
        ...program.getSemanticDiagnostics(file),
      ])
    expect(
      problems.map((problem) => ts.flattenDiagnosticMessageText(problem.messageText, '\n')),
    ).toEqual([])
  })

  it('writes a valid configuration with the catalogue of the tested example', async () => {
    await run(['init'], { cwd: directory })
    const { hookledger } = await loadConfig(join(directory, 'hookledger.config.ts'), directory)
    expect(partsOf(hookledger).options.billing!.products).toEqual(
      partsOf(example).options.billing!.products,
    )
  })
})
