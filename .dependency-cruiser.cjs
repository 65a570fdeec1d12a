// The import rules of ARCHITECTURE.md. test/suite/import-rules.test.ts breaks each one.

// A folder may import only those listed before it.
const folders = [
  ...['base', 'engine', 'providers', 'recovery', 'library', 'billing', 'orders', 'monitoring'],
  ...['wiring.ts', 'hookledger.ts', 'operator', 'web', 'testing', 'cli'],
]
// So may each of these parts. The features' rules come early, because adapters and options need them.
const within = (folder, ...names) => names.map((name) => `${folder}/${name}`)
const parts = [
  ...within('base', 'core', 'runtime', 'postgres', 'orms', 'transaction', 'telemetry'),
  ...within('engine', 'workflow', 'inbox', 'ledger', 'outbox'),
  ...['billing/rules', 'orders/rules', 'providers'],
  ...within('engine', 'maintenance', 'worker'),
  'library/start',
  ...within('recovery', 'reconciliation', 'repair'),
  ...within('library', 'calls', 'import', 'config', 'inline'),
  ...['billing', 'orders'],
  ...within('monitoring', 'payments', 'manual-deliveries', 'registry', 'health', 'audit'),
  ...['wiring.ts', 'hookledger.ts', 'operator', 'operator/api'],
  ...within('web', 'webhooks', 'buyer', 'hosts'),
  ...['testing/simulators', 'testing', 'cli'],
]

/** The pattern of a file, or of a folder without those of its subfolders that `order` lists apart. */
function target(name, order = []) {
  if (name.endsWith('.ts')) return `^src/${name.replace('.', '\\.')}$`
  const nested = order.filter((other) => other.startsWith(`${name}/`))
  return `^src/${nested.map((other) => `(?!${other}/)`).join('')}${name}/`
}

function inOrder(kind, order, exceptions) {
  return order.map((name, index) => ({
    name: `${kind}-${name}`,
    severity: 'error',
    from: { path: target(name, order) },
    to: {
      path: '^src/',
      pathNot: [
        ...order.slice(0, index + 1).map((each) => target(each, order)),
        ...(exceptions[name] ?? []),
      ],
    },
  }))
}

