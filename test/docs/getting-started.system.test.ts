// @module-tag crash
// @module-tag core
/** Follows docs/getting-started.md from top to bottom: its files, commands and clicks, and the output that it shows. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { compiled } from '../support/compiled.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { page, root } from './pages.ts'

const { text } = page('docs/getting-started.md')
const patiently = { timeout: 120_000, interval: 100 }

/** A block, or an instruction in a sentence. */
const step =
  /(?:^<!-- file: (?<file>\S+) -->\n)?^```(?<language>\w+)\n(?<body>[^]*?)^```$|Open `(?<url>http\S+)`|Open \*\*(?<link>.+?)\*\*|click \*\*(?<button>.+?)\*\*|Open the `(?<store>store)` address|(?:at the end|in place of the first line) of `(?<within>\w+)`|(?<stop>stop the app)|(?<restart>start the app again)/gm

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await once(server.close(), 'close')
  return port
}

class Reader {
  /** The processes that keep a terminal. */
  running = {}
  /** What every `dev` has printed. */
  printedByDev = []

  constructor(cwd, databaseUrl, port) {
    Object.assign(this, { cwd, databaseUrl, port })
  }

  /** The orders whose parcel `dev` has printed. */
  shipped = () =>
    this.printedByDev.flatMap(
      ({ output }) => output.match(/(?<=It would ship .*order: ')\d+/g) ?? [],
    )

  local = (line) =>
    line
      .replaceAll('localhost:3000', `127.0.0.1:${this.port}`)
      .replace('port: 3000', `port: ${this.port}`)

  spawn(line, env = {}) {
    const command = this.local(line)
      .replace('npx hookledger', `node ${compiled('src/cli/main.ts')}`)
      .replace('npx tsx', 'node --import=tsx')
      .replace(/\bID\b/, this.problem)
    const { PATH, HOME } = process.env
    const child = spawn('sh', ['-c', `exec ${command}`], {
      cwd: this.cwd,
      env: { PATH, HOME, ...env },
    })
    const started = { child, output: '', ended: once(child, 'close') }
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => (started.output += chunk))
    return started
  }

  async keep(name, line, env, ready) {
    await this.stop(name)
    const started = (this.running[name] = this.spawn(line, env))
    await vi.waitUntil(
      () => ready.test(started.output) || started.child.exitCode !== null,
      patiently,
    )
    expect(started.output).toMatch(ready)
    return started
  }

  async stop(name) {
    this.running[name]?.child.kill('SIGINT')
    await this.running[name]?.ended
  }

  async type(line) {
    if (line.startsWith('npx hookledger dev')) {
      const env = { PORT: '0', DATABASE_URL: this.databaseUrl }
      return void this.printedByDev.push(await this.keep('dev', line, env, /watching/))
    }
    if (line.endsWith('app.ts')) return this.keep('app', (this.appLine = line), {}, /^Open /m)
    // Only init may see this file, because it would end the folder's link to the compiled source.
    const manifest = join(this.cwd, 'package.json')
    if (line.includes('init')) writeFileSync(manifest, '{"dependencies":{"hono":"4"}}')
    // Stripe lists whole seconds, and a person needs longer than one to reach the terminal.
    if (line.endsWith('reconcile'))
      await vi.waitUntil(() => Date.now() > this.clickedAt + 1000, patiently)
    const attempt = async () => {
      const started = this.spawn(line)
      expect((await started.ended)[0], `${line}\n${started.output}`).toBe(0)
      this.output = started.output
      return started.output
    }
    // These two read what the worker is about to write.
    if (line.includes('problems list'))
      this.problem = await vi.waitUntil(
        async () => /^[0-9a-f]{8}/m.exec(await attempt())?.[0],
        patiently,
      )
    else if (line.includes('explain')) await expect.poll(attempt, patiently).toMatch(/\bis paid/)
    else await attempt()
    rmSync(manifest, { force: true })
  }

  /** Adds code at the end of a function of the configuration, or replaces the start of `rows`, and waits for dev to load it. */
  async add(name, code) {
    const file = join(this.cwd, 'hookledger.config.ts')
    const body = new RegExp(`^( *)(?:export )?async (?:function )?${name}\\([^]*?(?=^\\1\\})`, 'm')
    const reloads = () => this.running.dev.output.split('reloaded').length
    const before = reloads()
    writeFileSync(
      file,
      name === 'rows'
        ? readFileSync(file, 'utf8').replace(/^ *rows: .*\n/m, () => code)
        : readFileSync(file, 'utf8').replace(body, (old) => old + code),
    )
    await expect.poll(reloads, patiently).toBe(before + 1)
  }

  async open(url, request) {
    const response = await fetch(url, request)
    this.page = { url: response.url, html: await response.text() }
  }

  async click(label) {
    if (this.page.html.includes(`<button>${label}<`))
      return this.open(this.page.url, { method: 'POST', body: '' })
    const [, action] = new RegExp(`value="(\\w+)"[^>]*>\\s*${label}\\s*<`).exec(this.page.html)
    const body = new URLSearchParams({ action })
    const { status } = await fetch(this.page.url, { method: 'POST', body, redirect: 'manual' })
    expect(status).toBe(303)
    this.clickedAt = Date.now()
  }

  async follow({ file, language, body, url, link, button, store, within, stop, restart }) {
    if (file) writeFileSync(join(this.cwd, file), this.local(body))
    else if (within) this.within = within
    else if (language === 'js') await this.add(this.within, body)
    else if (language === 'sh') for (const line of body.trim().split('\n')) await this.type(line)
    else if (language === 'json') {
      const orders = async () => (await fetch(this.local('http://localhost:3000/orders'))).json()
      await expect.poll(orders, patiently).toEqual(JSON.parse(body))
      // A refund cancels a parcel that has not been sent yet, and this reader can be faster than the outbox.
      for (const { id } of JSON.parse(body).filter(({ status }) => status === 'paid'))
        await expect.poll(this.shipped, patiently).toContain(id)
    } else if (body?.startsWith('No warehouse'))
      await expect.poll(() => this.running.dev.output, patiently).toContain(body.trim())
    else if (language) expect(this.output).toContain(body)
    else if (url) await this.open(this.local(url))
    else if (store) await this.open(/store +(\S+)/.exec(this.running.dev.output)[1])
    else if (link) {
      const [, path] = new RegExp(`href="([^"]+)"\\s*>${link}<`).exec(this.page.html)
      await this.open(new URL(path, this.page.url))
    } else if (button) await this.click(button)
    else if (stop) await this.stop('app')
    else if (restart) await this.type(this.appLine)
  }
}

it('has at most 3,000 words', () => {
  expect(text.match(/\S+/g).length).toBeLessThanOrEqual(3000)
})

it('builds a shop that ships each order once', async () => {
  // In this folder, without the checkout's path aliases, "hookledger" is the compiled source.
  const cwd = mkdtempSync(join(root, '.build', 'started-'))
  const database = await createTestDatabase()
  const reader = new Reader(cwd, database.url, await freePort())
  onTestFinished(async () => {
    await Promise.all([reader.stop('app'), reader.stop('dev')])
    await database.drop()
    rmSync(cwd, { recursive: true })
  })
  writeFileSync(join(cwd, 'tsconfig.json'), '{}')

  // The installation and Next.js need a registry, and have their tests in test/across/stacks.
  const path = text
    .slice(text.indexOf('## Make a first sale'))
    .replace(/### With Next.js[^]*?(?=^## )/m, '')
  for (const { groups } of path.matchAll(step)) await reader.follow(groups)

  expect(reader.output).toContain('GO: every case that ran passed')
  await expect.poll(reader.shipped, patiently).toEqual(['1', '2', '3', '4'])

  // An owner gives access while the row is pending, and records that. `changed` runs, and must not end it.
  const pool = database.pool()
  const column = async (sql) => (await pool.query({ text: sql, rowMode: 'array' })).rows.flat()
  await reader.open(reader.local('http://localhost:3000/buy'))
  // This row also makes `fulfill` fail.
  await pool.query('insert into public.access (order_id) values (5)')
  await reader.click('Pay')
  await vi.waitUntil(
    async () => (await pool.query('table hookledger.inbox_delayed')).rowCount,
    patiently,
  )
  await reader.type('npx hookledger payments delivered 5')
  const state = () => column(`select state from hookledger.orders where order_id = '5'`)
  await expect.poll(state, patiently).toEqual(['paid'])
  const row =
    'select status, active from public.orders join public.access on order_id = id where id = 5'
  expect(await column(row)).toEqual(['pending', true])

  // Order 1 was paid before the access existed, and is not even being watched.
  await reader.type('npx hookledger reconcile')
  expect(
    await column(
      `select 1 from hookledger.check_rotations where name = 'granted-rows' and after_order <> '[]'`,
    ),
  ).toEqual([])

  await reader.stop('dev')
  const file = join(cwd, 'hookledger.config.ts')
  writeFileSync(
    file,
    readFileSync(file, 'utf8').replace(/await db.query\(\s+`update public.access[^]*?\],\s+\)/, ''),
  )
  const drill = reader.spawn('npx hookledger drill --crash-points')
  expect((await drill.ended)[0], drill.output).toBe(3)
  expect(drill.output).toContain('its access is still granted')
}, 900_000)
