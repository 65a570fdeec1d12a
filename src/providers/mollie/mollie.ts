/**
 * Mollie's classic webhook is unsigned and holds only a payment's id. Nothing of a request is stored: the event
 * is the copy that Mollie's API returns.
 */
import { Buffer } from 'node:buffer'
import { VerificationFailure } from '../../engine/inbox/source.ts'
import type { ProviderApi } from '../../engine/workflow/provider-reads/provider-api.ts'
import { withDeferredProblem } from '../shared/source/deferred-problem.ts'
import { environmentOf, nameEvent } from '../shared/source/define-source.ts'
import type { RawRequest, Source } from '../shared/source/provider.ts'
import { restCalls } from '../shared/seller/rest-api.ts'
import {
  badSecret,
  givenMembers,
  invalid,
  requireSecret,
  resolveSourceOptions,
  type SourceOptions,
  apiOptions,
} from '../shared/source/source-options.ts'
import { eventOf, lastChange, mollieEvents } from './events.ts'
import { fetchPayment, molliePaymentEvents, molliePayments, type MollieEvent } from './payments.ts'
import type { MolliePayment } from './translate.ts'
import { WebhookShare } from './webhook-share.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { mollieTypes } from '../shared/source/type-forms.ts'

/** Options of `mollie()`. */
export interface MollieOptions extends Omit<SourceOptions, 'toleranceSeconds'> {
  /** The profile's API key, `live_…` or `test_…`. It determines the environment. */
  readonly apiKey: string | undefined
  /** Replaces `https://api.mollie.com`. */
  readonly apiBase?: string | undefined
  /** The most fetches that webhooks can cause in each process. Other reads have the same limit. Default: 1,200. */
  readonly callsPerMinute?: number | undefined
  /**
   * Handlers get lost webhooks only for payments with this `webhookUrl`, whatever its query.
   * Default: the URLs of the payments whose webhooks have arrived.
   *
   * With the default, a paid payment opens `sale_unhandled` until a first webhook has arrived at its URL. Post its `id`
   * to your route to deliver it.
   */
  readonly webhookUrl?: string | undefined
}

/** The result of `mollie`. */
export type MollieSource = Source<'mollie', { 'payment.updated': MollieEvent }>

/**
 * Mollie's payment webhooks. An invalid option is reported at startup.
 *
 * A request with the id of one of your payments gets 200. So does any other id, which stores
 * nothing and is counted as the rejection `unknown_object`. A request without an id gets 400. If
 * Mollie fails or refuses the key, or less than a third of its rate limit is left, the response is
 * 503, and Mollie retries.
 *
 * Every reconciliation run reads new payments, refunds and chargebacks. The daily run also finds changes to payments
 * of the last 30 days, refunds of the last 14, and chargebacks of the last 180. A chargeback's amount counts as lost
 * until Mollie reverses it. Mollie accepts a second refund of the same amount only after an hour, so such a request
 * stays `pending` until then.
 *
 * `orders.idOf` receives a payment's metadata, under `value` if that is not an object. It also receives the payment's
 * `description`, unless the metadata has that key.
 */
export function mollie(options: MollieOptions): MollieSource {
  warnUnknown('mollie()', options, [
    ...apiOptions,
    'account',
    'environment',
    'payments',
    'records',
    'webhookUrl',
  ])
  const kept = { payments: molliePaymentEvents, ...givenMembers(options) }
  return withDeferredProblem<MollieSource>('mollie', () => makeMollie(options), kept)
}

function makeMollie(options: MollieOptions): MollieSource {
  const { account, environment: expected } = resolveSourceOptions('mollie', options)
  const apiKey = requireSecret('mollie', 'apiKey', options.apiKey)
  // A key of the other mode finds no payment, so every webhook would be dropped.
  const environment = environmentOf(apiKey.slice(0, 5), 'live_', 'test_')
  if (environment === undefined || environment !== (expected ?? environment))
    throw badSecret('mollie', 'apiKey', `must start with ${expected ?? 'live_ or test'}_`)
  const { callsPerMinute = 1200, webhookUrl } = options
  const share = new WebhookShare()
  const settings = {
    base: options.apiBase || 'https://api.mollie.com',
    callsPerMinute,
    onResponse: (response: Response) => share.observe(response),
  }
  if (!URL.canParse(settings.base) || !/^https?:/.test(settings.base))
    throw invalid('mollie', 'apiBase', 'must be an http or https URL')
  if (!(callsPerMinute > 0)) throw invalid('mollie', 'callsPerMinute', 'must be a positive number')
  if (webhookUrl !== undefined && !URL.canParse(webhookUrl))
    throw invalid('mollie', 'webhookUrl', 'must be a URL')
  const reads = restCalls(apiKey, settings)
  return Object.freeze<MollieSource>({
    provider: 'mollie',
    account,
    environment,
    misspelled: mollieTypes,
    sends: molliePaymentEvents.types,
    allowsAccount: (other) => other === account,
    verify: (request) =>
      idIn(request) ? { ok: true, secret: 0 } : { ok: false, reason: 'malformed' },
    unpack: unpacker(restCalls(apiKey, settings), share),
    name: (request) => [
      nameEvent(request, ({ field }) => ({
        id: field('id'),
        type: field('type'),
        time: lastChange(field('data') as MolliePayment),
        environment: environmentOf(field('data.mode'), 'live', 'test'),
      })),
    ],
    payments: molliePayments(apiKey, settings, reads),
    records: mollieEvents(reads, webhookUrl),
    ...givenMembers(options),
  })
}

function idIn({ rawBody }: RawRequest): string {
  if (rawBody.byteLength > 1024) return ''
  return new URLSearchParams(Buffer.from(rawBody).toString()).get('id') ?? ''
}

function unpacker(calls: ProviderApi, share: WebhookShare): Source['unpack'] {
  return async (request, signal) => {
    try {
      const payment = await share.run(() => fetchPayment(calls, idIn(request), signal), signal)
      return payment && [Buffer.from(JSON.stringify(eventOf(payment)))]
    } catch (error) {
      if (error instanceof VerificationFailure) throw error
      const { kind, text } = calls.failureOf(error)
      throw new VerificationFailure(kind === 'refused' ? 'api_key_refused' : 'verify_failed', text)
    }
  }
}
