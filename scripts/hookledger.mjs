/**
 * The command line from source, on the demo's configuration: `npm run --silent hookledger -- ARGS`.
 * It runs in this process, so that signals reach it once and nothing stands between.
 */
import { enableCompileCache, registerHooks } from 'node:module'
import { join } from 'node:path'
import { entryPoints } from './entry-points.mjs'

const root = join(import.meta.dirname, '..')
process.env.HOOKLEDGER_DATA_DIR ||= join(root, '.hookledger')
globalThis.hookledgerProgram = 'npm run --silent hookledger --'
if (!process.argv.some((word) => word === '--config' || word.startsWith('--config='))) {
  process.argv.splice(2, 0, '--config', join(root, 'demo/hookledger.config.ts'))
}
// `hookledger` and its subpaths mean the source.
const sources = new Map(entryPoints(root).map(({ name, source }) => [name, join(root, source)]))
registerHooks({ resolve: (name, context, next) => next(sources.get(name) ?? name, context) })
enableCompileCache()
await import('../src/cli/main.ts')
