/** No test file can drop out of CI unnoticed, and a change selects the tests that it can affect. */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { Checkout } from '../../scripts/checks/checkout.ts'
import { inputsOfTest } from '../../scripts/checks/inputs.ts'
import { isInCi, lengthyFolders, testFiles } from '../../scripts/test-files.ts'

const read = (path) => readFileSync(path, 'utf8')
const files = testFiles()
const fileOf = (name) => files.find(({ path }) => path === `test/${name}.test.ts`)
const node = (...args) => execFileSync(process.execPath, args, { encoding: 'utf8', stdio: 'pipe' })

it('runs every test file in exactly one project, and in exactly one hosted job', () => {
  const found = JSON.parse(node('node_modules/vitest/vitest.mjs', 'list', '--filesOnly', '--json'))
  const pathsOf = (list) => list.map(({ file }) => relative('.', file))
  expect(pathsOf(found).sort()).toEqual(files.map(({ path }) => path))

  const projects = JSON.parse(read('package.json')).scripts.test.split(' ')
  const quick = pathsOf(found.filter(({ projectName }) => projects.includes(projectName)))
  const listed = (...args) => node('scripts/run-tests.ts', '--list', ...args).match(/.+/g)
  const { part } = parse(read('.github/workflows/ci.yml')).jobs.run.strategy.matrix
  const hosted = part.flatMap((each) =>
    each === '' ? [...quick, ...listed('ci')] : listed('rest', '--shard', each.split(' ')[1]),
  )
  const runnable = files.filter(({ needs }) => needs !== 'shared' || existsSync('../shared'))
  expect(hosted.sort()).toEqual(runnable.map(({ path }) => path))
})

it('gives no test file a suffix but the one for what it needs', () => {
  const named = /\/[\w-]+(\.(db|system|shared))?\.test\.ts$/
  expect(files.filter(({ path }) => !named.test(path))).toEqual([])
})

it('lists only folders that exist', () => {
  expect(lengthyFolders.filter((folder) => !existsSync(`test/${folder}`))).toEqual([])
})

it.each([
  'orders/races.system',
  'across/proofs/races.db',
  'engine/inbox/receiver.system',
  'engine/worker/many-workers.system',
  'orders/sales/kills.system',
  'engine/outbox/dispatch.system',
  'across/proofs/outbox-kills.system',
])('always runs %s, which guards exactly once', (name) => {
  expect(isInCi(fileOf(name))).toBe(true)
})

it('publishes only after every job', () => {
  const { jobs } = parse(read('.github/workflows/publish.yml'))
  expect(jobs[jobs.publish.needs].uses).toBe('./.github/workflows/ci.yml')
})

describe('a change', () => {
  const checkout = new Checkout()
  const selects = (path, name) => inputsOfTest(checkout, fileOf(name)).has(path)

  it.each([
    ['src/cli/main.ts', 'engine/inbox/receiver.system', 'a child process'],
    ['test/billing/credits/spender.ts', 'billing/checkout.db', 'a program in its folder'],
    ['test/cli/poison.config.ts', 'cli/commands.db', 'a configuration'],
    ['scripts/build.mjs', 'across/stacks/nextjs.system', 'the packed package'],
    ['examples/nextjs/package.json', 'across/stacks/nextjs.system', 'a copied example'],
    ['sql/ledger.sql', 'across/proofs/races.db', 'SQL'],
    ['console/src/main.tsx', 'console/pages.system', 'the built console'],
    ['docs/operations/restore.md', 'billing/runbook.db', 'a page of the manual'],
    ['docs/operations/upgrading.md', 'across/stacks/versions.system', "a helper's page"],
    ['src/deleted.ts', 'across/proofs/races.db', 'a deleted file'],
  ])('of %s selects %s, through %s', (path, name) => {
    expect(selects(path, name)).toBe(true)
  })

  it.each([
    'CHANGELOG.md',
    'README.md',
    'campaign/results.jsonl',
    'scripts/make-migration.ts',
    'test/operator/api/acts.db.test.ts',
  ])('of %s does not select the long tests of the product', (changed) => {
    const long = files.filter(
      ({ path, tags }) => tags.includes('long') && !path.includes('/suite/'),
    )
    expect(long.filter((file) => inputsOfTest(checkout, file).has(changed))).toEqual([])
  })
})
