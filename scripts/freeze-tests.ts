/**
 * Runs a seeded sample of test files with freezes (test/support/freeze.ts). A test that fails only here depends on
 * speed, or has found a fault of the product.
 *
 * Usage: npm run test:freeze -- [--seed 1] [--files 60] [--tests 2] [--seconds 11] [FILE...] [-- OPTION OF VITEST...]
 */
import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { projectOf, testFiles } from './test-files.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: '1' },
    files: { type: 'string', default: '60' },
    tests: { type: 'string', default: '2' },
    seconds: { type: 'string', default: '11' },
  },
})

/** Each project gets its share, rounded up. Long files are left out, and so are those that install the package or servers. */
function sample(count: number): string[] {
  const drawn = (path: string): string => hash('sha256', `${values.seed} ${path}`)
  const files = testFiles()
    .filter(({ tags }) => !tags.some((tag) => ['long', 'infrastructure', 'patroni'].includes(tag)))
    .filter(({ path }) => !readFileSync(path, 'utf8').includes('/support/packed.ts'))
    .sort((a, b) => drawn(a.path).localeCompare(drawn(b.path)))
  return [...new Set(files.map(projectOf))].flatMap((project) => {
    const own = files.filter((file) => projectOf(file) === project).map(({ path }) => path)
    return own.slice(0, Math.ceil((count * own.length) / files.length))
  })
}

const isNamed = positionals.some((each) => each.startsWith('test/'))
const files = isNamed ? [] : sample(Number(values.files))
const log = resolve(`.build/freezes-${values.seed}.txt`)
mkdirSync('.build', { recursive: true })
writeFileSync(log, '')
const freeze = {
  seed: values.seed,
  ms: Number(values.seconds) * 1000,
  tests: Number(values.tests),
  log,
}

const { status } = spawnSync('npx', ['vitest', 'run', ...files, ...positionals], {
  stdio: 'inherit',
  // A frozen process uses no processor.
  env: { VITEST_MAX_WORKERS: '4', ...process.env, HOOKLEDGER_TEST_FREEZE: JSON.stringify(freeze) },
})
const frozen = readFileSync(log, 'utf8').split('\n').slice(0, -1)
console.log(`${frozen.length} freezes in ${new Set(frozen).size} tests, which ${log} lists`)
process.exitCode = status ?? 1
