/** Runs "Try a sale" of the Checkout guide as printed, from the packed package, up to the email of a sale. */
import { execSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

async function until(find, problem) {
  for (let tries = 0; tries < 240; tries++) {
    const found = find()
    if (found) return found
    await sleep(250)
  }
  throw new Error(problem())
}

/** Only the tarball's path is filled in. */
export async function checkTryASale(tarball, variables = process.env) {
  const guide = readFileSync(join(import.meta.dirname, '../docs/guides/checkout.md'), 'utf8')
  const hasPostgres = spawnSync('pg_config', ['--bindir']).status === 0
  const [, quickStart] = guide.split('\n## Try a sale\n')
  const [first] = [...quickStart.matchAll(/^```sh\n([^]*?)\n```$/gm)].map(([, block]) =>
    block
      .replace(/\/path\/to\/\S+/, tarball)
      .split('\n')
      .filter((line) => !(hasPostgres && line.endsWith('# only if PostgreSQL is not installed'))),
  )
  const cwd = mkdtempSync(join(tmpdir(), 'hookledger-readme-'))
  const env = { ...variables, PORT: '0' }
  for (const name of Object.keys(env))
    if (/^(DATABASE_URL|STRIPE_|RESEND_)/.test(name)) delete env[name]
  const run = (line) => execSync(line, { cwd, env, encoding: 'utf8', shell: 'bash' })
  let dev
  try {
    writeFileSync(join(cwd, 'package.json'), '{ "name": "your-project", "private": true }')
    for (const line of first.slice(0, -1)) run(line)
    dev = spawn(first.at(-1), { cwd, env, shell: 'bash', detached: true })
    let printed = ''
    for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (text) => (printed += text))
    const address = await until(
      () => /hookledger at (http\S+)/.exec(printed)?.[1],
      () => `dev did not start:\n${printed}`,
    )
    const page = await fetch(address)
    if (!page.ok || !page.headers.get('content-type').includes('html'))
      throw new Error(`the first address of dev opens no page: ${page.status}`)
    const checkout = await fetch(/store +(http\S+)/.exec(printed)[1], { method: 'POST' })
    await fetch(checkout.url, { method: 'POST', body: 'action=pay&email=ada@example.com' })
    await until(
      () => /email to ada@example.com[^]*\/download\//.test(printed),
      () => `the guide's steps sent no email:\n${printed}`,
    )
    if (/"level":"(?:warn|error)"/.test(printed)) throw new Error(`dev complained:\n${printed}`)
    console.log("the guide's steps sell and email a download")
  } finally {
    if (dev?.exitCode === null) {
      // Like Ctrl-C, this reaches npx and the command that it started.
      process.kill(-dev.pid, 'SIGINT')
      await once(dev, 'close')
    }
    rmSync(cwd, { recursive: true, force: true })
  }
}
