/** Checks the options of `createHookledger` and resolves them, once. Nothing is connected here. */
import { isAbsolute } from 'node:path'
import type { Source } from '../../providers/shared/source/provider.ts'
import { resolveConsoleOptions } from './console-options.ts'
import { defaultLimits } from '../../base/core/limits.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import type { Combine } from '../../engine/ledger/register.ts'
import type { FindingPolicy } from '../../engine/ledger/findings.ts'
import { contractProblem } from '../../engine/outbox/promise.ts'
import type { Destination } from '../../engine/outbox/destination.ts'
import { defaultSchema, schemaPrefix } from '../../base/postgres/schema-name.ts'
import type { Environment } from '../../base/core/environment.ts'
import { createRegistry, type PlainHandler } from '../../engine/workflow/define/registry.ts'
import { shadowed } from '../../engine/workflow/define/shadowed.ts'
import { isBuiltIn, type Workflow } from '../../engine/workflow/workflow.ts'
import { engineClient, inlineTableOf } from './client-option.ts'
import { realPool } from '../../base/transaction/joined/libraries/pool.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { withBilling } from './billing.ts'
import { invalid, requireKnown, requireKnownKeys } from '../../base/core/config-problem.ts'
import { resolveEntitlementChanges } from './entitlement-changes-option.ts'
import type { ConfiguredSource } from '../../providers/shared/source/configured-source.ts'
import { unsafeSettings } from './unsafe-settings.ts'
import { resolveLimits } from './resolve-limits.ts'
import { configuredSources } from './sources.ts'
import { checkMerchantUse } from './merchant-use.ts'
import { environmentVariable } from './environment.ts'
import { statedEnvironment } from './schema-environment.ts'
import { besideOrders } from './orders-beside-billing.ts'
import { resolveOrders, withOrderRecords } from './orders.ts'
import { providerDefaults, resolveGatherOptions } from './gather-options.ts'
import { resolveReconcileOptions, withSimulatedLag } from './reconcile-options.ts'
import { resolveNotifications } from './notification-options.ts'
import { handlersWorkflow } from '../../engine/workflow/define/handler-fetches.ts'
import type { FenceOptions, FindingOptions, HookledgerOptions, ResolvedConfig } from './options.ts'

const known: readonly (keyof HookledgerOptions)[] = [
  'database',
  'schema',
  'environment',
  'sources',
  'billing',
  'orders',
  'workflows',
  'handlers',
  'inlineTable',
  'client',
  'prepare',
  'destinations',
  'entitlements',
  'entitlementChanges',
  'findings',
  'notifications',
  'reconcile',
  'gather',
  'autoRepair',
  'shadow',
  'appEntitlements',
  'limits',
  'console',
  'log',
  'traces',
  'fence',
  'acceptDurability',
  'acceptLiveDatabase',
]

/**
 * Checks and resolves options.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID or HKL_CONFIG_UNKNOWN_NAME, one line that names the culprit
 */
