import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { onTestFinished } from 'vitest'
import { compiled, localEnv } from '../support/compiled.ts'

const offline = { DO_NOT_TRACK: '1', BUN_ENABLE_CRASH_REPORTING: '0', DENO_NO_UPDATE_CHECK: '1' }

/** Starts `server.ts`. `url` is set only while it listens. */
export async function startServer(
  options,
  [program, ...flags] = [process.execPath],
  file = compiled('test/inline/server.ts'),
) {
  const line = [...flags, file, JSON.stringify(options)]
  const child = spawn(program, line, {
    env: localEnv(offline),
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const server = { child, url: undefined }
  child.stdout.once('data', (port) => (server.url = `http://127.0.0.1:${Number(port)}`))
  child.once('close', () => (server.url = undefined))
  await Promise.race([once(child.stdout, 'data'), once(child, 'close')])
  return server
}
