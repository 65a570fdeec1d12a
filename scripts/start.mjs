/** `npm start`: `hookledger dev` on the demo shop, with the simulation of `demo/`. */
import { fileURLToPath } from 'node:url'

try {
  for (const name of ['vite', 'pg']) import.meta.resolve(name)
} catch {
  console.error('The dependencies are not installed. Run: npm ci && npm start')
  process.exit(1)
}
// Compiling the source and the console takes a while, and prints nothing.
if (!process.argv.includes('--quiet'))
  console.error('Starting a demo shop with its own PostgreSQL and a simulated Stripe...')

const command = fileURLToPath(new URL('hookledger.mjs', import.meta.url))
// the worker process runs what this one is said to run: the command line, not this script again
process.argv = [process.argv[0], command, 'dev', ...process.argv.slice(2)]
// `dev` passes these arguments to the process that runs the configuration.
process.execArgv.push('--import', import.meta.resolve('../demo/join-dev.ts'))

if (process.env.npm_lifecycle_event === 'start') {
  // npm passes a signal to its shell, and some shells die of it without passing it on
  const parent = process.ppid
  const watch = setInterval(() => {
    if (process.ppid === parent) return
    clearInterval(watch)
    process.kill(process.pid, 'SIGTERM')
  }, 250)
  watch.unref()
}

// the web page is built from source as everything else is
const { buildConsoleIfOlder } = await import('./build-console.mjs')
await buildConsoleIfOlder().catch((error) => {
  // all else works without it, and the server says at /console what is missing
  console.error(
    `the console could not be built, run npm run build:console to see why: ${error.message.split('\n')[0]}`,
  )
})
await import('./hookledger.mjs')
