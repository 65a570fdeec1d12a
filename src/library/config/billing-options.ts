/** Validates the `billing` option. Every error names the product and the field. */
import {
  unlimited,
  type Catalogue,
  type CatalogueProduct,
  type FreeRules,
} from '../../billing/rules/catalogue.ts'
import type { BillingOptions, FreePlan, Hook, Hooks, Product } from '../../billing/rules/options.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import { invalid, requireKnown } from '../../base/core/config-problem.ts'

/** What a catalogue can refer to. */
interface Surroundings {
  readonly sources: ReadonlyMap<string, { readonly source: Source }>
  readonly destinations: readonly string[]
}

const hookKinds = ['inTransaction', 'afterCommit'] as const
const hookNames: readonly Hook[] = [
  'paid',
  'refunded',
  'refundFailed',
  'disputed',
  'subscribed',
  'pastDue',
  'trialEnding',
  'ended',
]
const optionNames: readonly (keyof BillingOptions)[] = [
  'products',
  'free',
  'strict',
  'app',
  'subject',
  'grace',
  'partialRefund',
  'openDispute',
  'sharedAccount',
  'pausedBy',
  'operatorActions',
  'keepBuyers',
  ...hookKinds,
]

/** @throws HookledgerError HKL_CONFIG_INVALID or HKL_CONFIG_UNKNOWN_NAME */
export function resolveCatalogue(options: BillingOptions, around: Surroundings): Catalogue {
  fields('billing', options, optionNames)
  const {
    app = 'app',
    subject,
    grace = { days: 3 },
    sharedAccount = false,
    pausedBy = [],
  } = options
  const { partialRefund = 'keep', openDispute = 'suspend', operatorActions = [] } = options
  requireName('billing.app', app)
  check(!app.includes(':'), 'billing.app must not contain a colon')
  optionalFunction('billing.subject', subject)
  fields('billing.grace', grace, ['days'])
  check(
    typeof grace.days === 'number' && grace.days >= 0 && grace.days <= 366,
    'billing.grace.days must be a number from 0 to 366',
  )
  requireOneOf('billing.partialRefund', partialRefund, ['keep', 'revoke'])
  requireOneOf('billing.openDispute', openDispute, ['suspend', 'keep'])
  check(typeof sharedAccount === 'boolean', 'billing.sharedAccount must be true or false')
  check([undefined, true, false].includes(options.strict), 'billing.strict must be true or false')
  check(Array.isArray(pausedBy), 'billing.pausedBy must be a list')
  check(
    typeof (options.keepBuyers ?? false) === 'boolean',
    'billing.keepBuyers must be true or false',
  )
  check(Array.isArray(operatorActions), 'billing.operatorActions must be a list')
  for (const each of operatorActions)
    requireKnown('value of billing.operatorActions', String(each), ['cancel', 'refund'])
  const products = fields('billing.products', options.products).map(([name, product]) =>
    resolveProduct(name, product as Product, around),
  )
  check(products.length > 0, 'billing.products is empty: add what you sell')
  for (const product of products) checkCompanions(product, products)
  const sources = [...around.sources.values()].map(({ source }) => source)
  if (sources.every(({ problem }) => problem === undefined)) {
    const pauses = sources.flatMap(({ billing }) => billing?.subscriptions.pauses ?? [])
    for (const each of pausedBy) requireKnown('value of billing.pausedBy', String(each), pauses)
  }
  return {
    app,
    products: new Map(products.map((product) => [product.name, product])),
    byId: indexById(products),
    free: options.free === undefined ? undefined : resolveFreePlan(options.free, products),
    subject,
    graceDays: grace.days,
    partialRefund,
    openDispute,
    sharedAccount,
    pausedBy,
    operatorActions,
    ...resolveHooks('billing', options, around),
  }
}

