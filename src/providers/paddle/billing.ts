/** Billing on Paddle: the adapter, with its checkout and portal. */
import * as z from 'zod'
import type { BillingAdapter, CheckoutInput } from '../../billing/rules/adapter.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import {
  checkoutIdPlaceholder,
  missingPermissions,
  remarksOn,
  withCustomer,
} from '../shared/seller/checkout.ts'
import { paddleEventKind } from '../shared/seller/event-kinds.ts'
import type { Json } from '../shared/seller/newest-first.ts'
import { orMissing, path, RestError, type RestApi } from '../shared/seller/rest-api.ts'
import { id, metadata, optional, read, time } from '../shared/seller/translate.ts'
import { itemsOf, paddleActions } from './actions.ts'
import { sales, subscriptions } from './events.ts'
import { paddleOutlook } from './outlook.ts'

const started = z.object({
  status: z.string(),
  custom_data: metadata,
  created_at: time,
  subscription_id: optional(id),
  payments: optional(z.array(z.object({ status: z.string() }))),
})

/** A transaction stays `ready` until its payment is captured, so every attempt must have failed. */
function isUnpaid({ status, payments }: z.infer<typeof started>): boolean {
  return (
    ['draft', 'ready', 'canceled'].includes(status) &&
    payments?.every((each) => ['error', 'canceled', 'dropped'].includes(each.status)) === true
  )
}

const isProduct = (id: string): boolean => id.startsWith('pro_')

async function find(api: RestApi, list: string, id: string): Promise<Json | undefined> {
  return (await orMissing(api.get<{ data: Json }>(path`/${list}/${id}`)))?.data
}

/** Whether the price or its product is archived. A key that may not read products can still sell. */
async function isArchived(api: RestApi, id: string): Promise<boolean> {
  const price = await find(api, 'prices', id)
  if (price?.['status'] !== 'active') return price?.['status'] === 'archived'
  const product = await find(api, 'products', String(price['product_id'])).catch(
    (error: unknown): undefined => {
      if (!(error instanceof RestError && error.status === 403)) throw error
    },
  )
  return product?.['status'] === 'archived'
}

async function checkout(api: RestApi, input: CheckoutInput): Promise<{ id: string; url: string }> {
  const { customer_email: _, ...params } = input.params
  if (input.trialDays === 0 && (await find(api, 'prices', input.id))?.['trial_period'])
    throw new HookledgerError(
      'HKL_BILLING_UNSUPPORTED',
      "Paddle cannot skip a price's trial: list a second price without one, and pass that as price",
    )
  const { data } = await withCustomer(input, {
    create: async (email) =>
      (await api.post<{ data: { id: string } }>('/customers', { email })).data.id,
    open: (customer_id) =>
      api.post<{ data: { id: string; checkout?: { url?: string } } }>('/transactions', {
        ...params,
        items: itemsOf([{ price: input.id, quantity: input.quantity }, ...(input.addOns ?? [])]),
        custom_data: { ...(params['custom_data'] as Json), ...input.tag },
        customer_id,
      }),
    async isGone(_error, customer) {
      const found = await find(api, 'customers', customer)
      return found === undefined || found['status'] === 'archived'
    },
  })
  // The URL is the app's own page with Paddle.js, which is the only place to set a success URL.
  if (!data.checkout?.url)
    throw new HookledgerError(
      'HKL_BILLING_REFUSED',
      "Paddle returned no checkout URL: set a default payment link in Paddle's checkout settings",
    )
  const url = new URL(data.checkout.url)
  url.searchParams.set('success_url', input.successUrl.replace(checkoutIdPlaceholder, data.id))
  return { id: data.id, url: url.href }
}

/** Billing on Paddle. */
export const paddleBilling: BillingAdapter<RestApi> = {
  sales,
  subscriptions,
  kindOf: paddleEventKind,
  records: { sales: ['transaction'], subscription: 'subscription' },
  permissions: {
    read: [
      'adjustment',
      'customer',
      'discount',
      'notification',
      'price',
      'product',
      'subscription',
      'transaction',
    ].map((entity) => `${entity}.read`),
    write: ['customer.write', 'customer_portal_session.write', 'transaction.write'],
  },
  trialBelongsToPrice: true,
  simulate: async () =>
    new (await import('../../testing/simulators/paddle/simulator.ts')).PaddleSimulator(),
  actions: paddleActions,
  outlook: paddleOutlook,
  checkout,
  checkoutRecord: 'transaction',
  async findCheckout(api, id) {
    const found = await find(api, 'transactions', id)
    if (found === undefined) return null
    const transaction = read(started, found)
    const { custom_data, created_at, subscription_id, status } = transaction
    return {
      tag: custom_data['hookledger'],
      createdAt: created_at,
      isUnpaid: isUnpaid(transaction),
      subscription: subscription_id,
      sale: status === 'completed' ? { id, record: 'transaction' } : undefined,
    }
  },
  async portal(api, { customer }) {
    const { data } = await api.post<{ data: { urls: { general: { overview: string } } } }>(
      path`/customers/${customer}/portal-sessions`,
      {},
    )
    return { url: data.urls.general.overview }
  },
  knows: async (api, id) =>
    (await find(api, isProduct(id) ? 'products' : 'prices', id)) !== undefined,
  isOneTime: async (api, id) =>
    !isProduct(id) && (await find(api, 'prices', id))?.['billing_cycle'] === null,
  checkSetup: async (api, ids) => [
    ...(await missingPermissions(api, {
      'adjustment.read': '/adjustments',
      'notification.read': '/events',
      'subscription.read': '/subscriptions',
      'transaction.read': '/transactions',
    })),
    ...(await remarksOn(ids, async (id) => {
      if (isProduct(id)) return { text: `checkout cannot sell product "${id}": list a price first` }
      if (!(await isArchived(api, id))) return undefined
      return {
        text: `Paddle price "${id}" or its product is archived, so checkout fails: list an active price first`,
        isProblem: true,
      }
    })),
  ],
}
