/** A reporter that records how long each test file took, and prints the slowest and each project's time. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { Reporter, TestModule } from 'vitest/node'

const root = join(import.meta.dirname, '../..')

export const fileTimes: Reporter = {
  // Vitest explains failures only at the end, which is an hour away in CI.
  onTestCaseResult(test) {
    const [error] = test.result().errors ?? []
    if (error !== undefined && process.env['CI'])
      process.stdout.write(`FAILED ${test.fullName}\n${error.stack}\n${error.diff ?? ''}\n`)
  },
  onTestRunEnd(modules) {
    // A run of a few files already shows their times, and must not replace a whole record.
    if (modules.length <= 15) return
    const lines = modules
      .toSorted((a, b) => secondsOf(b) - secondsOf(a))
      .map((each) =>
        [secondsOf(each).toFixed(1), each.project.name, relative(root, each.moduleId)].join('\t'),
      )
    const projects = [...new Set(modules.map(({ project }) => project.name))].sort()
    const file = `.build/test-times/${projects.join('+')}.tsv`
    mkdirSync(join(root, '.build/test-times'), { recursive: true })
    writeFileSync(join(root, file), `${lines.join('\n')}\n`)
    const slowest = lines.slice(0, 5).join('\n')
    process.stdout.write(`\nSlowest files, in seconds (all are in ${file}):\n${slowest}\n`)
    process.stdout.write('\nProjects, in seconds summed over their files:\n')
    for (const name of projects) {
      const own = modules.filter(({ project }) => project.name === name)
      const seconds = own.reduce((sum, each) => sum + secondsOf(each), 0)
      process.stdout.write(`${seconds.toFixed(0)}\t${name}\n`)
    }
  },
}

function secondsOf(module: TestModule): number {
  const { setupDuration, collectDuration, duration } = module.diagnostic()
  return (setupDuration + collectDuration + duration) / 1000
}
