// @module-tag isolated
/** No test file can drop out of CI unnoticed. */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { testFiles } from '../scripts/test-files.ts'
import { groupFolders, groupOf } from '../scripts/test-groups.ts'

const read = (path) => readFileSync(path, 'utf8')

it('runs every test file in exactly one project that its group starts', () => {
  const list = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', '--json']
  const found = JSON.parse(execFileSync(process.execPath, list, { encoding: 'utf8' }))
  const { scripts } = JSON.parse(read('package.json'))
  const started = (group) =>
    group === 'patroni'
      ? scripts['test:patroni']
      : [scripts['test:full'], scripts['test:shared'], scripts.test].join(' ')
  const files = new Map(testFiles().map((file) => [file.path, file]))
  const run = found
    .map(({ file, projectName }) => [relative('.', file), projectName])
    .filter(([file, project]) =>
      started(groupOf(files.get(file)))
        .split(' ')
        .includes(project),
    )
  expect(run.map(([file]) => file).sort()).toEqual([...files.keys()])
})

it('gives no test file a suffix but the one for what it needs', () => {
  const named = /\/[\w-]+(\.(db|system|shared))?\.test\.ts$/
  expect(testFiles().filter(({ path }) => !named.test(path))).toEqual([])
})

it('lists only folders that exist', () => {
  const folders = Object.values(groupFolders).flat()
  expect(folders.filter((folder) => !existsSync(`test/${folder}`))).toEqual([])
})

it.each([
  'orders/races.system',
  'proofs/races.db',
  'inbox/receiver.system',
  'engine/many-workers.system',
  'orders/sales/kills.system',
  'outbox/dispatch.system',
  'proofs/outbox-kills.system',
])('always runs %s, which guards exactly once', (name) => {
  expect(groupOf(testFiles().find(({ path }) => path === `test/${name}.test.ts`))).toBe('default')
})

it('publishes only after every group', () => {
  const { jobs } = parse(read('.github/workflows/publish.yml'))
  expect(jobs[jobs.publish.needs].uses).toBe('./.github/workflows/ci.yml')
})

it('names every group in .ci/run and in the hosted workflow', () => {
  const groups = Object.keys(groupFolders)
  expect(read('.ci/groups.sh')).toContain(`known=(${groups.join(' ')})`)
  expect(parse(read('.github/workflows/ci.yml')).jobs.group.strategy.matrix.group).toEqual(groups)
})
