// Compiles campaign/ with what it needs into .campaign/, so that a process of a campaign starts as fast as an installed
// one, and runs it. `hookledger` means the compiled sources there.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const run = (args) => spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1

const compiled = run([
  'node_modules/typescript-7/bin/tsc',
  '-p',
  'tsconfig.campaign.json',
  '--noCheck',
])
if (compiled !== 0) process.exit(compiled)
mkdirSync(`${root}/.campaign`, { recursive: true })
const { name, version, type } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'))
const exports = {
  '.': './src/index.js',
  './console': './src/web/hosts/console/index.js',
  './testing': './src/testing/kit/index.js',
}
writeFileSync(`${root}/.campaign/package.json`, JSON.stringify({ name, version, type, exports }))
cpSync(`${root}/migrations`, `${root}/.campaign/migrations`, { recursive: true })
// about thirty processes are started in each campaign: one file of what they run starts in half the time
const { build } = await import('vite')
await build({
  root: `${root}/.campaign`,
  configFile: false,
  logLevel: 'warn',
  build: {
    ssr: 'campaign/role-process.js',
    outDir: 'campaign',
    emptyOutDir: false,
    target: 'node26',
    rolldownOptions: { output: { codeSplitting: false } },
  },
})
// what ran is told with every result
const git = spawnSync('git', ['describe', '--always', '--dirty'], { cwd: root, encoding: 'utf8' })
process.env.HOOKLEDGER_COMMIT ||= git.status === 0 ? git.stdout.trim() : ''
process.exit(run(['.campaign/campaign/main.js', ...process.argv.slice(2)]))
