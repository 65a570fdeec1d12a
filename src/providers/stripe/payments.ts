/**
 * Stripe's payments for `orders`. A payment has the id of its PaymentIntent. The events hold every fact, so a
 * sale needs no request, and reconciliation uses the source's records.
 *
 * A payment is `processing` while it is authorized, while a bank debit is under way, and while Stripe waits for a
 * transfer, a voucher or microdeposits, but not during 3-D Secure. Without Checkout, only
 * `payment_intent.requires_action` reports those three waits.
 *
 * Before API version 2025-03-31, Stripe reports the uncaptured part of a payment as a refund.
 * Hookledger's own captures use that version, so they cause none. One that the app's code causes is
 * not counted: it is recognized by its amount, and by its creation within a minute of the capture.
 */
import type Stripe from 'stripe'
import { RetryAfter } from '../../base/core/errors.ts'
import { priority } from '../../base/core/priority.ts'
import type { Payments, ProviderPayment } from '../../orders/rules/options/payments.ts'
import { catalogueIds, translateSale } from './sales/translate.ts'
import { invoiceOfIntent, patienceMs, waitIfYoung } from './origins.ts'
import type { Records } from '../../engine/workflow/provider-reads/records.ts'
import type { AnyEvent } from '../../engine/workflow/workflow.ts'
import { meaningOf, readFailure } from '../shared/payments/payment-calls.ts'
import { dateOfSeconds } from '../shared/source/event-naming.ts'
import { metadataIn, moneyIn, objectOf, required, unexpected } from './billing/fields.ts'
import { fetchReturns, returnFacts, type Returns } from './billing/returns.ts'
import { operationMetadata } from './destination/stripe-objects.ts'
import { plainCaptureVersion, stripeRequests, type StripeAccess } from './payment-requests.ts'
import {
  amountOf,
  idIn,
  listIn,
  objectIn,
  recordIn,
  recordsIn,
  textIn,
  type Json,
} from './records/json-fields.ts'
import { reinstatedOf } from './records/reinstated.ts'
import { chargeOf } from './records/stripe-facts.ts'
import { kindOfId } from './records/stripe-kinds.ts'
import { saleOf, saleTypes, sessionMetadata } from './sales/notice.ts'
import { tagKey } from '../../orders/rules/options/options.ts'
import { fetchReturned, fetchSaleObjects, isFirstCharge } from './sales/fetch.ts'

/** The part that needs no API key. */
export const stripePaymentEvents: Payments = {
  types: [
    'payment_intent.succeeded',
    'payment_intent.processing',
    'payment_intent.requires_action',
    'payment_intent.amount_capturable_updated',
    'payment_intent.payment_failed',
    'payment_intent.canceled',
    'checkout.session.completed',
    'checkout.session.async_payment_succeeded',
    'checkout.session.async_payment_failed',
    'refund.created',
    'refund.updated',
    'refund.failed',
    'charge.refunded',
    'charge.dispute.created',
    'charge.dispute.updated',
    'charge.dispute.funds_withdrawn',
    'charge.dispute.closed',
  ],
  optionalTypes: ['payment_intent.requires_action'],
  saleTypes,
  saleOf,
  read(event: AnyEvent) {
    const [type, object] = [String(event['type']), objectOf(event)]
    const at = event.occurredAt ?? undefined
    if (type.startsWith('payment_intent.')) return intentPayment(object, at, event['api_version'])
    const id = idIn(object, 'payment_intent')
    if (id === null) return null
    if (type.startsWith('checkout.')) return { id, ...sessionPayment(object, type, at) }
    // Before API version 2022-11-15, a charge lists its refunds.
    const refunds = type.startsWith('refund.') ? [object] : listIn(object, 'refunds')
    const returns = returnsOf(
      type.startsWith('charge.dispute.') ? { disputes: [object] } : { refunds },
    )
    return returns.refunds?.length || returns.disputes?.length ? { id, ...returns } : null
  },
}

