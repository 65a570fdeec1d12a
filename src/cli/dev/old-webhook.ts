/** A second endpoint of the simulated Stripe, for the handler that an app had before Hookledger. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { ProviderLog } from '../../testing/simulators/stripe/state/provider-log.ts'
import type { StripeDouble } from '../../testing/simulators/stripe/stripe-double.ts'
import { HttpWebhookSender } from '../../testing/simulators/stripe/webhook-sender.ts'
import type { Closing } from '../closing.ts'
import type { DevOptions } from './session-messages.ts'

/**
 * Delivers the events from now on to the old webhook, and those that it was still owed at the last stop. It has a log
 * of its own, because an event that one endpoint has acknowledged is still owed to the other.
 *
 * Close the returned sender before the API, which the handler may call.
 */
export function openOldWebhook(
  double: StripeDouble,
  { oldWebhook: url, beforeMove }: Pick<DevOptions, 'oldWebhook' | 'beforeMove'>,
  dataDir: string,
  closing: Closing,
): HttpWebhookSender | undefined {
  if (url === undefined) return undefined
  const folder = join(dataDir, 'provider', 'old-webhook')
  mkdirSync(folder, { recursive: true })
  const log = new ProviderLog(folder)
  closing.add("old webhook's log", () => log.close())
  const sender = new HttpWebhookSender({ url, signingSecret: double.signingSecret, log })
  for (const { eventId } of log.entries('event')) {
    const event = double.find('event', eventId)
    if (event && !log.isAcknowledged(eventId) && !log.isDropped(eventId)) void sender.send(event)
  }
  double.onEvent((event) => {
    const { id: eventId, type, account = '' } = event
    log.append({ kind: 'event', at: Date.now(), account, eventId, type, objectId: null })
    // Hookledger's endpoint does not exist yet, and Stripe never sends one the events from before it was added.
    if (beforeMove) double.log.append({ kind: 'dropped', at: Date.now(), eventId, reason: 'lost' })
    void sender.send(event)
  })
  return sender
}
