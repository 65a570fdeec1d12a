/** Billing on Polar: the adapter, with its checkout and portal. */
import * as z from 'zod'
import type { BillingAdapter, CheckoutInput } from '../../billing/rules/adapter.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { fingerprint } from '../../base/core/fingerprint.ts'
import {
  checkoutIdPlaceholder,
  missingPermissions,
  remarksOn,
  withCustomer,
} from '../shared/seller/checkout.ts'
import { polarEventKind } from '../shared/seller/event-kinds.ts'
import { allPages, type Json } from '../shared/seller/newest-first.ts'
import { orMissing, path, RestError, type Query, type RestApi } from '../shared/seller/rest-api.ts'
import { id, metadata, optional, read, time } from '../shared/seller/translate.ts'
import { polarActions, polarOutlook } from './actions.ts'
import { sales, subscriptions } from './events.ts'
import { listings, pages } from './lists.ts'
import { polarUsage } from './usage.ts'

interface Customer {
  readonly id: string
  readonly metadata?: Json
}

const order = z.object({ id, subscription: optional(z.object({ id })) })

const findProduct = (api: RestApi, id: string): Promise<Json | null> =>
  orMissing(api.get(path`/v1/products/${id}`))

/** Polar counts seats or units, depending on the product's price. */
async function quantityOf(api: RestApi, { id, quantity, tag }: CheckoutInput): Promise<Json> {
  // A buyer can change the count on Polar's page.
  const most = tag.hookledger_paid_days === undefined ? undefined : quantity
  if (quantity === 1 && most === undefined) return {}
  const { prices } = await api.get<{ prices: Json[] }>(path`/v1/products/${id}`)
  const has = (type: string): boolean => prices.some((price) => price['amount_type'] === type)
  if (has('seat_based')) return { seats: quantity, ...(most && { max_seats: most }) }
  if (has('unit_based')) return { units: quantity, ...(most && { max_units: most }) }
  if (quantity === 1) return {}
  throw new HookledgerError(
    'HKL_BILLING_INVALID',
    `Polar product ${id} has no seat-based or unit-based price: add one, or use quantity 1`,
  )
}

function trialOf({ trialDays }: CheckoutInput): Json {
  if (trialDays === undefined) return {}
  return trialDays === 0
    ? { allow_trial: false }
    : { trial_interval: 'day', trial_interval_count: trialDays }
}

async function ownerOf(api: RestApi, customer: string): Promise<string | undefined> {
  const { items } = await api.get<{ items: { id: string; role: string }[] }>(
    path`/v1/customers/${customer}/members`,
    { role: 'owner' },
  )
  return items.find(({ role }) => role === 'owner')?.id
}

/** Polar has no idempotency keys, so this metadata entry lets a repeated checkout find the customer that it made. */
const markKey = 'hookledger_customer'

const markOf = ({ customerKey }: CheckoutInput, email: string): Record<string, string> => ({
  [markKey]: `${customerKey}-${fingerprint(email.toLowerCase())}`,
})

/**
 * The subject's customer for an address that is taken. Polar would put the sale on the address's customer,
 * and so into another subject's portal. A team needs no address of its own. Its owner has it, unless the
 * organization has neither members nor seats enabled.
 */
async function secondCustomer(
  api: RestApi,
  input: CheckoutInput,
  email: string,
): Promise<string | undefined> {
  const mark = markOf(input, email)
  const newest = async (query: Query): Promise<Customer | undefined> =>
    (await api.get<{ items: Customer[] }>('/v1/customers/', query)).items[0]
  const isMarked = (each: Customer): boolean => each.metadata?.[markKey] === mark[markKey]
  try {
    const first = await newest({ email })
    if (first === undefined) return undefined
    if (!(await input.isAnothers?.(first.id))) return isMarked(first) ? first.id : undefined
    const left = await newest({ [`metadata[${markKey}]`]: mark[markKey] })
    const body = { type: 'team', owner: { email }, metadata: mark }
    // A customer keeps its mark when it moves to another subject.
    const isFree = left !== undefined && isMarked(left) && !(await input.isAnothers?.(left.id))
    const team = isFree ? left : await api.post<Customer>('/v1/customers/', body)
    if ((await ownerOf(api, team.id)) !== undefined) return team.id
    // Deleting a customer revokes its subscriptions, and an earlier one may have been used by hand.
    const { items } = await pages('order', { customer_id: team.id })(api, undefined)
    if (items.length === 0) await api.delete(path`/v1/customers/${team.id}`)
  } catch (error) {
    // The sale is still right without a customer of its own.
    if (!(error instanceof RestError && [403, 404, 422].includes(error.status))) throw error
  }
  return undefined
}