const featureRules = '^src/(billing|orders)/rules/'
// An adapter's `simulate` loads its simulator on demand.
const simulator = '^src/testing/simulators/[^/]+/simulator\\.ts$'
const rules = [
  ...inOrder('folder', folders, { providers: [featureRules, simulator], library: [featureRules] }),
  ...inOrder('part', parts, { providers: [simulator] }),
]
// It has types only, and extends those of pg.
const clientType = '^src/base/core/transaction-client\\.ts$'
const generic = '^src/(base|engine|recovery|library/start)/'
const stages = ['claim', 'decide', 'run', 'write', 'fetch']
const anyStage = `^src/engine/worker/(${stages.join('|')})/`
module.exports = {
  forbidden: [
    ...rules,
    {
      name: 'simulators-on-demand',
      comment: 'an app in production loads no simulator',
      severity: 'error',
      from: { path: '^src/providers/' },
      to: { path: '^src/testing/simulators/', dynamic: false },
    },
    {
      name: 'stages-below-runners',
      comment: 'a stage of the engine does not know what runs it, or what sweeps after it',
      severity: 'error',
      from: { path: anyStage },
      to: {
        path: '^src/engine/worker/(upkeep/|schedule/|(worker|run-once|batch|recover-batch)\\.ts$)',
      },
    },
    {
      name: 'stages-through-entries',
      comment: 'a stage, and the batch that calls it, import only the entry file of another stage',
      severity: 'error',
      from: { path: `^src/engine/worker/(${stages.join('|')}|batch|recover-batch)[/.]` },
      to: {
        path: anyStage,
        pathNot: [
          '^src/engine/worker/$1/',
          ...stages.map((name) => target(`engine/worker/${name}/${name}.ts`)),
        ],
      },
    },
    {
      name: 'shared-below-stages',
      severity: 'error',
      from: { path: '^src/engine/worker/shared/' },
      to: { path: '^src/engine/worker/', pathNot: '^src/engine/worker/shared/' },
    },
    {
      name: 'stages-without-round-trips',
      comment: 'the executor decides which statements share a round trip',
      severity: 'error',
      from: { path: anyStage },
      to: {
        path: '^src/base/postgres/connection/(flight|pipeline|hand-over|opening|prepared)\\.ts$',
      },
    },
    {
      name: 'generic-without-config',
      comment: 'config knows both features, so each generic part declares what it needs instead',
      severity: 'error',
      from: { path: [generic, '^src/library/(calls|import)/'] },
      to: { path: '^src/library/config/' },
    },
    {
      name: 'postgres-parts-apart',
      comment: 'connections and the schema share only the files directly in src/base/postgres',
      severity: 'error',
      from: { path: '^src/base/postgres/([^/]+)' },
      to: { path: '^src/base/postgres/(connection|schema)/', pathNot: '^src/base/postgres/$1/' },
    },
    {
      name: 'oracle-apart',
      comment: 'what judges the engine in a drill shares no code with it',
      severity: 'error',
      from: { path: '^src/testing/drill/oracle/' },
      to: { path: '^src/', pathNot: ['^src/testing/drill/oracle/'] },
    },
    {
      name: 'money-checks-apart',
      comment: 'the money checks share no code with what they check',
      severity: 'error',
      from: { path: '^src/billing/checks/money/' },
      to: {
        path: '^src/(billing|providers|library/config|engine/(ledger|worker))/',
        pathNot: '^src/billing/(checks/(money/|forfeits)|with-billing)',
      },
    },
    {
      name: 'takings-apart',
      comment: 'takings share no code with the routing that they check, and cannot move money',
      severity: 'error',
      from: { path: '^src/monitoring/payments/' },
      to: {
        path: [
          '^src/(billing|orders|providers|engine/(worker|outbox|inbox|ledger))/',
          '^src/recovery/(repair|reconciliation/(compare|preview|recover|scan))/',
        ],
      },
    },
    {
      name: 'stripe-without-zod',
      comment: 'the library entry loads Stripe, and the shared seller code would load zod with it',
      severity: 'error',
      from: { path: '^src/providers/stripe/' },
      to: { path: '^src/providers/shared/seller/' },
    },
    {
      name: 'generic-without-features',
      comment: 'billing and orders plug in through their feature.ts and src/monitoring/registry',
      severity: 'error',
      from: { path: [generic, '^src/monitoring/audit/', '^src/operator/(audit/|status/gauges)'] },
      to: { path: '^src/(billing|orders)/' },
    },
    {
      name: 'orders-without-billing',
      severity: 'error',
      from: { path: '^src/orders/' },
      to: { path: '^src/billing/' },
    },
    {
      name: 'package-without-demo',
      comment: 'the demo imports the source, and is not in the package',
      severity: 'error',
      from: { path: '^src/' },
      to: { path: '^demo/' },
    },
    { name: 'no-cycles', severity: 'error', from: {}, to: { circular: true } },
    {
      name: 'no-orphans',
      severity: 'error',
      from: {
        orphan: true,
        path: '^src/',
        pathNot: [
          '\\.d\\.ts$',
          '^src/index\\.ts$',
          '^src/testing/kit/index\\.ts$',
          '^src/cli/main\\.ts$',
        ],
      },
      to: {},
    },
    {
      name: 'pure-floors',
      comment: 'core and workflow import not even node:*',
      severity: 'error',
      from: { path: '^src/(base/core|engine/workflow)/', pathNot: [clientType] },
      to: { dependencyTypes: ['core', 'npm', 'npm-dev', 'npm-peer'] },
    },
    {
      name: 'workflow-on-core',
      comment: 'decisions are pure, so they use nothing of the process or the database',
      severity: 'error',
      from: { path: '^src/engine/workflow/' },
      to: { path: '^src/base/', pathNot: '^src/base/core/' },
    },
    {
      name: 'webhooks-without-api',
      comment: 'a route for webhooks loads nothing of the console',
      severity: 'error',
      from: { path: '^src/web/webhooks/' },
      to: { path: '^src/operator/api/' },
    },
    {
      name: 'pg-in-postgres-only',
      severity: 'error',
      from: {
        path: '^src/',
        pathNot: ['^src/(base/postgres/|testing/(?!simulators/))', clientType],
      },
      to: { path: 'node_modules/pg/' },
    },
    {
      name: 'nobody-imports-the-face',
      severity: 'error',
      from: { path: '^src/' },
      to: { path: '^src/index\\.ts$' },
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'require', 'node', 'default', 'types'],
    },
  },
}
