/** Checks the catalogue's ids against the account's prices and products. */
import type Stripe from 'stripe'
import { inSlot } from '../../../base/runtime/slots.ts'
import type { CatalogueChecks, SetupRemark } from '../../../billing/rules/adapter.ts'
import { idOf } from '../../../engine/workflow/route/resolution.ts'
import { unlessMissing } from '../subscription/pages.ts'
import { findPriceOrProduct } from './checkout.ts'

type Found = Stripe.Price | Stripe.Product | null

/** Where the checks get their objects from. */
interface Finder {
  readonly find: (api: Stripe, id: string) => Promise<Found>
  /** Undefined for a key that may not read products, which can still sell. */
  readonly productOf: (
    api: Stripe,
    price: Stripe.Price,
  ) => Promise<Stripe.Price['product'] | undefined>
}

const mostPages = 20
/** Stripe's limit for one request. */
const keysPerRequest = 10
const requestsAtOnce = 4

/** The checks that fetch each id when they are asked. */
export const fetchingChecks: Required<CatalogueChecks<Stripe>> = checksOf({
  find: findPriceOrProduct,
  productOf: (api, { product }) =>
    api.products.retrieve(idOf(product) ?? '').catch(unlessForbidden),
})

/** Resolves each id as `findPriceOrProduct` does, but from the lists of prices as far as they reach. */
export async function readCatalogue(
  api: Stripe,
  ids: readonly string[],
): Promise<CatalogueChecks<Stripe>> {
  const withProducts = ['data.product']
  const mayExpand = await api.prices.list({ limit: 1, expand: withProducts }).catch(unlessForbidden)
  const listed = await findListed(api, ids, mayExpand ? withProducts : [])
  const slots = {}
  const entries = ids.map(async (id): Promise<[string, Found]> => [
    id,
    listed.get(id) ??
      (await inSlot(slots, requestsAtOnce, () =>
        findUnlisted(api, id, mayExpand ? ['product'] : []),
      )),
  ])
  const found = new Map(await Promise.all(entries))
  return checksOf({
    find: async (_, id) => found.get(id) ?? null,
    productOf: async (_, { product }) => product,
  })
}

/** It has every id that is an active price's lookup key, and the others that the lists show. */
async function findListed(
  api: Stripe,
  ids: readonly string[],
  expand: string[],
): Promise<Map<string, Found>> {
  // A small catalogue in a large account is found sooner id by id.
  let pagesLeft = Math.min(ids.length, mostPages)
  const list = async (active: boolean): Promise<{ prices: Stripe.Price[]; isWhole: boolean }> => {
    const prices: Stripe.Price[] = []
    while (pagesLeft > 0) {
      pagesLeft--
      const last = prices.at(-1)
      const page = await api.prices.list({
        active,
        expand,
        limit: 100,
        ...(last && { starting_after: last.id }),
      })
      prices.push(...page.data)
      if (!page.has_more) return { prices, isWhole: true }
    }
    return { prices, isWhole: false }
  }
  const found = new Map<string, Found>()
  const add = (id: string | null, object: Found): void => {
    if (id !== null && !found.has(id)) found.set(id, object)
  }
  const missing = (): string[] => ids.filter((id) => !found.has(id))

  const { prices, isWhole } = await list(true)
  for (const price of prices) add(price.lookup_key, price)
  for (const keys = isWhole ? [] : missing(); keys.length > 0;) {
    const some = keys.splice(0, keysPerRequest)
    for (const price of (await api.prices.list({ lookup_keys: some, expand })).data)
      add(price.lookup_key, price)
  }
  for (const price of prices) add(price.id, price)
  if (missing().length === 0) return found
  pagesLeft++
  const archived = await list(false)
  for (const price of archived.prices) add(price.id, price)
  for (const { product } of [...prices, ...archived.prices]) {
    if (typeof product === 'string' || product.deleted) continue
    // An id that the owner has chosen may also be that of a price which the lists have not reached.
    if ((isWhole && archived.isWhole) || product.id.startsWith('prod_')) add(product.id, product)
  }
  return found
}

/** For an id that is no active price's lookup key. */
async function findUnlisted(api: Stripe, id: string, expand: string[]): Promise<Found> {
  const archived = async (): Promise<Found | undefined> =>
    (await api.prices.list({ lookup_keys: [id], active: false })).data.find(
      ({ lookup_key: key }) => key === id,
    )
  return (
    (await unlessMissing(api.prices.retrieve(id, { expand }))) ??
    (await unlessMissing(api.products.retrieve(id))) ??
    (await archived()) ??
    null
  )
}

function checksOf(finder: Finder): Required<CatalogueChecks<Stripe>> {
  return {
    knows: async (api, id) => (await finder.find(api, id)) !== null,
    async isOneTime(api, id) {
      const found = await finder.find(api, id)
      return found?.object === 'price' && !found.recurring
    },
    checkSetup: (api, firstIds) => setupRemarks(api, firstIds, finder),
  }
}

/** What Stripe would refuse at the first checkout or portal session. */
async function setupRemarks(
  api: Stripe,
  firstIds: readonly string[],
  { find, productOf }: Finder,
): Promise<SetupRemark[]> {
  const remarks: SetupRemark[] = []
  for (const id of firstIds) {
    const found = await find(api, id)
    if (found?.object === 'price' && found.active) {
      const product = await productOf(api, found)
      const text = `the product of the price "${id}" is archived, so checkout fails; unarchive it, or list the product id first if it is no longer sold`
      if (typeof product === 'object' && 'active' in product && !product.active)
        remarks.push({ id, isProblem: true, text })
    }
    if (found?.active !== false) continue
    const fix = 'list an active price first, or the product id if it is no longer sold'
    remarks.push(
      found.object === 'price'
        ? { id, isProblem: true, text: `the price "${id}" is archived, so checkout fails; ${fix}` }
        : { id, text: `the product "${id}" is archived, so checkout cannot sell it` },
    )
  }
  // A key that only reads is enough for an app that never opens the portal.
  const portals = await api.billingPortal.configurations
    .list({ is_default: true, limit: 1 })
    .catch(() => undefined)
  if (portals?.data.length === 0)
    remarks.push({
      text: 'billing.portal fails until the customer portal settings are saved in the Stripe Dashboard, separately for test and live mode',
    })
  return remarks
}

/** The ids, lookup keys and products of the newest 300 prices that can be bought. */
export async function activeIds(api: Stripe): Promise<string[]> {
  const list = (expand: string[]): Promise<Stripe.Price[]> =>
    api.prices.list({ active: true, limit: 100, expand }).autoPagingToArray({ limit: 300 })
  // A key that may not read products still shows which prices are archived.
  const prices = (await list(['data.product']).catch(unlessForbidden)) ?? (await list([]))
  return prices.flatMap(({ id, lookup_key: key, product }) =>
    typeof product === 'string' || ('active' in product && product.active)
      ? [id, key ?? id, idOf(product) ?? id]
      : [],
  )
}

function unlessForbidden(error: Stripe.errors.StripeError): undefined {
  if (error.statusCode !== 403 && error.statusCode !== 404) throw error
}