export function stripePayments(records: Records, access: StripeAccess): Payments {
  const { calls, accountOf } = access
  const failed = (error: unknown): never => {
    throw error instanceof RetryAfter ? error : readFailure(calls, error)
  }
  return {
    ...stripePaymentEvents,
    ...stripeRequests(access),
    writePermissions: ['Charges and Refunds', 'Payment Intents'],
    async fetch(id, signal, given) {
      const [kind, account] = [kindOfId(id), accountOf(given)]
      if (kind !== 'payment_intent' && kind !== 'checkout.session') return null
      const record = await records.fetch({ kind, id, account }, signal, priority.interactive)
      const session = kind === 'checkout.session' ? record?.object : undefined
      const intent = session ? recordIn(session, 'payment_intent') : record?.object
      if (!intent) return null
      const payment = await wholePayment(
        () => calls.client(account, signal) as Stripe,
        intent,
        records,
      ).catch(failed)
      const metadata = { ...(session && sessionMetadata(session)), ...payment.metadata }
      // An intent without metadata may have been tagged through its session.
      return { ...payment, metadata: isEmpty(metadata) ? undefined : metadata }
    },
    returns: {
      types: stripePaymentEvents.types.filter((type) => /^(?:refund|charge)\./.test(type)),
      async fetch(event, signal, account) {
        const api = calls.client(accountOf(account), signal) as Stripe
        const object = await fetchReturned(api, event).catch(failed)
        const id = object && idIn(object, 'payment_intent')
        if (id === null) return object && []
        return [{ id, ...returnsOf(await fetchReturns(api, [id]).catch(failed)) }]
      },
    },
    async sale(id, signal, account, rank) {
      // The result may be kept for the sale's next event, and a client of about 80 KB must not stay with it.
      const api = (): Stripe => calls.client(accountOf(account), signal, rank) as Stripe
      const objects = await fetchSaleObjects(api(), id).catch(failed)
      if (objects === null || typeof objects === 'string') return objects
      const fetching = objects.intents.map((intent) => wholePayment(api, intent, records, true))
      const payments = await Promise.all(fetching).catch(failed)
      return {
        ...translateSale(objects),
        payments,
        async attachedTo() {
          const [intent] = objects.session?.['mode'] === 'payment' ? objects.intents : []
          if (intent === undefined || 'invoice' in intent) return idIn(intent ?? {}, 'invoice')
          return invoiceOfIntent(api(), String(intent['id'])).catch(failed)
        },
        isFirstCharge: () => isFirstCharge(api(), objects).catch(failed),
        catalogueIds: () => catalogueIds(api(), objects).catch(failed),
      }
    },
  }
}

/** A fetched intent with all its refunds and disputes. */
async function wholePayment(
  api: () => Stripe,
  intent: Json,
  { apiVersion }: Records,
  waits = false,
): Promise<ProviderPayment> {
  const charge = chargeOf(intent) ?? {}
  const payment = intentPayment(intent, dateOfSeconds(charge['created']), apiVersion)
  const listed = objectIn(charge, 'refunds')
  const refunds = recordsIn(listed, 'data')
  const returns: Returns =
    charge['disputed'] === true || listed['has_more'] === true || lacksRefunds(charge, refunds)
      ? await fetchReturns(api(), [payment.id])
      : { refunds }
  // A sale whose money has already gone back must not be fulfilled because a list is late.
  const isLate =
    lacksRefunds(charge, returns.refunds) ||
    (charge['disputed'] === true && returns.disputes?.length === 0)
  if (waits && isLate) {
    waitIfYoung(charge['created'], patienceMs.some)
  }
  return { ...payment, ...returnsOf(returns) }
}

/** The released rest of an authorization can count as refunded without having a refund. */
function lacksRefunds(charge: Json, refunds: readonly Json[] = []): boolean {
  const listed = refunds.reduce((sum, each) => sum + amountOf(each, 'amount'), 0n)
  const isWhole = charge['captured'] === true && charge['amount_captured'] === charge['amount']
  return isWhole && listed < amountOf(charge, 'amount_refunded')
}

/** The buyer has instructions for a transfer, a voucher or microdeposits, and the money can take days. */
const awaitingActions =
  /^(?:display_bank_transfer_instructions|verify_with_microdeposits|\w+_display_details)$/

function intentPayment(intent: Json, at: Date | undefined, version?: unknown): ProviderPayment {
  const isAwaited = awaitingActions.test(textIn(objectIn(intent, 'next_action'), 'type') ?? '')
  const status = meaningOf<ProviderPayment['status']>(
    "Stripe's PaymentIntent status",
    intent['status'],
    {
      requires_payment_method: recordIn(intent, 'last_payment_error') ? 'failed' : 'open',
      requires_confirmation: 'open',
      requires_action: isAwaited ? 'processing' : 'open',
      processing: 'processing',
      requires_capture: 'processing',
      succeeded: 'paid',
      canceled: 'failed',
    },
  )
  const metadata = metadataIn(intent)
  const id = required(textIn(intent, 'id'), 'id')
  const isManual = intent['capture_method'] === 'manual'
  return {
    id,
    // A capture has no Checkout event. If only the session is tagged, the intent's id must find the order.
    metadata: isManual && isEmpty(metadata) ? undefined : metadata,
    ...(isManual && !isEmpty(metadata) && !metadata[tagKey] && { followsCheckout: true }),
    // An awaited payment has no charge yet, so `latest_charge` would be that of an earlier attempt.
    attempt: isAwaited ? undefined : attemptOf(id, intent),
    status,
    createdAt: dateOfSeconds(intent['created']),
    ...(intent['status'] === 'canceled' && { canceled: true }),
    ...(intent['status'] === 'requires_capture' && reservationOf(intent)),
    ...(status === 'paid' &&
      isManual && { authorized: moneyIn(intent, 'amount'), ...releaseOf(intent, version) }),
    ...(status === 'paid' && { amount: moneyIn(intent, 'amount_received'), paidAt: at }),
  }
}

