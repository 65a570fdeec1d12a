import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { parentReporter } from './scripts/checks/reporter.ts'
import { entryPoints } from './scripts/entry-points.mjs'
import { projectOf, tags, testFiles } from './scripts/test-files.ts'
import { fastestTmpdir } from './test/support/data-dirs.ts'
import { withUsersDeadlines } from './test/support/deadlines.ts'
import { fileTimes } from './test/support/file-times.ts'
import { SummaryReporter } from './test/support/summary.ts'

const local = (path: string): string => fileURLToPath(new URL(path, import.meta.url))

/** `hookledger` and its subpaths mean the source. */
const alias = entryPoints(local('.')).map(({ name, source }) => ({
  find: new RegExp(`^${name}$`),
  replacement: local(source),
}))

const maxWorkers = Math.min(availableParallelism(), 6)

const globalSetup = ['scripts/compile.mjs', 'test/support/global-postgres.ts']

/** Tests that start many processes run after the others, whose short deadlines they would starve. */
const after = (groupOrder: number): { sequence: { groupOrder: number } } => ({
  sequence: { groupOrder },
})

const files = testFiles()

function project(
  name: string,
  options: TestProjectInlineConfiguration['test'] = {},
): TestProjectInlineConfiguration {
  const paths = files.filter((file) => projectOf(file) === name).map(({ path }) => path.slice(5))
  // One pattern is much faster than hundreds. The last comma keeps a single path a list.
  const include = [`test/{${paths.join()},}`]
  return { extends: true, test: { name, include, globalSetup, ...options } }
}

export default defineConfig({
  resolve: { alias },
  test: {
    maxWorkers,
    isolate: false,
    // The start of a concurrent test would clear the calls that another one has yet to check.
    clearMocks: false,
    env: {
      // A killed process loses no more in memory than on a disk, where only a power failure loses writes.
      TMPDIR: fastestTmpdir(),
      // Child processes start in much less time with it.
      NODE_COMPILE_CACHE: local('.build/compile-cache'),
      // Node parses these at every start, and only installs need them. See `userEnvironment`.
      NODE_EXTRA_CA_CERTS: '',
      INSTALL_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '',
    },
    reporters: [new SummaryReporter(), fileTimes, parentReporter()],
    setupFiles: [
      'test/support/lengthen-deadlines.ts',
      'test/support/reset.ts',
      'test/support/warnings.ts',
      'test/support/freeze.ts',
    ],
    fsModuleCache: true,
    fsModuleCachePath: local('.build/cache'),
    // Timeouts only end a test that hangs. They are no measure of speed.
    testTimeout: 240_000,
    hookTimeout: 240_000,
    // A poll ends just before its test, so that the failure shows the last value.
    expect: { poll: { timeout: 230_000 } },
    tags: Object.entries(tags).map(([name, description]) => ({ name, description })),
    projects: [
      project('unit', { globalSetup: [] }),
      project('db'),
      project('isolated', { isolate: true }),
      project('crash', after(1)),
      project('slow'),
      project('slow-isolated', { isolate: true }),
      project('shared'),
      // These install the package or recover from real outages, so they keep users' deadlines.
      project('infrastructure', {
        // These mostly wait for simulated traffic, and have deadlines of minutes.
        maxWorkers: maxWorkers + 1,
        env: withUsersDeadlines,
        ...after(2),
      }),
      project('patroni', {
        testTimeout: 900_000,
        globalSetup: [],
        env: withUsersDeadlines,
        ...after(3),
      }),
      project('long', { testTimeout: 600_000, ...after(1) }),
    ],
  },
})
