/** The client, what it has loaded, and the names that your app gives to its products. */
import { createBillingClient, type BillingSnapshot } from 'hookledger/client'
import { createContext, useContext, useEffect, useSyncExternalStore } from 'react'
import { capitalized, humanized, periodOf } from './format'
import { texts } from './texts'

export const client = createBillingClient({ prefix: '/api/billing' })

export type Account = NonNullable<BillingSnapshot['account']>
export type Statement = NonNullable<BillingSnapshot['statement']>
export type Shelf = NonNullable<BillingSnapshot['shelf']>
export type Offer = Shelf['offers'][number]
export type Price = Offer['prices'][number]
type Item = NonNullable<Account['plan']>['items'][number]

/** What a card says about a product. */
export interface ProductCopy {
  /** Default: its name at the provider. */
  name?: string
  description?: string
  /** The bullet points. Default: its credits, its limits, and the entitlements that have a label. */
  features?: string[]
  recommended?: boolean
  /** Adds a card without a price, whose button leads here. Use a name that is not on offer. */
  contactUrl?: string
}

export interface PageProps {
  /** Where a visitor goes to sign in. The link has the visitor's choice in its query: pass that back to preselect the card. */
  signInUrl?: string
  /** A line below the plans, such as "Tax is added at checkout." */
  taxNote?: string
  /** By product, and for `free`. */
  products?: Record<string, ProductCopy>
  /** Only the bullet points, by product. */
  features?: Record<string, string[]>
  /** What buyers call each entitlement, credit and meter, such as `{ sso: 'Single sign-on' }`. */
  labels?: Record<string, string>
}

export const Copy = createContext<PageProps>({})

/** What a visitor chose before signing in. Call it only in the browser. */
export const carried = (name: string) => new URLSearchParams(window.location.search).get(name)

const unloaded: BillingSnapshot = { errors: {} }

/** The account and the offers, kept current. Use it for display only: the server enforces access. */
export function useBilling() {
  return { client, ...useSyncExternalStore(client.subscribe, client.snapshot, () => unloaded) }
}

/** Also loads a manager's statement, which has the amounts. That asks the provider. */
export function useLoaded({ invoices }: { invoices: boolean }) {
  useEffect(() => client.subscribe(() => {}, { statement: true, invoices }), [invoices])
  return useBilling()
}

/** Turns the catalogue's names into words for buyers. */
export function useNames() {
  const { products = {}, labels = {} } = useContext(Copy)
  const { shelf, account, statement } = useBilling()
  const offers = shelf?.offers ?? []
  const productOf = (name: string) =>
    offers.flatMap((each) => [each, ...each.addOns, ...each.with]).find((o) => o.product === name)
  const nameOf = (product: string) => {
    const held = statement?.items.find((each) => each.product === product)
    const listed = productOf(product)?.name ?? held?.name ?? product
    return products[product]?.name ?? capitalized(listed === product ? humanized(product) : listed)
  }
  /** Such as "Pro + Archive (3 seats, yearly)". */
  const describe = (items: readonly Item[]) => {
    const isPlan = ({ product }: Item) =>
      product === account?.plan?.product || offers.some((o) => o.product === product)
    const plan = items.find(isPlan) ?? items[0]
    if (!plan) return texts.noPlan
    const addOns = items
      .filter((item) => item !== plan && !productOf(item.product)?.meter)
      .map((item) => ` + ${texts.units(item.quantity, nameOf(item.product))}`)
    const terms = [
      plan.quantity > 1 && texts.seatCount(plan.quantity),
      plan.interval && texts.billed(periodOf(plan)).toLowerCase(),
    ].filter(Boolean)
    return nameOf(plan.product) + addOns.join('') + (terms.length ? ` (${terms.join(', ')})` : '')
  }
  return { nameOf, describe, labels, labelOf: (name: string) => labels[name] ?? humanized(name) }
}
