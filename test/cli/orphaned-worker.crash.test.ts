import { fork } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { compiledCli } from '../support/compiled.ts'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'

it('exits without registering when its parent is gone before it has loaded', async () => {
  const database = await createHookledgerDatabase()
  const line = [
    'internal-work',
    '--roles',
    'work',
    '--config',
    'examples/shop/hookledger.config.ts',
  ]
  const [main, ...args] = compiledCli(line)
  const worker = fork(main, args, {
    execArgv: [],
    env: { PATH: process.env['PATH'], DATABASE_URL: database.url },
  })
  onTestFinished(async () => {
    worker.kill('SIGKILL')
    await database.drop()
  })
  worker.disconnect()
  expect(await once(worker, 'exit')).toEqual([0, null])
  expect((await database.pool().query('select from hookledger.workflow_versions')).rows).toEqual([])
})
