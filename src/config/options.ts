/**
 * The options of `createHookledger`, checked and resolved once. Nothing is connected here.
 */
import { isAbsolute } from 'node:path'
import {
  resolveConsoleOptions,
  type ConsoleOptions,
  type ResolvedConsoleOptions,
} from './console-options.ts'
import { defaultLimits, type Limits } from '../core/limits.ts'
import { warnUnknown } from '../core/unknown-options.ts'
import type { Combine } from '../ledger/register.ts'
import type { FindingPolicy } from '../ledger/findings.ts'
import type { GatherSettings } from '../workflow/gathering.ts'
import type { LogTarget } from '../observe/log-target.ts'
import { contractProblem } from '../outbox/promise.ts'
import type { Destination } from '../outbox/destination.ts'
import type { PoolLike } from '../postgres/connection/pool.ts'
import { defaultSchema, schemaPrefix } from '../postgres/schema-name.ts'
import type { Source } from '../providers/provider.ts'
import type { ReconcileSettings } from './reconcile-settings.ts'
import type { Environment } from '../workflow/event.ts'
import { createRegistry, type PlainHandler, type Registry } from '../workflow/registry.ts'
import { shadowed } from '../workflow/shadowed.ts'
import { isBuiltIn, type Workflow } from '../workflow/workflow.ts'
import type {
  BillingOptions,
  DefaultFreePlan,
  FreePlan,
  Products,
} from '../billing/rules/options.ts'
import { realPool } from '../adapters/joinable/pool.ts'
import type { Database } from '../postgres/executor.ts'
import { withBilling, type ResolvedBilling } from './billing.ts'
import { invalid, requireKnown } from './config-problem.ts'
import {
  resolveEntitlementChanges,
  type EntitlementChangesOption,
  type ResolvedEntitlementChanges,
} from './entitlement-changes-option.ts'
import type { ConfiguredSource } from './sources.ts'
import { checkMerchantUse } from './merchant-use.ts'
import { environmentVariable } from './environment.ts'
import { statedEnvironment } from './schema-environment.ts'
import type { OrdersOptions } from '../orders/rules/options.ts'
import { besideBilling, besideOrders } from './orders-beside-billing.ts'
import { resolveOrders, withOrderRecords, type ResolvedOrders } from './orders.ts'
import { resolveGatherOptions } from './gather-options.ts'
import {
  resolveReconcileOptions,
  type EscalateOption,
  type ReconcileConfig,
} from './reconcile-options.ts'
import type { TransactionClient } from '../workflow/transaction-client.ts'
import {
  resolveNotifications,
  type NotificationOptions,
  type ResolvedNotifications,
} from './notification-options.ts'
import { handlersWorkflow } from '../workflow/handler-fetches.ts'

/** The options of `createHookledger`. */
export interface HookledgerOptions<
  P extends Products = Products,
  F extends FreePlan = DefaultFreePlan<P>,
  O = OrdersOptions,
> {
  /** A `pg.Pool` of the app, or a connection string. Without it DATABASE_URL, or a running `hookledger dev`. */
  readonly database?: PoolLike | string | undefined
  /** The schema of Hookledger's tables. Default HOOKLEDGER_SCHEMA, else `hookledger`. */
  readonly schema?: string | undefined
  /**
   * What this schema holds, permanently. `auto` takes it from the API keys' prefixes and HOOKLEDGER_ENVIRONMENT,
   * and makes `migrate` stop if neither tells. Default: what the sources say, else `test`.
   */
  readonly environment?: Environment | 'auto' | undefined
  /** By name: the name stands in URLs (`/webhooks/stripe`) and in workflows' `sources`. */
  readonly sources: Readonly<Record<string, Source>>
  /** What you sell. Payments, refunds and disputes then grant and revoke it. */
  readonly billing?: BillingOptions<P, F> | undefined
  /** Fulfills the orders in your own table, from the payments of every source. */
  readonly orders?: O | undefined
  readonly workflows?: readonly Workflow[] | undefined
  readonly handlers?: readonly PlainHandler[] | undefined
  /**
   * Starts the app's services. Each process awaits it once, outside any transaction, before it runs a handler, a hook
   * or a custom destination. If it fails, events wait without using attempts, and it is called again.
   */
  readonly prepare?: (() => unknown) | undefined
  /** Where operations go, by the name that stands in `send: [{ to }]` and in `outbox.add`. */
  readonly destinations?: Readonly<Record<string, Destination>> | undefined
  /** How the rows of one subject and entitlement combine; `any` where none is declared. */
  readonly entitlements?: Readonly<Record<string, Combine>> | undefined
  /**
   * Who is told when what a subject may use has changed: a destination, which gets an operation a change, or a
   * function that is called in the processes that make or tell of them.
   */
  readonly entitlementChanges?: EntitlementChangesOption | undefined
  readonly findings?: FindingOptions | undefined
  /** Reports findings, dead events and outages to Slack, a webhook or a function. Default: off. */
  readonly notifications?: NotificationOptions | undefined
  /** How the providers' own records are compared with what is here; `false`: not by itself. */
  readonly reconcile?: Partial<ReconcileSettings> | false | undefined
  /** How often, and how long, providers are asked for what mirrors and `gather` need. */
  readonly gather?: Partial<GatherSettings> | undefined
  /** Kinds of finding that a pass repairs by itself, recorded with the rule as actor. */
  readonly autoRepair?: readonly string[] | undefined
  /** Workflows that decide and record beside an existing handler, and grant and send nothing. */
  readonly shadow?: readonly string[] | undefined
  /** What the app itself gives for what is in shadow: asked for by `hookledger shadow`. */
  readonly appEntitlements?: AppEntitlements | undefined
  readonly limits?: Partial<Limits> | undefined
  /** Who may come into the console, and what a second person has to approve. */
  readonly console?: ConsoleOptions | undefined
  /** A pino logger of the app's, or anything with its methods (fields first): one line an outcome. Default: silence. */
  readonly log?: LogTarget | undefined
  /** Traces by OpenTelemetry, to what the app has registered; needs `@opentelemetry/api`. Default false. */
  readonly traces?: boolean | undefined
  /** Why it is safe here that the server does not flush (shown by `doctor`). */
  readonly acceptDurability?: string | undefined
  /** How a database that went back (an older backup, a standby without the last commits) is noticed. */
  readonly fence?: FenceOptions | undefined
}

