/** A small repository with the real scripts and Vitest. Its checks only record that they ran. */
import { execFile, execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { onTestFinished } from 'vitest'

const root = join(import.meta.dirname, '../..')

const copied = [
  'scripts/checks',
  'scripts/entry-points.mjs',
  'scripts/release',
  'scripts/release.ts',
  'scripts/run-tests.ts',
  'scripts/test-files.ts',
  'campaign/record.ts',
]

/** A test file that records its run, and then executes `body`. */
export const testFile = (name, body = '') => `import * as fs from 'node:fs'
import { it } from 'vitest'
it('runs', async () => {
  fs.appendFileSync('.hookledger/ran', '${name}\\n')
  ${body}
})
`

const versioned = { name: 'hookledger', version: '1.0.0' }

const files = {
  '.gitignore': 'node_modules\n.hookledger\n',
  '.hookledger/ran': '',
  '.ci/setup': '#!/bin/sh\n',
  '.ci/run': '#!/bin/sh\n[ $1 = install ] || echo $1 >> .hookledger/ran\ntouch package.json\n',
  'package.json': { ...versioned, type: 'module', exports: {}, scripts: { generate: 'true' } },
  'tsconfig.json': { compilerOptions: {} },
  'package-lock.json': { ...versioned, packages: { '': versioned, pg: { version: '1.0.0' } } },
  // All checkouts share node_modules, where Vitest's cache would order their files by the times of earlier runs.
  'vitest.config.ts': `import { parentReporter } from './scripts/checks/reporter.ts'
export default { test: { cache: false, reporters: ['dot', parentReporter()] } }`,
  'src/base/core/version.ts': "export const version: string = '1.0.0'\n",
  'migrations/0012_last.sql': '',
  'scripts/make-migration.ts': 'const released = 9\n',
  'scripts/campaign.mjs': `import * as fs from 'node:fs'
const [, , , seeds, , , file] = process.argv
const outcomes = JSON.parse(fs.readFileSync('campaign/outcomes.json', 'utf8'))
const done = fs.existsSync(file) ? fs.readFileSync(file, 'utf8').split('\\n').length - 1 : 0
fs.appendFileSync('.hookledger/ran', 'campaigns\\n')
for (let seed = done + 1; seed <= seeds; seed++) {
  const violations = outcomes[seed] ? [{ invariant: outcomes[seed] }] : []
  const record = { seed: String(seed), commit: process.env.HOOKLEDGER_COMMIT, violations }
  fs.appendFileSync(file, JSON.stringify(record) + '\\n')
}`,
  'campaign/main.ts': '',
  'campaign/outcomes.json': {},
  'campaign/results.jsonl': '',
  'bench/run.ts': "releases: { type: 'string', default: '1.0.0' },\n",
  'bench/end-to-end/releases.ts': "const commits = {\n  '1.0.0': 'abc1234',\n}\n",
  'test/across/compatibility/released.ts': "const releases = {\n  '1.0.0': 'abc1234',\n}\n",
  'test/support/size.ts': '',
  'test/docs/links.test.ts': testFile('manual'),
  'test/across/proofs/kills.system.test.ts': testFile('kills'),
  'README.md': 'npm install hookledger-1.0.0.tgz\n',
  'CHANGELOG.md':
    '# Changelog\n\n## Unreleased\n\nA summary.\n\n### Fixed\n\n- A fault.\n\n## 1.0.0\n\nReleased on 2020-01-01.\n',
  'docs/internals/fault-matrix.md': '# Faults\n',
  'docs/operations/upgrading.md':
    '| [1.1.0](upgrades/1.1.0.md) | Not released yet | 11 | Locks |\n',
  'docs/operations/upgrades/1.1.0.md':
    '# 1.1.0\n\nThis version is not released yet. Migrate.\n\n## All changes\n',
}

export function smallCheckout(more = {}) {
  const parent = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'hookledger-checkout-')))
  onTestFinished(() => fs.rmSync(parent, { recursive: true, force: true }))
  const dir = join(parent, 'checkout')
  const git = (...args) => execFileSync('git', args, { cwd: dir, encoding: 'utf8' }).trim()
  const read = (path) => fs.readFileSync(join(dir, path), 'utf8')
  function write(contents) {
    for (const [path, content] of Object.entries(contents)) {
      fs.mkdirSync(dirname(join(dir, path)), { recursive: true })
      const text = typeof content === 'string' ? content : JSON.stringify(content, null, 2)
      fs.writeFileSync(join(dir, path), text, { mode: 0o755 })
    }
  }
  function commit(contents) {
    write(contents)
    git('add', '--all')
    git('commit', '--quiet', '--message', 'Change')
  }

  fs.mkdirSync(join(parent, 'shared'))
  for (const path of copied) fs.cpSync(join(root, path), join(dir, path), { recursive: true })
  fs.symlinkSync(join(root, 'node_modules'), join(dir, 'node_modules'))
  git('init', '--quiet', '--initial-branch', 'main')
  const settings = { 'user.name': 'Test', 'user.email': 'test@example.com', 'commit.gpgsign': '0' }
  for (const setting of Object.entries(settings)) git('config', ...setting)
  commit({ ...files, ...more })

  /** Resolves with the exit code, the output and the checks that ran. The promise has the `child`. */
  function script(name, ...args) {
    write({ '.hookledger/ran': '' })
    const env = { ...process.env, HOOKLEDGER_RESULTS: '', VITEST_MAX_WORKERS: '1' }
    let child
    const ended = new Promise((resolve) => {
      const argv = [`scripts/${name}.ts`, ...args]
      child = execFile(process.execPath, argv, { cwd: dir, env }, (error, stdout, stderr) => {
        const ran = read('.hookledger/ran').match(/.+/g) ?? []
        resolve({ code: error?.code ?? 0, output: stdout + stderr, ran })
      })
    })
    return Object.assign(ended, { child })
  }
  return { git, read, write, commit, script }
}
