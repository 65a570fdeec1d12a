/** No test file can drop out of CI unnoticed. */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { groupFolders, groupOf, testFiles } from '../scripts/test-groups.ts'

const read = (path) => readFileSync(path, 'utf8')

it('runs every test file in exactly one project that its group starts', () => {
  const list = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', '--json']
  const found = JSON.parse(execFileSync(process.execPath, list, { encoding: 'utf8' }))
  const { scripts } = JSON.parse(read('package.json'))
  const started = (group) =>
    group === 'patroni'
      ? scripts['test:patroni']
      : [scripts['test:full'], scripts['test:shared'], scripts.test].join(' ')
  const run = found
    .map(({ file, projectName }) => [relative('.', file), projectName])
    .filter(([file, project]) => started(groupOf(file)).split(' ').includes(project))
  expect(run.map(([file]) => file).sort()).toEqual(testFiles())
})

it('lists only folders that exist', () => {
  const folders = Object.values(groupFolders).flat()
  expect(folders.filter((folder) => !existsSync(`test/${folder}`))).toEqual([])
})

it.each([
  'orders/races.crash',
  'proofs/races.core.slow',
  'inbox/receiver.crash',
  'engine/many-workers.crash',
  'orders/sales/kills.crash',
  'outbox/dispatch.crash',
  'proofs/outbox-kills.core.crash',
])('always runs %s, which guards exactly once', (name) => {
  expect(testFiles().filter((file) => groupOf(file) === 'default')).toContain(
    `test/${name}.test.ts`,
  )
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