/** What is kept outside of the database, to hold against it. */
export interface FenceOptions {
  /**
   * A file on a disk that lives longer than a process, which no backup of the database brings back. Default
   * HOOKLEDGER_FENCE_FILE, else none: then processes remember for as long as they live.
   */
  readonly file?: string | undefined
}

/** One entitlement that the app itself gives. */
export interface AppEntitlement {
  readonly subject: string
  readonly entitlement: string
  /** Compared where it is given. */
  readonly quantity?: number | bigint | string | null | undefined
  /** Compared where it is given; null: without an end. */
  readonly validUntil?: Date | null | undefined
}

/**
 * Answers what the app's own handlers give these subjects, for the workflows in shadow and nothing else. `db`
 * is read-only.
 *
 * @example async ({ db, subjects }) => (await db.query('select subject, plan as entitlement from app.plans where subject = any ($1)', [subjects])).rows
 */
export type AppEntitlements = (input: {
  readonly db: TransactionClient
  readonly subjects: readonly string[]
}) => Promise<readonly AppEntitlement[]>

/** The owners and due dates of findings. */
export interface FindingOptions {
  /** Default `operations`. */
  readonly owner?: string | undefined
  /** By kind of finding. */
  readonly owners?: Readonly<Record<string, string>> | undefined
  /** Hours until a finding is due. Defaults: lag 24, contradiction 72. */
  readonly dueHours?:
    | { readonly lag?: number | undefined; readonly contradiction?: number | undefined }
    | undefined
  /** Sends an operation to this destination when a finding has been overdue for so many hours. Default `[0, 24]`. */
  readonly escalate?: EscalateOption | undefined
}

export type { ConfiguredSource }

/** The options with every default filled in. */
export interface ResolvedConfig extends ReconcileConfig {
  readonly database: PoolLike | string | undefined
  readonly schemaName: string
  readonly environment: Environment
  readonly sources: ReadonlyMap<string, ConfiguredSource>
  readonly billing: ResolvedBilling | null
  readonly orders: ResolvedOrders | null
  readonly workflows: readonly Workflow[]
  readonly handlers: readonly PlainHandler[]
  readonly prepare: HookledgerOptions['prepare']
  readonly destinations: ReadonlyMap<string, Destination>
  readonly registry: Registry
  readonly limits: Limits
  readonly console: ResolvedConsoleOptions
  readonly findings: FindingPolicy
  readonly notifications: ResolvedNotifications
  readonly gather: GatherSettings
  /** Null: none. */
  readonly fenceFile: string | null
  readonly shadow: ReadonlySet<string>
  readonly appEntitlements: AppEntitlements | undefined
  readonly entitlementRules: Readonly<Record<string, Combine>>
  readonly entitlementChanges: ResolvedEntitlementChanges
  readonly traces: boolean
  readonly acceptDurability: string | undefined
}

const known: readonly (keyof HookledgerOptions)[] = [
  'database',
  'schema',
  'environment',
  'sources',
  'billing',
  'orders',
  'workflows',
  'handlers',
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
]

