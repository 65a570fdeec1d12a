/** PayPal's `payments` and `records`: its reads and requests, behind one login. */
import { carriedCode, coded } from '../../base/core/failure-codes.ts'
import { VerificationFailure } from '../../engine/inbox/source.ts'
import type { PaymentRequest, Payments } from '../../orders/rules/options/payments.ts'
import { NotDone } from '../../engine/outbox/destinations/not-done.ts'
import {
  EndpointUnmatched,
  KeyRefused,
  RecordsError,
  type EndpointState,
  type Records,
} from '../../engine/workflow/provider-reads/records.ts'
import { eventRecords } from '../shared/records/event-records.ts'
import { readDeadline, readFailure } from '../shared/payments/payment-calls.ts'
import { orMissing, restCalls, RestError, type RestApi } from '../shared/seller/rest-api.ts'
import { fetchEvent, listEvents } from './events.ts'
import type { PayPalLogin } from './login.ts'
import { fetchOperation, fetchPayment, fetchWebhooks, listPage, type Reader } from './reads.ts'
import { paypalRequests, type Writer } from './requests.ts'
import { readEvent, resourceKinds, type PayPalEvent } from './translate.ts'

/** The part that needs no API key. */
export function paypalPaymentEvents(merchantId: string | undefined): Payments<PayPalEvent> {
  return {
    types: Object.keys(resourceKinds),
    optionalTypes: ['CHECKOUT.ORDER.APPROVED', 'PAYMENT.REFUND.PENDING'],
    read: (event) => readEvent(event, merchantId),
  }
}

export function paypalApi(
  login: PayPalLogin,
  base: string,
  merchantId: string | undefined,
  webhookIds: readonly string[],
): { payments: Payments<PayPalEvent>; records: Records } {
  // PayPal publishes no rate limit. Reconciliation reads one object at a time, and backs off after a 429.
  const settings = { base: new URL(base).origin, callsPerMinute: Infinity }
  const failures = restCalls('', settings)
  const send = async <T>(
    signal: AbortSignal,
    request: (api: RestApi) => Promise<T>,
    headers = {},
  ): Promise<T> => {
    const once = async (): Promise<T> => {
      const calls = restCalls(await login.token(base, signal), { ...settings, headers })
      return request(calls.client('', signal) as RestApi)
    }
    return once().catch((error: unknown) => {
      if (!(error instanceof RestError && error.status === 401)) throw error
      login.forget()
      return once()
    })
  }
  const reader = (signal: AbortSignal): Reader => ({
    merchantId,
    get: (to, query) => send(readDeadline(signal), (api) => api.get(to, query)),
  })
  const writer = ({ key, signal }: PaymentRequest): Writer => ({
    merchantId,
    get: <T>(to: string) => send(signal, (api) => api.get<T>(to)).catch(unsent),
    post: <T>(to: string, body: object) =>
      send(signal, (api) => api.post<T>(to, body), {
        'paypal-request-id': key,
        // By default, the response to an order's capture need not list that capture.
        prefer: 'return=representation',
      }).catch(unsent),
  })
  const failed = (error: unknown): never => {
    if (!(error instanceof VerificationFailure)) throw readFailure(failures, error)
    if (error.reason === 'api_key_refused')
      throw new KeyRefused('request', 'the login failed', error.message)
    throw coded(carriedCode(error), new RecordsError('unavailable', error.message))
  }
  const endpoints = async (signal: AbortSignal): Promise<EndpointState[]> => {
    const webhooks = await fetchWebhooks(reader(signal), webhookIds).catch(failed)
    if (webhooks.length > 0 || webhookIds.length === 0) return webhooks
    const text = "the PayPal app of apiKey has no webhook with an id in the source's signingSecrets"
    throw Object.assign(new EndpointUnmatched('refused', text), { option: 'signingSecrets' })
  }
  const payments: Payments<PayPalEvent> = {
    ...paypalPaymentEvents(merchantId),
    fetch: (id, signal) => fetchPayment(reader(signal), id).catch(failed),
    operationOf: (refund, signal) => fetchOperation(reader(signal), refund).catch(failed),
    list: (query) => listPage(reader(query.signal), query).catch(failed),
    endpoints,
    ...paypalRequests(failures, writer),
    apiForTakings: () =>
      Promise.resolve({
        merchantId,
        get: (path, query, signal) => orMissing(reader(signal).get(path, query)).catch(failed),
      }),
  }
  const records = eventRecords({
    typeField: 'event_type',
    list: (query) => listEvents(reader(query.signal), query, webhookIds).catch(failed),
    fetch: (id, signal) => fetchEvent(reader(signal), id).catch(failed),
    endpoints: (_, signal) => endpoints(signal),
  })
  return { payments, records }
}

/** Without a token, this call has sent nothing. */
function unsent(error: unknown): never {
  throw error instanceof VerificationFailure ? new NotDone(error.message) : error
}
