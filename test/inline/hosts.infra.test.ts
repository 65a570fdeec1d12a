import { join } from 'node:path'
import { build } from 'esbuild'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { root } from '../docs/pages.ts'
import { openPooler } from '../infrastructure/support/pooler.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { tools } from '../support/tools.ts'
import { useScene } from './scene.ts'
import { post, signed } from './sender.ts'
import { startServer } from './start-server.ts'

const scene = useScene(createTestDatabase)

const outfile = join(root, '.build/inline-server.mjs')

// The compiled source also holds the command line's packages, and does not work on Deno.
beforeAll(async () => {
  await build({
    absWorkingDir: root,
    entryPoints: ['test/inline/server.ts'],
    alias: {
      'hookledger/inline': './src/inline/index.ts',
      'hookledger/node': './src/http/node.ts',
    },
    external: ['pg', 'hookledger'],
    bundle: true,
    platform: 'node',
    format: 'esm',
    outfile,
  })
})

async function expectOnce(database, command) {
  const { url } = await startServer({ mode: 'inline', database }, command, outfile)
  const ids = [...'abcdefgh']
  const statuses = await Promise.all(
    ids.flatMap((id) => [id, id, id]).map((id) => post(url, signed({ id }))),
  )
  expect([new Set(statuses), await scene.credits()]).toEqual([new Set([200]), ids])
  expect(await post(url, { ...signed(), body: '{}' })).toBe(400)
}

it.each([
  ['bun', '--no-install'],
  ['deno', 'run --cached-only --allow-net=127.0.0.1 --allow-env --allow-read --allow-sys'],
])('credits once on %s', (name, flags) =>
  expectOnce(scene.database.url, [join(tools, name, 'bin', name), ...flags.split(' ')]),
)

it('credits once behind PgBouncer in transaction mode', async () => {
  const url = new URL(scene.database.url)
  const login = `user=${url.username}${url.password && ` password=${url.password}`}`
  const pooler = await openPooler(Number(url.port), 2, login)
  onTestFinished(() => pooler.kill())
  url.port = String(pooler.port)
  await expectOnce(url.href)
})