async function checkout(api: RestApi, input: CheckoutInput): Promise<{ id: string; url: string }> {
  const quantity = await quantityOf(api, input)
  const { id, url } = await withCustomer(input, {
    create: async (email) =>
      (await api.post<Customer>('/v1/customers/', { email, metadata: markOf(input, email) })).id,
    createSecond: (email) => secondCustomer(api, input, email),
    open: (customer_id) =>
      api.post<{ id: string; url: string }>('/v1/checkouts/', {
        ...trialOf(input),
        ...input.params,
        // The app's own trial would charge before the time ends that was paid at another source.
        ...(input.tag.hookledger_paid_days && { ...trialOf(input), allow_trial: true }),
        products: [input.id],
        seats: undefined,
        units: undefined,
        ...quantity,
        metadata: { ...(input.params['metadata'] as Json), ...input.tag },
        customer_id,
        external_customer_id: undefined,
        success_url: input.successUrl.replace(checkoutIdPlaceholder, '{CHECKOUT_ID}'),
        return_url: input.cancelUrl,
      }),
    isGone: ({ reason }) => reason.endsWith('customer_id'),
  })
  return { id, url }
}

/** A customer who has bought seats is a team, whose session needs a member. It is opened for the owner. */
async function portal(
  api: RestApi,
  { customer, returnUrl }: { readonly customer: string; readonly returnUrl: string },
): Promise<{ url: string }> {
  const open = (member_id?: string): Promise<{ customer_portal_url: string }> =>
    api.post('/v1/customer-sessions/', { customer_id: customer, member_id, return_url: returnUrl })
  const session = await open().catch(async (error: unknown) => {
    if (!(error instanceof RestError && error.reason.endsWith('member_id'))) throw error
    const owner = await ownerOf(api, customer)
    if (owner !== undefined) return open(owner)
    throw new HookledgerError(
      'HKL_BILLING_REFUSED',
      `Polar customer ${customer} is a team without an owner: give one of its members that role`,
    )
  })
  return { url: session.customer_portal_url }
}

/** Billing on Polar. */
export const polarBilling: BillingAdapter<RestApi> = {
  sales,
  subscriptions,
  internalTypes: ['subscription.refresh'],
  kindOf: polarEventKind,
  records: { sales: ['order'], subscription: 'subscription' },
  permissions: {
    read: ['disputes', 'orders', 'products', 'refunds', 'subscriptions'].map(
      (scope) => `${scope}:read`,
    ),
    write: ['checkouts:write', 'customer_sessions:write', 'customers:write', 'members:read'],
  },
  simulate: async () =>
    new (await import('../../testing/simulators/polar/simulator.ts')).PolarSimulator(),
  actions: polarActions,
  outlook: polarOutlook,
  usage: polarUsage,
  checkout,
  upgradedBy: ({ subscription_id: id }) => (typeof id === 'string' ? id : undefined),
  async findCheckout(api, id) {
    const found = await orMissing(api.get(path`/v1/checkouts/${id}`))
    if (found === null) return null
    const checkout = read(
      z.object({ metadata, created_at: time, status: optional(z.string()) }),
      found,
    )
    const paid = (
      await allPages(api, pages('order', { checkout_id: id }), ['checkout_id', id])
    ).find((each) => each['paid'])
    const sale = paid && read(order, paid)
    return {
      tag: checkout.metadata['hookledger'],
      createdAt: checkout.created_at,
      isUnpaid: sale === undefined && ['open', 'expired'].includes(checkout.status ?? ''),
      subscription: sale?.subscription?.id,
      sale: sale && { id: sale.id, record: 'order' },
    }
  },
  portal,
  knows: async (api, id) => (await findProduct(api, id)) !== null,
  isOneTime: async (api, id) => (await findProduct(api, id))?.['is_recurring'] === false,
  async checkSetup(api, ids) {
    const remarks = await remarksOn(ids, async (id) => {
      const { is_archived, is_current } = (await findProduct(api, id)) ?? {}
      if (is_archived !== true && is_current !== false) return undefined
      const text =
        is_archived === true
          ? `Polar product "${id}" is archived, so checkout fails: list an active product first`
          : `Polar product "${id}" is not the published version, so checkout fails: list the current version's id first, and keep this one for its buyers`
      return { text, isProblem: true }
    })
    const lists = listings.map(({ kind }) => [`${kind}s:read`, `/v1/${kind}s/`] as const)
    remarks.push(...(await missingPermissions(api, Object.fromEntries(lists))))
    const { requested, served } = api.version?.() ?? {}
    if (requested === served) return remarks
    const text = `Polar has no API version ${requested}, so requests use ${served}: update Hookledger, or check a purchase and set apiVersion to '${served}'`
    return [...remarks, { text }]
  },
}