/** Only the charge has the deadline, so it is known after the first fetch. Without an API key, no warning precedes it. */
function reservationOf(intent: Json): Omit<ProviderPayment, 'id'> {
  const rest = moneyIn(intent, 'amount_capturable')
  const captured = intent['amount_received'] ? moneyIn(intent, 'amount_received') : undefined
  const details = recordIn(chargeOf(intent) ?? {}, 'payment_method_details') ?? {}
  const method = recordIn(details, textIn(details, 'type') ?? 'card')
  return {
    authorized: { ...rest, amount: rest.amount + (captured?.amount ?? 0n) },
    captured,
    expiresAt: dateOfSeconds(method?.['capture_before']),
  }
}

function releaseOf(intent: Json, version: unknown): Pick<ProviderPayment, 'released'> {
  const whole = moneyIn(intent, 'amount')
  const amount = whole.amount - moneyIn(intent, 'amount_received').amount
  const isRefund = typeof version === 'string' && version < plainCaptureVersion
  return isRefund && amount > 0n ? { released: { ...whole, amount } } : {}
}

/** A failure ends the attempt with its name. Without a name, that is the one that a session or a transfer began. */
function attemptOf(id: string, intent: Json): string | undefined {
  // An authorization ends only with its intent, whatever has failed before it.
  if (intent['status'] === 'requires_capture') return `${id}:authorization`
  if (intent['status'] === 'canceled' && intent['capture_method'] === 'manual') return undefined
  const charge = idIn(intent, 'latest_charge') ?? textIn(chargeOf(intent) ?? {}, 'id')
  const error = recordIn(intent, 'last_payment_error')
  // A failed 3-D Secure leaves no charge, and must not end a bank transfer that the buyer chooses next.
  const isCard = error?.['code'] === 'payment_intent_authentication_failure'
  return charge ?? (isCard ? `${id}:authentication` : undefined)
}

/** Stripe does not copy a session's metadata to its intent, so a session reports the payment too. */
function sessionPayment(
  session: Json,
  type: string,
  at: Date | undefined,
): Omit<ProviderPayment, 'id'> {
  const status = meaningOf<ProviderPayment['status']>(
    "Stripe's payment_status",
    session['payment_status'],
    {
      paid: 'paid',
      unpaid: type.endsWith('_failed') ? 'failed' : 'processing',
      no_payment_required: 'open',
    },
  )
  const captured = 'amount_received' in session ? 'amount_received' : 'amount_total'
  return {
    metadata: sessionMetadata(session),
    status,
    ...(status === 'paid' && { amount: moneyIn(session, captured), paidAt: at }),
  }
}

function returnsOf({
  refunds = [],
  disputes = [],
}: Returns): Pick<ProviderPayment, 'refunds' | 'disputes'> {
  const facts = returnFacts({
    refunds,
    disputes: disputes.filter(({ status }) => status !== 'warning_closed'),
  })
  if (facts.unknown?.[0]) throw unexpected(facts.unknown[0].field)
  return {
    refunds: facts.refunds?.map(({ id, money, status }) => {
      const refund = refunds.find((each) => each['id'] === id) ?? {}
      const operationId = metadataIn(refund)[operationMetadata]
      const createdAt = dateOfSeconds(refund['created'])
      const canceled = refund['status'] === 'canceled' && { canceled: true }
      const duplicate = refund['reason'] === 'duplicate' && { duplicate: true }
      return { id, amount: money, status, operationId, createdAt, ...canceled, ...duplicate }
    }),
    disputes: facts.disputes?.flatMap(({ id, status, money, dueMs }) => {
      const due = dueMs !== undefined && { dueAt: new Date(dueMs) }
      const back = reinstatedOf(disputes.find((each) => each['id'] === id) ?? {})
      const restored = back !== undefined && { restored: { ...money, amount: back } }
      return status === 'inquiry' ? [] : [{ id, status, amount: money, ...due, ...restored }]
    }),
  }
}

function isEmpty(metadata: object): boolean {
  return Object.keys(metadata).length === 0
}
