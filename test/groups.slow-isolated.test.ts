/** No test file can drop out of CI unnoticed. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { groupOf, groupPatterns, testFiles } from '../scripts/test-groups.ts'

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

it('has no pattern that matches nothing', () => {
  const files = testFiles()
  const patterns = Object.values(groupPatterns).flat()
  expect(patterns.filter((pattern) => !files.some((file) => pattern.test(file)))).toEqual([])
})

it('names every group in .ci/run and in the hosted workflow', () => {
  const groups = Object.keys(groupPatterns)
  expect(read('.ci/run')).toContain(`known=(${groups.join(' ')})`)
  expect(parse(read('.github/workflows/ci.yml')).jobs.group.strategy.matrix.group).toEqual(groups)
})