function resolveProduct(name: string, product: Product, around: Surroundings): CatalogueProduct {
  const at = `billing.products.${name}`
  requireName(`the name of ${at}`, name)
  const known = [
    'ids',
    'entitlements',
    'credits',
    'group',
    'trialDays',
    'with',
    'meter',
    'maxQuantity',
  ]
  fields(at, product, [...known, ...hookKinds])
  const { credits = {}, group, trialDays, meter, maxQuantity } = product
  check(
    maxQuantity === undefined || (Number.isSafeInteger(maxQuantity) && maxQuantity >= 1),
    `${at}.maxQuantity must be a positive integer`,
  )
  if (meter !== undefined) requireName(`${at}.meter`, meter)
  if (group !== undefined) requireName(`${at}.group`, group)
  check(
    trialDays === undefined || (Number.isInteger(trialDays) && trialDays >= 1 && trialDays <= 730),
    `${at}.trialDays must be an integer from 1 to 730`,
  )
  const ids = fields(`${at}.ids`, product.ids).map(([source, given]) => {
    requireKnown(`source in ${at}.ids`, source, around.sources.keys())
    const { billing, problem, provider } = around.sources.get(source)?.source ?? {}
    check(
      billing !== undefined || problem !== undefined,
      `${at}.ids.${source}: the provider ${provider} does not support billing; use a workflow for it`,
    )
    check(
      trialDays === undefined || billing?.trialBelongsToPrice !== true,
      `${at}.trialDays: on ${provider} a trial belongs to the price; set it there and remove trialDays`,
    )
    check(
      meter === undefined || billing?.usage !== undefined || problem !== undefined,
      `${at}.meter: ${provider} cannot count usage exactly once; remove meter, and sell credits instead`,
    )
    const list: unknown[] = Array.isArray(given) ? given : [given]
    check(list.length > 0, `${at}.ids.${source} is empty: add a price`)
    for (const id of list) requireName(`${at}.ids.${source}`, id, 255)
    return [source, list as string[]] as const
  })
  check(ids.length > 0, `${at}.ids is empty: add the product's price for at least one source`)
  for (const [credit, rule] of fields(`${at}.credits`, credits)) {
    requireName(`each name in ${at}.credits`, credit)
    checkCreditRule(`${at}.credits.${credit}`, rule)
  }
  return {
    name,
    ids: new Map(ids),
    ...resolveEntitlements(`${at}.entitlements`, product.entitlements),
    credits,
    group,
    trialDays,
    with: product.with,
    meter,
    maxQuantity,
    ...resolveHooks(at, product, around),
  }
}

function checkCompanions(plan: CatalogueProduct, products: readonly CatalogueProduct[]): void {
  const at = `billing.products.${plan.name}.with`
  const { with: names = [] } = plan
  check(Array.isArray(names), `${at} must be a list of product names`)
  check(new Set(names).size === names.length, `${at} must list each product once`)
  const byName = new Map(products.map((each) => [each.name, each]))
  for (const name of names) {
    requireKnown(`product in ${at}`, String(name), byName.keys())
    const { with: nested = [], group } = byName.get(name) as CatalogueProduct
    check(nested.length === 0, `${at}: "${name}" has a with of its own; list its products here`)
    check(
      group === undefined || group !== plan.group,
      `${at}: "${name}" is in the plan's own group; remove its group`,
    )
  }
}

function resolveFreePlan(free: FreePlan, products: readonly CatalogueProduct[]): FreeRules {
  const at = 'billing.free'
  fields(at, free, ['unless', 'entitlements', 'credits'])
  const { unless, credits = {} } = free
  check(
    Array.isArray(unless),
    `${at}.unless must be a list of the entitlements that end the free plan`,
  )
  const sold = products.flatMap(({ entitlements }) => Object.keys(entitlements))
  for (const name of unless) requireKnown(`entitlement in ${at}.unless`, String(name), sold)
  for (const [credit, rule] of fields(`${at}.credits`, credits)) {
    const where = `${at}.credits.${credit}`
    requireName(`each name in ${at}.credits`, credit)
    const { amount, every } = Object.fromEntries(fields(where, rule, ['amount', 'every']))
    requireInteger(`${where}.amount`, amount, 1)
    requireOneOf(`${where}.every`, every, ['day', 'week', 'month'])
  }
  const { entitlements } = resolveEntitlements(`${at}.entitlements`, free.entitlements)
  return { unless, entitlements, credits }
}

function resolveEntitlements(
  at: string,
  given: Product['entitlements'] = [],
): Pick<CatalogueProduct, 'entitlements' | 'flat'> {
  const flat: string[] = []
  const entries = Array.isArray(given)
    ? given.map((each: string) => [each, 1] as const)
    : fields(at, given)
  const quantities = entries.map(([name, value]) => {
    requireName(`each name in ${at}`, name)
    const isFlat = typeof value === 'object' && value !== null
    const quantity = isFlat ? fields(`${at}.${name}`, value, ['flat'])[0]?.[1] : value
    if (isFlat) flat.push(name)
    if (quantity === Infinity) return [name, unlimited] as const
    requireInteger(`${at}.${name}${isFlat ? '.flat' : ''}`, quantity, 1)
    return [name, quantity as number] as const
  })
  return { entitlements: Object.fromEntries(quantities), flat }
}

