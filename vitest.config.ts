import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { testFiles } from './scripts/test-groups.ts'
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

/** These load a configuration, mock a module or register a global, so they cannot share modules. */
const isolated = [
  'test/cli/*.db.test.ts',
  'test/cli/run-cli.test.ts',
  'test/observe/traces.db.test.ts',
  'test/providers/signature.test.ts',
]

/** Isolated tests of features that quicker tests also cover. CI always runs them. */
const exhaustiveIsolated = [
  'test/cli/{billing-actions,doors,finding-acts,outbox,outbox-blocked}.db.test.ts',
  'test/cli/{reconcile,repair,subject,support}.db.test.ts',
  'test/merchants/per-account.db.test.ts',
  'test/providers/stripe/billing/oldest-sdk.db.test.ts',
]

/** Signs of a test that loads a configuration, replaces a global or expects a warning that comes once. */
const needsOwnModules = /vi\.(mock|stubGlobal|useFakeTimers)\(|memory-world|'warning'|emitWarning/

/** Slow tests that share modules, because loading and warming up the source takes seconds for each file. */
const slow = testFiles()
  .filter((file) => /^test\/(billing|buyer|orders|providers|reconciliation)\/.*\.slow\./.test(file))
  .filter((file) => !needsOwnModules.test(readFileSync(local(file), 'utf8')))

/** Exhaustive or slow checks of features that quicker tests also cover. CI always runs them. */
const exhaustive = [
  'test/{proofs,campaign,compatibility}/*.db.test.ts',
  'test/**/*plans.db.test.ts',
  'test/**/*.property.test.ts',
  'test/app/subjects/doors-reconciled.db.test.ts',
  'test/dev/demo/simulation/run-simulation.test.ts',
  'test/docs/{examples,guides.db,shop-recipes.db}.test.ts',
  'test/engine/**/{entitlement-changes,failing-batch,held-orders,many-workers}.db.test.ts',
  'test/engine/{play-parity,round-trips,fetch/accounts,fetch/troubles}.db.test.ts',
  'test/examples/testing-projects.db.test.ts',
  'test/inbox/receiver-{faults,race}.db.test.ts',
  'test/postgres/**/{doctor,doctor-server,migrate,upkeep}.db.test.ts',
  'test/postgres/schema/roles-{console,erase,mirror,reconcile,shop,subjects}.db.test.ts',
  'test/reconciliation/{garbage-objects,reconcilers,run,run-objects}.db.test.ts',
  'test/server/{receive-fuzz,console/oidc}.db.test.ts',
  'test/api/{bulk,customer,customer-billing,handler,reads}.db.test.ts',
  'test/app/erase/{erase,erase-spellings}.db.test.ts',
  'test/billing/{actions,action-roles,invoices,paid-twice,priority,renewals}.db.test.ts',
  'test/billing/{bulk-reads,foreign-pages,policy}.db.test.ts',
  'test/billing/credits/{groups,holds,holds-model,model}.db.test.ts',
  'test/billing/{purchases,top-up/buy,usage/counting}.db.test.ts',
  'test/{engine/operations,providers/seller/sellers,roles-killed}.db.test.ts',
  'test/cli/init.test.ts',
  'test/dev/{drill/given-database,rehearsal/guards}.db.test.ts',
  'test/dev/testing/{crash-at,stripe/advance,stripe/sdk-types}.db.test.ts',
  'test/examples/{disputes.db,saas}.test.ts',
  'test/import/adopt/adopt.db.test.ts',
  'test/ledger/{merge-subjects,versions}.db.test.ts',
  'test/maintenance/{cold-starts,fence,years}.db.test.ts',
  'test/merchants/{orders,reconcile}.db.test.ts',
  'test/operator/{acts-about-subjects,audit,audit-outbox,lists/pages,outbox-live}.db.test.ts',
  'test/orders/hooks.db.test.ts',
  'test/outbox/limits.db.test.ts',
  'test/proofs/mirror-control.test.ts',
  'test/postgres/connection/pool.db.test.ts',
  'test/providers/seller/{actions,discounts,lemon-squeezy,missing-subject,paddle,polar}.db.test.ts',
  'test/providers/stripe/{billing/lives,subscription/stripe-subscription}.db.test.ts',
  'test/billing/{checks/billing,repairs/repair-billing}.db.test.ts',
  'test/reconciliation/{compare/compare,mirror,mirror-orders,mirror-stripe}.db.test.ts',
  'test/repair/findings/repair-{choices,once,restoring,stripe}.db.test.ts',
  'test/repair/dry-run/dry-run-{openings,simulation}.db.test.ts',
  'test/repair/{redecide/redecide-mirror,shadow/shadow}.db.test.ts',
]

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
          'test/**/*.{db,slow,shared,crash,e2e,prom,infra,patroni}.test.ts',
          ...isolated,
          ...exhaustive,
        ],
        globalSetup: [],
      }),
      project('db', ['test/**/*.db.test.ts'], {
        exclude: [...isolated, ...exhaustiveIsolated, ...exhaustive],
      }),
      project('exhaustive', exhaustive),
      project('isolated', isolated, { exclude: exhaustiveIsolated, isolate: true }),
      project('crash', ['test/**/*.crash.test.ts'], {
        exclude: ['**/*.long.crash.test.ts'],
        ...after(1),
      }),
      project('slow', slow),
      project('slow-isolated', ['test/**/*.slow.test.ts', ...exhaustiveIsolated], {
        exclude: slow,
        isolate: true,
      }),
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