export function resolveOptions(
  given: HookledgerOptions,
  database: () => Database = notConnected,
  createdMs?: number,
): ResolvedConfig {
  if (typeof given !== 'object' || given === null)
    throw invalid('createHookledger takes an object of options')
  requireKnownKeys('option', given, known)
  requireKnownKeys('limit', given.limits ?? {}, [
    ...Object.keys(defaultLimits),
    'creditRetentionDays',
  ])
  const environment = statedEnvironment(given) ?? 'test'
  const sources = resolveSources(given, environment)
  const schemaName = given.schema ?? environmentVariable('HOOKLEDGER_SCHEMA') ?? defaultSchema
  const schema = schemaPrefix(schemaName)
  const orders = resolveOrders(withSimulatedLag(given), sources, schema, database)
  const { options, billing } = withBilling(given, besideOrders(sources, orders, database), {
    schema,
    database,
  })
  const inShadow = new Set(options.shadow ?? [])
  const workflows = [...(options.workflows ?? []), ...(orders ? [orders.workflow] : [])].map(
    (each) => (inShadow.has(each.name) ? shadowed(each) : each),
  )
  const handlers = [...(options.handlers ?? [])]
  workflows.push(...handlersWorkflow(handlers))
  const notifications = resolveNotifications(options)
  const destinations = resolveDestinations({
    ...orders?.destinations,
    ...options.destinations,
    ...notifications.channels,
  })
  checkNames(workflows, handlers, sources, destinations)
  checkSimpleOptions(options)
  const gather = resolveGatherOptions(options.gather, providerDefaults(sources, billing !== null))
  const reconciling = resolveReconcileOptions(
    withSimulatedLag(options),
    destinations.keys(),
    workflows.length > 0 && handlers.length === 0 && workflows.every(isBuiltIn),
  )
  const rates = [gather.callsPerSecondPerAccount, reconciling.reconcileByHand.callsPerSecond]
  for (const { source } of sources.values()) source.calls?.allow?.(Math.max(...rates))
  return Object.freeze({
    // Through a joinable pool, an event that a hook receives would be rolled back with that hook.
    database: options.database === '' ? undefined : realPool(options.database),
    schemaName,
    environment,
    sources,
    billing,
    orders,
    workflows,
    handlers,
    client: engineClient(given),
    inlineTable: inlineTableOf(given),
    statesInlineTable: given.inlineTable !== undefined,
    prepare: options.prepare,
    destinations,
    notifications,
    registry: createRegistry(workflows, handlers),
    limits: resolveLimits(options.limits ?? {}),
    console: resolveConsoleOptions(options.console),
    findings: resolveFindings(options.findings ?? {}),
    gather,
    ...reconciling,
    shadow: resolveShadow(options.shadow ?? [], workflows),
    appEntitlements: options.appEntitlements,
    entitlementRules: resolveRules(options.entitlements ?? {}),
    keepsBuyers: (['orders', 'billing'] as const).filter((of) => options[of]?.keepBuyers),
    entitlementChanges: resolveEntitlementChanges(options.entitlementChanges, destinations.keys()),
    traces: options.traces === true,
    acceptDurability: options.acceptDurability,
    acceptLiveDatabase: options.acceptLiveDatabase,
    unsafe: unsafeSettings(given, environment, createdMs),
    fenceFile: resolveFence(options.fence),
  })
}

function checkNames(
  workflows: readonly Workflow[],
  handlers: readonly PlainHandler[],
  sources: ReadonlyMap<string, ConfiguredSource>,
  destinations: ReadonlyMap<string, Destination>,
): void {
  for (const workflow of workflows) {
    for (const name of workflow.sources)
      requireKnown(`source of workflow "${workflow.name}"`, name, sources.keys())
    for (const name of workflow.destinations ?? [])
      requireKnown(`destination of workflow "${workflow.name}"`, name, destinations.keys())
  }
  for (const handler of handlers)
    requireKnown('source of a handler', handler.source, sources.keys())
}

function checkSimpleOptions(options: HookledgerOptions): void {
  if (options.appEntitlements !== undefined && typeof options.appEntitlements !== 'function')
    throw invalid('appEntitlements must be a function: async ({ db, subjects }) => rows')
  if (options.prepare !== undefined && typeof options.prepare !== 'function')
    throw invalid('prepare must be a function: async () => { … }')
  if (options.traces !== undefined && typeof options.traces !== 'boolean')
    throw invalid('traces must be true or false')
  for (const name of ['acceptDurability', 'acceptLiveDatabase'] as const) {
    const reason: unknown = options[name]
    if (reason !== undefined && (typeof reason !== 'string' || reason.trim() === ''))
      throw invalid(`${name} must be a string that explains why the setting is safe`)
  }
}

function notConnected(): never {
  throw invalid('this configuration has no database: use createHookledger')
}

