// The import rule of ARCHITECTURE.md: a folder may import only those listed before it.
const layers = [
  // Base
  ['core', 'workflow', 'runtime', 'postgres', 'adapters', 'transaction', 'observe'],
  // Storage
  ['inbox', 'ledger', 'outbox'],
  // Processing
  ['billing/rules', 'orders/rules', 'providers', 'maintenance', 'engine'],
  // Library
  ['reconciliation', 'repair', 'app', 'import', 'config', 'inline', 'billing', 'orders', 'takings'],
  ['by-hand'],
  ['feature-registry', 'health', 'parts.ts', 'hookledger.ts'],
  // Interfaces
  ['operator', 'http', 'api', 'buyer', 'server', 'simulators', 'dev', 'cli'],
].flat()
const target = (name) =>
  name.endsWith('.ts') ? `^src/${name.replace('.', '\\.')}$` : `^src/${name}/`
// An adapter's `simulate` loads its simulator on demand.
const exceptions = { providers: ['^src/simulators/[^/]+/simulator\\.ts$'] }
const rules = layers.map((layer, index) => ({
  name: `layer-${layer}`,
  severity: 'error',
  // A feature's rules have a layer of their own.
  from: { path: target(layer), pathNot: target(`${layer}/rules`) },
  to: {
    path: '^src/',
    pathNot: [...layers.slice(0, index + 1).map(target), ...(exceptions[layer] ?? [])],
  },
}))
// It has types only, and extends those of pg.
const clientType = '^src/workflow/transaction-client\\.ts$'
const generic =
  '^src/(core|workflow|runtime|postgres|adapters|transaction|observe|inbox|ledger|outbox|engine|maintenance|reconciliation|repair)/'
const stages = ['claim', 'decide', 'run', 'write', 'fetch']
const anyStage = `^src/engine/(${stages.join('|')})/`
module.exports = {
  forbidden: [
    ...rules,
    {
      name: 'simulators-on-demand',
      comment: 'an app in production loads no simulator',
      severity: 'error',
      from: { path: '^src/providers/' },
      to: { path: '^src/simulators/', dynamic: false },
    },
    {
      name: 'stages-below-runners',
      comment: 'a stage of the engine does not know what runs it, or what sweeps after it',
      severity: 'error',
      from: { path: anyStage },
      to: {
        path: '^src/engine/(upkeep/|schedule/|(worker|run-once|batch|recover-batch)\\.ts$)',
      },
    },
    {
      name: 'stages-through-entries',
      comment: 'a stage, and the batch that calls it, import only the entry file of another stage',
      severity: 'error',
      from: { path: `^src/engine/(${stages.join('|')}|batch|recover-batch)[/.]` },
      to: {
        path: anyStage,
        pathNot: ['^src/engine/$1/', ...stages.map((name) => target(`engine/${name}/${name}.ts`))],
      },
    },
    {
      name: 'shared-below-stages',
      severity: 'error',
      from: { path: '^src/engine/shared/' },
      to: { path: '^src/engine/', pathNot: '^src/engine/shared/' },
    },
    {
      name: 'stages-without-round-trips',
      comment: 'the executor decides which statements share a round trip',
      severity: 'error',
      from: { path: anyStage },
      to: { path: '^src/postgres/connection/(flight|pipeline|hand-over|opening|prepared)\\.ts$' },
    },
    {
      name: 'generic-without-config',
      comment: 'config knows both features, so each generic part declares what it needs instead',
      severity: 'error',
      from: { path: [generic, '^src/(app|import)/'] },
      to: { path: '^src/config/' },
    },
    {
      name: 'postgres-parts-apart',
      comment: 'connections and the schema share only the files directly in src/postgres',
      severity: 'error',
      from: { path: '^src/postgres/([^/]+)' },
      to: { path: '^src/postgres/(connection|schema)/', pathNot: '^src/postgres/$1/' },
    },
    {
      name: 'oracle-apart',
      comment: 'what judges the engine in a drill shares no code with it',
      severity: 'error',
      from: { path: '^src/dev/drill/oracle/' },
      to: { path: '^src/', pathNot: ['^src/dev/drill/oracle/'] },
    },
    {
      name: 'money-checks-apart',
      comment: 'the money checks share no code with what they check',
      severity: 'error',
      from: { path: '^src/billing/checks/money/' },
      to: {
        path: '^src/(billing|providers|config|ledger|engine)/',
        pathNot: '^src/billing/(checks/(money/|forfeits)|with-billing)',
      },
    },
    {
      name: 'takings-apart',
      comment: 'takings share no code with the routing that they check, and cannot move money',
      severity: 'error',
      from: { path: '^src/takings/' },
      to: {
        path: '^src/(billing|orders|providers|engine|repair|outbox|inbox|ledger|reconciliation/(compare|preview|recover|scan))/',
      },
    },
    {
      name: 'stripe-without-zod',
      comment: 'the library entry loads Stripe, and the shared seller code would load zod with it',
      severity: 'error',
      from: { path: '^src/providers/stripe/' },
      to: { path: '^src/providers/seller/' },
    },
    {
      name: 'generic-without-features',
      comment: 'billing and orders plug in through their feature.ts and src/feature-registry',
      severity: 'error',
      from: { path: [generic, '^src/operator/(audit/|status/gauges)'] },
      to: { path: '^src/(billing|orders)/' },
    },
    {
      name: 'orders-without-billing',
      severity: 'error',
      from: { path: '^src/orders/' },
      to: { path: '^src/billing/' },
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
          '^src/dev/testing/index\\.ts$',
          '^src/cli/main\\.ts$',
        ],
      },
      to: {},
    },
    {
      name: 'pure-floors',
      comment: 'core and workflow import not even node:*',
      severity: 'error',
      from: { path: '^src/(core|workflow)/', pathNot: [clientType] },
      to: { dependencyTypes: ['core', 'npm', 'npm-dev', 'npm-peer'] },
    },
    {
      name: 'pg-in-postgres-only',
      severity: 'error',
      from: { path: '^src/', pathNot: ['^src/(postgres|dev)/', clientType] },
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