function checkCreditRule(at: string, rule: unknown): void {
  if (typeof rule !== 'object') return requireInteger(at, rule, 1)
  const known = ['amount', 'every', 'expires', 'trial']
  const { amount, every, expires, trial = 0 } = Object.fromEntries(fields(at, rule, known))
  requireInteger(`${at}.amount`, amount, 1)
  checkTrialCredits(`${at}.trial`, trial)
  check(every === undefined || every === 'month', `${at}.every must be 'month'`)
  if (expires === undefined || expires === 'period' || expires === 'renewal') return
  check(typeof expires === 'object', `${at}.expires must be 'period', 'renewal' or { days }`)
  const { days } = Object.fromEntries(fields(`${at}.expires`, expires, ['days']))
  check(
    typeof days === 'number' && days > 0 && days <= 36_600,
    `${at}.expires.days must be a positive number up to 36600`,
  )
}

function checkTrialCredits(at: string, trial: unknown): void {
  if (typeof trial !== 'object') return requireInteger(at, trial, 0)
  fields(at, trial, ['flat', 'perUnit'])
  const [only, another] = Object.entries(trial ?? {})
  check(only !== undefined && !another, `${at} must be a number, { flat } or { perUnit }`)
  requireInteger(`${at}.${only?.[0]}`, only?.[1], 1)
}

function resolveHooks(at: string, hooks: Hooks, { destinations }: Surroundings): Hooks {
  for (const kind of hookKinds) {
    const names =
      `${at}.${kind}` === 'billing.afterCommit' ? [...hookNames, 'topUpStopped'] : hookNames
    for (const [hook, value] of fields(`${at}.${kind}`, hooks[kind] ?? {}, names)) {
      if (kind === 'afterCommit' && typeof value === 'string')
        requireKnown(`destination in ${at}.${kind}.${hook}`, value, destinations)
      else optionalFunction(`${at}.${kind}.${hook}`, value)
    }
  }
  return { inTransaction: hooks.inTransaction, afterCommit: hooks.afterCommit }
}

function indexById(products: readonly CatalogueProduct[]): Catalogue['byId'] {
  const index = new Map<string, Map<string, CatalogueProduct>>()
  for (const product of products) {
    for (const [source, ids] of product.ids) {
      const byId = index.get(source) ?? new Map<string, CatalogueProduct>()
      index.set(source, byId)
      for (const id of ids) {
        check(
          !byId.has(id),
          `billing.products.${product.name}.ids.${source}: "${id}" is already listed by product "${byId.get(id)?.name}"; list each id once`,
        )
        byId.set(id, product)
      }
    }
  }
  return index
}

function fields(at: string, value: unknown, known?: readonly string[]): [string, unknown][] {
  check(Object.prototype.toString.call(value) === '[object Object]', `${at} must be an object`)
  const entries = Object.entries(value as object)
  if (known !== undefined) for (const [key] of entries) requireKnown(`field of ${at}`, key, known)
  return entries
}

function requireName(at: string, value: unknown, maxBytes = 100): void {
  check(value !== undefined, `${at} is undefined: is an environment variable missing?`)
  check(
    typeof value === 'string' &&
      /^[^\p{Cc}\p{Cs}]+$/u.test(value) &&
      value === value.trim() &&
      Buffer.byteLength(value) <= maxBytes,
    `${at} must be a string of 1 to ${maxBytes} bytes without control characters or surrounding spaces`,
  )
}

function requireInteger(at: string, value: unknown, least: number): void {
  check(
    Number.isSafeInteger(value) && (value as number) >= least,
    `${at} must be an integer of at least ${least}`,
  )
}

function requireOneOf(at: string, value: unknown, known: readonly string[]): void {
  const listed = `'${known.slice(0, -1).join("', '")}' or '${known.at(-1)}'`
  check(known.includes(value as string), `${at} must be ${listed}`)
}

function optionalFunction(at: string, value: unknown): void {
  check(value === undefined || typeof value === 'function', `${at} must be a function`)
}

function check(holds: boolean, problem: string): void {
  if (!holds) throw invalid(problem)
}
