/**
 * Razorpay's payments for `orders`. Put `hookledger.orders.tag(id)` in the `notes` of the payment, or find the order
 * with `idOf`, which receives the id of Razorpay's order as `metadata.order_id`.
 */
import {
  NotDone,
  PermanentError,
  RecordsError,
  type PaymentQuery,
  type PaymentRequest,
  type Payments,
  type ProviderPayment,
} from 'hookledger'
import { amountsWith } from './amounts.ts'

/** A payment, a refund or a dispute. */
interface Entity {
  id: string
  amount: number
  currency: string
  status: string
  created_at: number
  payment_id?: string
  order_id?: string | null
  captured?: boolean
  amount_refunded?: number
  phase?: string
  notes?: Record<string, string>
}

interface RazorpayEvent {
  payload: {
    payment: { entity: Entity }
    refund?: { entity: Entity }
    dispute?: { entity: Entity }
  }
}

const { toMoney, toValue } = amountsWith({ ISK: 0, MGA: 2, UGX: 0 })

const types = [
  'payment.authorized',
  'payment.captured',
  'payment.failed',
  'refund.processed',
  'refund.failed',
  'payment.dispute.created',
  'payment.dispute.won',
  'payment.dispute.lost',
  'payment.dispute.closed',
]

/** A closed dispute took no money. If it ended with a refund, that refund is reported too. */
const disputeStatuses = {
  open: 'open',
  under_review: 'open',
  won: 'won',
  closed: 'won',
  lost: 'lost',
} as const
const refundStatuses = { pending: 'pending', processed: 'succeeded', failed: 'failed' } as const
/** Razorpay also calls an authorization `refunded` when it lapses without a capture. */
const uncapturedStatuses = {
  created: 'open',
  authorized: 'processing',
  failed: 'failed',
  refunded: 'failed',
} as const

function statusOf<Status>({ status }: Entity, known: Record<string, Status>): Status {
  if (Object.hasOwn(known, status)) return known[status] as Status
  throw new PermanentError('Razorpay sent an unknown status')
}

function translate(payment: Entity, refunds: Entity[], disputes: Entity[]): ProviderPayment {
  // If your buyers bear Razorpay's fee, `amount` can include it, and every sale opens `overpaid`. Check that with a
  // test purchase, and subtract the payment's `fee` here.
  const amount = toMoney(payment.amount, payment.currency)
  // The buyer's browser can set notes, so none may pose as Razorpay's order. Empty notes arrive as an array.
  const { order_id: _, ...notes } = payment.notes ?? {}
  return {
    id: payment.id,
    metadata: { ...notes, ...(payment.order_id && { order_id: payment.order_id }) },
    status: payment.captured ? 'paid' : statusOf(payment, uncapturedStatuses),
    amount,
    authorized: payment.status === 'authorized' ? amount : undefined,
    canceled: !payment.captured && payment.status === 'refunded',
    createdAt: new Date(payment.created_at * 1000),
    paidAt: new Date(payment.created_at * 1000),
    refunds: refunds.map((each) => ({
      id: each.id,
      amount: toMoney(each.amount, each.currency),
      operationId: each.notes?.['hookledger_operation'],
      status: statusOf(each, refundStatuses),
    })),
    disputes: disputes
      .filter((each) => each.payment_id === payment.id)
      .filter(
        ({ phase, status }) => status === 'lost' || (phase !== 'fraud' && phase !== 'retrieval'),
      )
      .map((each) => ({
        id: each.id,
        status: statusOf(each, disputeStatuses),
        amount: toMoney(each.amount, each.currency),
      })),
  }
}