function resolveFence(fence: FenceOptions | undefined): string | null {
  requireKnownKeys('option of fence', fence ?? {}, ['file'])
  const file = fence?.file ?? environmentVariable('HOOKLEDGER_FENCE_FILE')
  if (file === undefined) return null
  if (typeof file !== 'string' || !isAbsolute(file))
    throw invalid('fence.file (HOOKLEDGER_FENCE_FILE) must be an absolute path')
  return file
}

function resolveSources(
  options: HookledgerOptions,
  environment: Environment,
): Map<string, ConfiguredSource> {
  const sources = configuredSources(options.sources, environment, options.orders !== undefined)
  for (const [name, { source: whole }] of sources) {
    const source = withoutUnusedEvents(name, whole, options)
    if (source.forAccount) checkMerchantUse(name, source, options)
    sources.set(name, {
      name,
      source: options.orders ? withOrderRecords(source, source.account ?? name) : source,
      account: source.account ?? name,
      environment,
      formerAccounts: new Set(),
    })
  }
  return sources
}

/**
 * `orders` lists the payments of PayPal and Mollie, so beside it their events are listed only for the app's own code.
 * Without it they are always listed, because nothing else would show the sales of a handler that a deploy has dropped.
 */
function withoutUnusedEvents(name: string, source: Source, options: HookledgerOptions): Source {
  const { records } = source
  if (records?.isForHandlers !== true || !options.orders) return source
  const isUsed =
    options.handlers?.some((each) => each.source === name) === true ||
    options.workflows?.some(({ sources }) => sources.includes(name)) === true
  return isUsed ? source : { ...source, records: { ...records, kinds: [] } }
}

function resolveDestinations(
  given: Readonly<Record<string, Destination>>,
): ReadonlyMap<string, Destination> {
  const destinations = new Map(Object.entries(given))
  for (const [name, destination] of destinations) {
    if (!/^[a-z0-9][a-z0-9_-]{0,62}$/i.test(name)) {
      throw invalid(
        `destination "${name.slice(0, 80)}": a name must be letters, digits, - or _, at most 63`,
      )
    }
    if (typeof destination?.call !== 'function' || typeof destination.encode !== 'function')
      throw invalid(
        `destination "${name}" is not a destination: use http(…), stripeCalls(…) or custom(…)`,
      )
    const problem = contractProblem(destination.contract)
    if (problem !== null) throw invalid(`destination "${name}": ${problem}`)
  }
  return destinations
}

function resolveFindings(given: FindingOptions): FindingPolicy {
  warnUnknown('findings', given, ['owner', 'owners', 'dueHours', 'escalate'])
  warnUnknown('findings.dueHours', given.dueHours, ['lag', 'contradiction'])
  warnUnknown('findings.escalate', given.escalate, ['to', 'afterHours'])
  const hours = {
    lag: given.dueHours?.lag ?? 24,
    contradiction: given.dueHours?.contradiction ?? 72,
  }
  for (const [name, value] of Object.entries(hours)) {
    if (!Number.isFinite(value) || value <= 0)
      throw invalid(`findings.dueHours.${name} must be a positive number`)
  }
  return {
    owner: given.owner ?? 'operations',
    owners: given.owners ?? {},
    dueMs: {
      lag: Math.round(hours.lag * 3_600_000),
      contradiction: Math.round(hours.contradiction * 3_600_000),
    },
  }
}

function resolveShadow(
  given: readonly string[],
  workflows: readonly Workflow[],
): ReadonlySet<string> {
  const names = workflows.map(({ name }) => name)
  for (const name of given) requireKnown('workflow in shadow', name, names)
  return new Set(given)
}

function resolveRules(rules: Readonly<Record<string, Combine>>): Readonly<Record<string, Combine>> {
  for (const [name, rule] of Object.entries(rules))
    requireKnown(`rule of entitlement "${name}"`, rule, ['any', 'max', 'sum'])
  return rules
}
