import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { root } from '../test-files.ts'

/** Runs a program in the checkout, and returns whether it succeeded. A signal ends both processes. */
export async function run(
  [program, ...args]: readonly string[],
  env: NodeJS.ProcessEnv = {},
  onMessage?: (message: never) => void,
): Promise<boolean> {
  const child = spawn(program!, args, {
    cwd: root,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'inherit', 'inherit', ...(onMessage ? ['ipc' as const] : [])],
  })
  if (onMessage) child.on('message', (message) => onMessage(message as never))
  // Exiting at once keeps the interrupted check from being recorded as failed.
  const stop = (signal: NodeJS.Signals): never => {
    child.kill(signal)
    console.log('\nStopped. The same command continues from here.')
    process.exit(1)
  }
  process.on('SIGINT', stop).on('SIGTERM', stop)
  const [code] = (await once(child, 'close')) as [number | null]
  process.off('SIGINT', stop).off('SIGTERM', stop)
  return code === 0
}
