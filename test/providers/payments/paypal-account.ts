/** A mock of PayPal's payments, orders, disputes and events, written from its OpenAPI files. */
import { paypal } from 'hookledger/providers'
import { certificate, fromPayPal } from '../paypal-api.ts'
import { ago, idempotent, serveApi, tag, type ApiRequest } from './account.ts'

const eur = (cents: number) => ({ currency_code: 'EUR', value: (cents / 100).toFixed(2) })
const centsOf = ({ amount }) => Math.round(amount.value * 100)
const merchantId = 'SHEPACCEUNT23'

export async function paypalAccount() {
  const held = { captures: {}, refunds: {}, disputes: {}, 'webhooks-events': {} }
  const webhooks = []
  const once = idempotent()
  const login = { token: 'first' }
  let serial = 0
  const emit = (event_type: string, resource): string => {
    const event = structuredClone({
      id: `WH-${++serial}`,
      create_time: ago(),
      event_type,
      resource,
    })
    held['webhooks-events'][event.id] = event
    webhooks.push(fromPayPal(event))
    return resource.id
  }
  const refund = (capture: string, cents: number, type = 'REFUNDED') => {
    const id = `R${++serial}`
    const links = [{ rel: 'up', href: `${api.url}/v2/payments/captures/${capture}` }]
    held.captures[capture].status = cents < 4900 ? 'PARTIALLY_REFUNDED' : 'REFUNDED'
    held.refunds[id] = { id, status: 'COMPLETED', amount: eur(cents), links }
    return emit(`PAYMENT.CAPTURE.${type}`, held.refunds[id])
  }
  const api = await serveApi((request) => {
    const { url, headers, method, body } = request
    if (url.pathname.endsWith('/certs/CERT-1')) return certificate
    if (url.pathname === '/v1/oauth2/token') return { access_token: login.token, expires_in: 3600 }
    if (headers.authorization !== `Bearer ${login.token}`) return 401
    if (method === 'GET') return read(held, request)
    const id = url.pathname.split('/')[4]
    return (
      held.captures[id] &&
      once(headers['paypal-request-id'], () => held.refunds[refund(id, centsOf(JSON.parse(body)))])
    )
  })
  return {
    ...{ api, webhooks, refund, login, emit },
    source: paypal({ signingSecrets: ['abcd'], apiKey: 'id:secret', apiBase: api.url, merchantId }),
    pay(outcome = 'paid', fields = {}) {
      const id = `C${++serial}`
      const status = { paid: 'COMPLETED', processing: 'PENDING', failed: 'DECLINED' }[outcome]
      held.captures[id] = {
        ...{ id, status, amount: eur(4900), custom_id: tag.hookledger_order, create_time: ago() },
        payee: { merchant_id: merchantId },
        supplementary_data: { related_ids: { order_id: `O${id}` } },
        ...fields,
      }
      return emit(`PAYMENT.CAPTURE.${status}`, held.captures[id])
    },
    settle: (id: string) =>
      emit('PAYMENT.CAPTURE.COMPLETED', Object.assign(held.captures[id], { status: 'COMPLETED' })),
    failRefund: (id: string) =>
      emit('PAYMENT.REFUND.FAILED', Object.assign(held.refunds[id], { status: 'FAILED' })),
    dispute(capture: string, verdict: string, dispute_life_cycle_stage = 'CHARGEBACK') {
      const dispute_id = `PP-D-${++serial}`
      const opened = {
        dispute_id,
        dispute_life_cycle_stage,
        status: 'OPEN',
        disputed_transactions: [{ seller_transaction_id: capture }],
      }
      const outcome_code = `RESOLVED_${verdict === 'won' ? 'SELLER' : 'BUYER'}_FAVOUR`
      held.disputes[dispute_id] = {
        ...opened,
        status: 'RESOLVED',
        dispute_outcome: { outcome_code },
      }
      emit('CUSTOMER.DISPUTE.CREATED', opened)
      emit('CUSTOMER.DISPUTE.RESOLVED', held.disputes[dispute_id])
    },
    refunded: () => Object.values(held.refunds).map(centsOf),
  }
}

/** The list of events has two a page. */
function read(held, { url }: ApiRequest) {
  const [kind, id] = url.pathname.split('/').slice(3)
  if (kind === 'orders') {
    const capture = held.captures[id.slice(1)]
    const payments = {
      captures: [{ id: capture?.id, status: capture?.status }],
      refunds: Object.values(held.refunds),
    }
    return capture && { id, purchase_units: [{ payments }] }
  }
  if (id) return held[kind]?.[id]
  if (kind === 'disputes')
    return { items: Object.keys(held.disputes).map((dispute_id) => ({ dispute_id })) }
  const { start_time, end_time, index_id = '0' } = Object.fromEntries(url.searchParams)
  const events = Object.values<{ create_time: string }>(held[kind])
    .filter(({ create_time }) => create_time >= start_time && create_time <= end_time)
    .toReversed()
    .slice(Number(index_id))
  const next = new URL(url)
  next.searchParams.set('index_id', String(Number(index_id) + 2))
  return { events: events.slice(0, 2), links: events[2] ? [{ rel: 'next', href: next.href }] : [] }
}
