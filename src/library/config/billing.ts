/** Turns the `billing` option into workflows, a destination and entitlement rules. */
import type { BillingAdapter } from '../../billing/rules/adapter.ts'
import type { Catalogue } from '../../billing/rules/catalogue.ts'
import type { CreditRule } from '../../billing/rules/credits/line-lots.ts'
import { hookDestinations } from '../../billing/rules/hooks.ts'
import { joinableWorkflow, joinBilling } from '../../billing/rules/joined-transaction.ts'
import type { BillingOptions } from '../../billing/rules/options.ts'
import { workflowName, type BillingSetup } from '../../billing/rules/routing.ts'
import { wasLeftBehind, type Selling } from '../../billing/rules/subscription/left-behind.ts'
import { saleWorkflow, subscriptionWorkflow } from '../../billing/rules/workflows.ts'
import { fingerprint } from '../../base/core/fingerprint.ts'
import { quotedTable } from '../../engine/inbox/inline-table.ts'
import type { Combine } from '../../engine/ledger/register.ts'
import type { Destination } from '../../engine/outbox/destination.ts'
import type { Database } from '../../base/postgres/executor.ts'
import type { PlainHandler } from '../../engine/workflow/define/registry.ts'
import type { Workflow } from '../../engine/workflow/workflow.ts'
import { resolveCatalogue } from './billing-options.ts'
import type { ConfiguredSource } from '../../providers/shared/source/configured-source.ts'
import { sharedNamesOf } from '../../billing/rules/same-sources.ts'

/** Billing on one provider. */
export interface BillingProvider {
  readonly provider: string
  readonly adapter: BillingAdapter
  readonly sources: readonly string[]
  readonly sale: Workflow
  readonly subscription: Workflow
}

/** The resolved `billing` option. */
export interface ResolvedBilling {
  readonly options: BillingOptions
  readonly catalogue: Catalogue
  readonly providers: readonly BillingProvider[]
  readonly selling: Selling
}

/** The options that billing extends. */
interface Extended {
  readonly billing?: BillingOptions | undefined
  readonly orders?: { readonly creates?: unknown; readonly fetchSale?: unknown } | undefined
  readonly workflows?: readonly Workflow[] | undefined
  readonly shadow?: readonly string[] | undefined
  readonly handlers?: readonly PlainHandler[] | undefined
  readonly inlineTable?: string | false | undefined
  readonly destinations?: Readonly<Record<string, Destination>> | undefined
  readonly entitlements?: Readonly<Record<string, Combine>> | undefined
}

