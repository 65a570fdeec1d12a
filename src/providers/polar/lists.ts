/** Polar's lists. Every run rescans the disputes, because an older endpoint does not send their events. */
import { allPages, type Json, type Listing } from '../shared/seller/newest-first.ts'
import { path, type Query, type RestApi } from '../shared/seller/rest-api.ts'

/** Pages through a list, newest first. */
export function pages(kind: string, filter: Query): Listing['page'] {
  return async (api, page = '1') => {
    const { items, pagination } = await api.get<{
      items: Json[]
      pagination: { max_page: number }
    }>(`/v1/${kind}s/`, { ...filter, page, limit: '100' })
    return { items, next: Number(page) < pagination.max_page ? String(Number(page) + 1) : null }
  }
}

/** A subscription's orders, newest first, up to the page that has one for which `isLast` is true. */
export function ordersOf(api: RestApi, id: string, isLast: (of: Json) => boolean): Promise<Json[]> {
  const listed = pages('order', { subscription_id: id, sorting: '-created_at' })
  return allPages(api, listed, ['subscription_id', id], isLast)
}

export const isPaidRenewal = (order: Json): boolean =>
  order['paid'] === true && order['billing_reason'] === 'subscription_cycle'

function objects(kind: string, sortedBy = 'created_at'): Listing {
  const type = `${kind}.updated`
  return {
    kind,
    holds: 'objects',
    sortedBy,
    rescan: { when: kind === 'dispute' ? 'always' : 'daily', changedAt: 'modified_at' },
    page: pages(kind, { sorting: `-${sortedBy}` }),
    get: (api, id) => api.get<Json>(path`/v1/${kind}s/${id}`),
    events: (data) => [{ type, fact: String(data['status']), body: { type, data } }],
  }
}

/** What reconciliation and import read. */
export const listings: readonly Listing[] = [
  objects('subscription', 'started_at'),
  {
    ...objects('order'),
    saleTypes: ({ paid, status }) =>
      paid === true && status !== 'refunded' ? ['order.paid', 'order.created'] : undefined,
    events(data) {
      if (data['paid'] !== true) return []
      const type = 'order.paid'
      return [{ type, occurredAt: new Date(String(data['created_at'])), body: { type, data } }]
    },
  },
  {
    ...objects('refund'),
    get: async (api, id) => (await pages('refund', { id })(api, undefined)).items[0],
  },
  objects('dispute'),
]