/** `apiKey` is `<key id>:<key secret>`. */
export function razorpayPayments(
  apiKey: string,
  apiBase = 'https://api.razorpay.com',
): Payments<RazorpayEvent> {
  const headers = { authorization: `Basic ${btoa(apiKey)}`, 'content-type': 'application/json' }
  const api = reader(apiBase, headers)
  async function post(action: string, { id, key, signal }: PaymentRequest, body: object) {
    const response = await fetch(`${apiBase}/v1/payments/${encodeURIComponent(id)}/${action}`, {
      method: 'POST',
      headers: {
        ...headers,
        ...(action === 'refund' && { 'x-refund-idempotency': key.replaceAll(':', '_') }),
      },
      body: JSON.stringify(body),
      signal,
    })
    const result = (await response.json()) as Entity & { error?: { description?: string } }
    if (response.ok) return { id: result.id }
    const text = `Razorpay returned ${response.status}: ${result.error?.description ?? 'no reason'}`
    if (response.status === 429) throw new NotDone(text)
    throw [400, 401].includes(response.status) ? new PermanentError(text) : new Error(text)
  }
  const contract = { idempotency: 'key', retentionMs: 3_600_000 } as const
  return {
    types,
    read: ({ payload: { payment, refund, dispute } }) =>
      translate(payment.entity, refund ? [refund.entity] : [], dispute ? [dispute.entity] : []),
    async fetch(id, signal) {
      const payment = await api.payment(id, signal)
      if (payment === null) return null
      return translate(payment, await api.refunds(id, signal), await api.all('disputes?', signal))
    },
    list: (query) => listPayments(api, query),
    refund: {
      contract,
      async call(request) {
        const notes = request.operationId && { hookledger_operation: request.operationId }
        return post('refund', request, { amount: toValue(request.amount), notes })
      },
      async lookup({ id, operationId, signal }) {
        const refunds = await api.refunds(id, signal)
        const own = refunds.find(({ notes }) => notes?.['hookledger_operation'] === operationId)
        return own ? { kind: 'present', receipt: { id: own.id } } : { kind: 'absent' }
      },
    },
    // Razorpay captures only the whole amount, and only once. It cannot cancel: an authorization lapses by itself.
    capture: {
      contract,
      async call(request) {
        const { id, amount, signal } = request
        if ((await api.payment(id, signal))?.captured) return { id }
        return post('capture', request, { amount: toValue(amount), currency: amount.currency })
      },
      async lookup({ id, signal }) {
        const payment = await api.payment(id, signal)
        if (payment === null)
          return { kind: 'no_answer', error: 'Razorpay does not know the payment' }
        return payment.captured ? { kind: 'present', receipt: { id } } : { kind: 'absent' }
      },
    },
  }
}

async function listPayments(api: ReturnType<typeof reader>, { from, to, signal }: PaymentQuery) {
  const window = `from=${Math.floor(+from / 1000)}&to=${Math.ceil(+to / 1000)}`
  const created = await api.all(`payments?${window}`, signal)
  const refunds = await api.all(`refunds?${window}`, signal)
  // Disputes have no time filter, and a verdict can come months later.
  const disputes = await api.all('disputes?', signal)
  const recent = disputes.filter((each) => each.created_at > +from / 1000 - 180 * 86_400)
  const payments = new Map<string, ProviderPayment>()
  const unreadable = new Map<string, { id: string; reason: string }>()
  for (const each of [...refunds, ...recent, ...created]) {
    if (payments.has(each.payment_id ?? each.id)) continue
    const payment = each.payment_id ? await api.payment(each.payment_id, signal) : each
    if (payment === null) continue
    // A failed refund is not part of `amount_refunded`, but it is in the list of refunds.
    const own =
      each.payment_id || payment.amount_refunded ? await api.refunds(payment.id, signal) : []
    try {
      payments.set(payment.id, translate(payment, own, disputes))
    } catch (error) {
      if (!(error instanceof PermanentError)) throw error
      unreadable.set(payment.id, { id: payment.id, reason: error.message })
    }
  }
  return { payments: [...payments.values()], unreadable: [...unreadable.values()], next: null }
}

function reader(apiBase: string, headers: Record<string, string>) {
  async function get(path: string, signal: AbortSignal): Promise<unknown> {
    const response = await fetch(`${apiBase}/v1/${path}`, { headers, signal })
    if (response.ok) return response.json()
    // An unknown id gets 400.
    if (response.status === 400 && !path.includes('?')) return null
    throw new RecordsError(
      response.status === 401 ? 'refused' : 'unavailable',
      `Razorpay returned ${response.status}`,
    )
  }
  async function all(path: string, signal: AbortSignal): Promise<Entity[]> {
    for (const found: Entity[] = []; ;) {
      const { items } = (await get(`${path}&count=100&skip=${found.length}`, signal)) as {
        items: Entity[]
      }
      found.push(...items)
      if (items.length < 100) return found
    }
  }
  return {
    all,
    // The id can come from the buyer's browser, so it must not change the path.
    payment: async (id: string, signal: AbortSignal) =>
      /^pay_\w+$/.test(id) ? ((await get(`payments/${id}`, signal)) as Entity | null) : null,
    refunds: (id: string, signal: AbortSignal) =>
      all(`payments/${encodeURIComponent(id)}/refunds?`, signal),
  }
}
