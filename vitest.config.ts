import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { fastestTmpdir } from './test/support/data-dirs.ts'
import { fileTimes } from './test/support/file-times.ts'

const local = (path: string): string => fileURLToPath(new URL(path, import.meta.url))
const { exports } = JSON.parse(readFileSync(local('package.json'), 'utf8')) as {
  exports: Record<string, { default?: string }>
}

/** `hookledger` and its subpaths mean the source. */
const alias = Object.entries(exports).flatMap(([entry, { default: file }]) =>
  file === undefined
    ? []
    : {
        find: new RegExp(`^hookledger${entry.slice(1)}$`),
        replacement: local(file.replace('dist', 'src').replace('.js', '.ts')),
      },
)

const maxWorkers = Math.min(availableParallelism(), 6)

const globalSetup = ['scripts/compile.mjs', 'test/support/global-postgres.ts']

/** Tests that start many processes run after the others, whose short deadlines they would starve. */
const after = (groupOrder: number): { sequence: { groupOrder: number } } => ({
  sequence: { groupOrder },
})

function project(
  name: string,
  include: string[],
  options: TestProjectInlineConfiguration['test'] = {},
): TestProjectInlineConfiguration {
  return { extends: true, test: { name, include, globalSetup, ...options } }
}

export default defineConfig({
  resolve: { alias },
  test: {
    maxWorkers,
    isolate: false,
    env: {
      // A killed process loses no more in memory than on a disk, where only a power failure loses writes.
      TMPDIR: fastestTmpdir(),
      // Node parses these at every start, and only installs need them. See `userEnvironment`.
      NODE_EXTRA_CA_CERTS: '',
      INSTALL_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '',
    },
    reporters: ['default', fileTimes],
    setupFiles: ['test/support/reset.ts'],
    experimental: { fsModuleCache: true, fsModuleCachePath: local('.build/cache') },
    // Timeouts only end a test that hangs. They are no measure of speed.
    testTimeout: 240_000,
    hookTimeout: 240_000,
    expect: { poll: { timeout: 30_000 } },
    projects: [
      project('unit', ['test/**/*.test.ts'], {
        exclude: [
          'test/**/*.{db,isolated,slow,slow-isolated,shared,crash,e2e,prom,infra,patroni}.test.ts',
        ],
        globalSetup: [],
      }),
      project('db', ['test/**/*.db.test.ts']),
      // These load a configuration, mock a module or register a global, so they cannot share modules.
      project('isolated', ['test/**/*.isolated.test.ts'], { isolate: true }),
      project('crash', ['test/**/*.crash.test.ts'], {
        exclude: ['**/*.long.crash.test.ts'],
        ...after(1),
      }),
      project('slow', ['test/**/*.slow.test.ts']),
      project('slow-isolated', ['test/**/*.slow-isolated.test.ts'], { isolate: true }),
      project('shared', ['test/**/*.shared.test.ts']),
      project('browser', ['test/**/*.e2e.test.ts']),
      project('alerts', ['test/**/*.prom.test.ts']),
      project('infrastructure', ['test/**/*.infra.test.ts'], {
        testTimeout: 240_000,
        // These mostly wait for simulated traffic, and have deadlines of minutes.
        maxWorkers: maxWorkers + 1,
        ...after(2),
      }),
      project('patroni', ['test/**/*.patroni.test.ts'], { testTimeout: 900_000, globalSetup: [] }),
      project('long', ['test/**/*.long.crash.test.ts'], { testTimeout: 600_000, ...after(1) }),
    ],
  },
})