/**
 * Checks and resolves options.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID or HKL_CONFIG_UNKNOWN_NAME, one line that names the culprit
 */
export function resolveOptions(
  given: HookledgerOptions,
  database: () => Database = notConnected,
): ResolvedConfig {
  if (typeof given !== 'object' || given === null)
    throw invalid('createHookledger takes an object of options')
  for (const key of Object.keys(given)) requireKnown('option', key, known)
  for (const key of Object.keys(given.limits ?? {}))
    requireKnown('limit', key, [...Object.keys(defaultLimits), 'creditRetentionDays'])
  const environment = statedEnvironment(given) ?? 'test'
  const sources = resolveSources(given, environment)
  const schemaName = given.schema ?? environmentVariable('HOOKLEDGER_SCHEMA') ?? defaultSchema
  const schema = schemaPrefix(schemaName)
  const orders = besideBilling(resolveOrders(given, sources, schema), given.billing)
  const { options, billing } = withBilling(given, besideOrders(sources, orders), {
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
  for (const workflow of workflows) {
    for (const name of workflow.sources)
      requireKnown(`source of workflow "${workflow.name}"`, name, sources.keys())
    for (const name of workflow.destinations ?? [])
      requireKnown(`destination of workflow "${workflow.name}"`, name, destinations.keys())
  }
  for (const handler of handlers)
    requireKnown('source of a handler', handler.source, sources.keys())
  checkSimpleOptions(options)
  const gather = resolveGatherOptions(options.gather)
  const reconciling = resolveReconcileOptions(
    { ...options, escalate: options.findings?.escalate },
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
    entitlementChanges: resolveEntitlementChanges(options.entitlementChanges, destinations.keys()),
    traces: options.traces === true,
    acceptDurability: options.acceptDurability,
    fenceFile: resolveFence(options.fence),
  })
}

function checkSimpleOptions(options: HookledgerOptions): void {
  if (options.appEntitlements !== undefined && typeof options.appEntitlements !== 'function')
    throw invalid('appEntitlements must be a function: async ({ db, subjects }) => rows')
  if (options.prepare !== undefined && typeof options.prepare !== 'function')
    throw invalid('prepare must be a function: async () => { … }')
  if (options.traces !== undefined && typeof options.traces !== 'boolean')
    throw invalid('traces must be true or false')
  if (options.acceptDurability !== undefined && options.acceptDurability.trim() === '') {
    throw invalid('acceptDurability must be a string that explains why the setting is safe')
  }
}

function notConnected(): never {
  throw invalid('this configuration has no database: use createHookledger')
}

function resolveFence(fence: FenceOptions | undefined): string | null {
  for (const key of Object.keys(fence ?? {})) requireKnown('option of fence', key, ['file'])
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
  if (typeof options.sources !== 'object' || options.sources === null)
    throw invalid('sources must be an object: name → source')
  const sources = new Map<string, ConfiguredSource>()
  for (const [name, given] of Object.entries(options.sources)) {
    if (!/^[a-z0-9][a-z0-9_-]{0,62}$/.test(name)) {
      throw invalid(
        `source "${name.slice(0, 80)}": a name must be lower-case letters, digits, - or _, at most 63`,
      )
    }
    if (typeof given?.verify !== 'function')
      throw invalid(`source "${name}" is not a source: use stripe(…) or standardWebhooks(…)`)
    if (name === 'hookledger') throw invalid('the source name "hookledger" is reserved')
    const { apiIn, configure } = given
    const source =
      configure?.(name, environment) ??
      (apiIn && environment === 'live' ? { ...given, ...apiIn(environment) } : given)
    if (source.forAccount) checkMerchantUse(name, source, options)
    sources.set(name, {
      name,
      source: options.orders ? withOrderRecords(source, source.account ?? name) : source,
      account: source.account ?? name,
      environment,
    })
  }
  return sources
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

function resolveLimits(given: Partial<Limits>): Limits {
  const limits = { ...defaultLimits, ...given }
  for (const [name, value] of Object.entries(limits)) {
    if (!Number.isSafeInteger(value) || value < 1)
      throw invalid(`limits.${name} must be a positive integer`)
  }
  if (limits.identityRetentionDays < limits.payloadRetentionDays) {
    throw invalid(
      'limits.identityRetentionDays must be at least limits.payloadRetentionDays, so that no payload outlives its event',
    )
  }
  if (limits.creditRetentionDays !== undefined && limits.creditRetentionDays < 35)
    throw invalid(
      'limits.creditRetentionDays must be at least 35, so that a key outlasts its billing month',
    )
  return Object.freeze(limits)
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