/** Returns the options with billing's parts added. The app's destinations and rules take precedence. */
export function withBilling<Options extends Extended>(
  given: Options,
  sources: ReadonlyMap<string, ConfiguredSource>,
  { schema, database }: { readonly schema: string; readonly database: () => Database },
): { readonly options: Options; readonly billing: ResolvedBilling | null } {
  const { billing: options, workflows = [], handlers = [], destinations = {} } = given
  if (options === undefined) return { options: given, billing: null }
  const catalogue = resolveCatalogue(options, { sources, destinations: Object.keys(destinations) })
  const isBesideSales = Boolean(given.orders?.creates || given.orders?.fetchSale)
  const hasServingHook = [catalogue, ...catalogue.products.values()].some(
    ({ inTransaction, afterCommit }) =>
      [inTransaction, afterCommit].some((hooks) => hooks?.paid ?? hooks?.subscribed),
  )
  const inline =
    given.inlineTable && hasServingHook
      ? { table: quotedTable(given.inlineTable), handlers }
      : undefined
  const sellers = [...sources.values()].filter(({ name }) => catalogue.byId.has(name))
  const selling = {
    sources: sellers.map(({ name, account, source }) => ({
      provider: source.provider,
      name,
      account,
    })),
    graceDays: catalogue.graceDays,
  }
  const isLeftBehind = leftBehindTest(sources, selling, database)
  const version = versionOf(catalogue)
  const adapterAt: BillingSetup['adapterAt'] = (provider, account) =>
    sellers.find((each) => each.source.provider === provider && each.account === account)?.source
      .billing
  const common = { catalogue, version, schema, isBesideSales, inline, isLeftBehind, adapterAt }
  const adapters = new Map(sellers.map(({ source }) => [source.provider, source.billing]))
  const providers = [...adapters].flatMap(([provider, adapter]) => {
    if (adapter === undefined) return []
    const own = sellers.filter(({ source }) => source.provider === provider)
    const accounts = new Map(own.map(({ name, account }) => [name, account]))
    const isAlone = !workflows.some((each) => each.sources.some((name) => accounts.has(name)))
    const isShadow = given.shadow?.includes(workflowName(provider, 'sale')) === true
    const configured = [...sources.values()].flatMap(({ source, account }) =>
      source.provider === provider ? account : [],
    )
    const sharedNames = sharedNamesOf(schema, provider, [...accounts.values()], configured)
    const wasOwn = (name: string, account: string): boolean =>
      sources.get(name)?.formerAccounts?.has(account) === true
    const setup = { ...common, isShadow, provider, adapter, accounts, wasOwn, isAlone, sharedNames }
    return {
      provider,
      adapter,
      sources: [...accounts.keys()],
      sale: joinableWorkflow(options, saleWorkflow(setup)),
      subscription: joinableWorkflow(options, subscriptionWorkflow(setup)),
    }
  })
  const counted = Object.values(options.products).flatMap(({ entitlements = [] }) =>
    Array.isArray(entitlements) ? [] : Object.keys(entitlements),
  )
  return {
    billing: { options, catalogue, providers, selling },
    options: {
      ...given,
      workflows: [
        ...workflows.map((each) => joinableWorkflow(options, each)),
        ...providers.flatMap(({ sale, subscription }) => [sale, subscription]),
      ],
      handlers: handlers.map((each) => ({ ...each, run: joinBilling(options, each.run) })),
      destinations: { ...hookDestinations(catalogue, database), ...destinations },
      entitlements: {
        ...Object.fromEntries(counted.map((name) => [name, 'sum'])),
        ...given.entitlements,
      },
    },
  }
}

function leftBehindTest(
  sources: ReadonlyMap<string, ConfiguredSource>,
  selling: Selling,
  database: () => Database,
): BillingSetup['isLeftBehind'] {
  return async (source, order, error) => {
    const { calls, records } = sources.get(source)?.source ?? {}
    if (calls === undefined) return false
    const read = { order, source, keyDigest: records?.keyDigest, failure: calls.failureOf(error) }
    return wasLeftBehind(database(), selling, read)
  }
}

function versionOf({
  products,
  app,
  graceDays,
  partialRefund,
  openDispute,
  sharedAccount,
  pausedBy,
}: Catalogue): string {
  const sold = [...products.values()].map((product) => {
    const { name, ids, entitlements, credits, flat, group, meter } = product
    // A catalogue without these options keeps the version that earlier releases gave it.
    const more = flat.length > 0 || group !== undefined ? [flat, group] : []
    // Even an empty list counts, so that dropping `with` never returns to a version of 0.6.0, which ignored it.
    const plans = [...products.values()].filter((plan) => plan.with?.includes(name))
    const metered = meter ? [meter, plans.map((plan) => plan.name).sort()] : []
    const rules = Object.fromEntries(Object.entries(credits).map(withFlatTrial))
    return JSON.stringify([name, [...ids], entitlements, rules, ...more, ...metered])
  })
  return fingerprint([
    sold.sort(),
    app,
    graceDays,
    partialRefund,
    openDispute,
    sharedAccount,
    pausedBy,
  ])
}

/** Release 0.12.0 multiplies a plain number by the quantity, so the same text must not give the same version. */
function withFlatTrial([credit, rule]: [string, CreditRule]): [string, CreditRule] {
  if (typeof rule === 'number' || typeof rule.trial !== 'number' || rule.trial === 0)
    return [credit, rule]
  return [credit, { ...rule, trial: { flat: rule.trial } }]
}
