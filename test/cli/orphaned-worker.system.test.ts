// @module-tag crash
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { compiledCli } from '../support/compiled.ts'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { withDeadlines } from '../support/deadlines.ts'

it.each(['before', 'while'])('registers nothing if its parent leaves %s it loads', async (when) => {
  const database = await createHookledgerDatabase()
  const line = ['internal-work', '--roles', 'work', '--config', 'test/cli/blocking.config.ts']
  const [main, ...args] = compiledCli(line)
  const worker = fork(main, args, {
    execArgv: [],
    stdio: ['ignore', 'pipe', 'inherit', 'ipc', 'pipe'],
    env: { PATH: process.env['PATH'], ...withDeadlines({}), DATABASE_URL: database.url },
  })
  onTestFinished(async () => {
    worker.kill('SIGKILL')
    await database.drop()
  })
  if (when === 'while') await once(worker.stdout, 'data')
  worker.disconnect()
  await once(worker, 'disconnect')
  worker.stdio[4].end()
  expect(await once(worker, 'exit')).toEqual([0, null])
  expect((await database.pool().query('select from hookledger.workflow_versions')).rows).toEqual([])
})
