import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { openPooler } from '../infrastructure/support/pooler.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { tools } from '../support/tools.ts'
import { useScene } from './scene.ts'
import { post, signed } from './sender.ts'
import { startServer } from './start-server.ts'

const scene = useScene(createTestDatabase)

async function expectOnce(database, command) {
  const { url } = await startServer({ mode: 'inline', database }, command)
  const ids = [...'abcdefgh']
  const statuses = await Promise.all(
    ids.flatMap((id) => [id, id, id]).map((id) => post(url, signed({ id }))),
  )
  expect([new Set(statuses), await scene.credits()]).toEqual([new Set([200]), ids])
  expect(await post(url, { ...signed(), body: '{}' })).toBe(400)
}

it.each([
  ['bun', '--no-install'],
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
