/**
 * Everything outside the product: the simulated provider with its records and its API, the sender of its webhooks, and
 * the mail service. Each keeps its own log as a file of lines, which no fault and no process of the product touches.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { signStripe } from '../src/testing/simulators/sign.ts'
import { createRandom } from '../src/testing/simulators/stripe/state/random.ts'
import { MailDouble } from '../src/testing/simulators/mail/mail-double.ts'
import { seededMailFaults } from '../src/testing/simulators/mail/mail-faults.ts'
import { serveMailDouble } from '../src/testing/simulators/mail/serve.ts'
import { serveStripeDouble } from '../src/testing/simulators/stripe/serve.ts'
import {
  createStripeDouble,
  type StripeDouble,
} from '../src/testing/simulators/stripe/stripe-double.ts'
import type { FaultRule } from '../src/testing/simulators/stripe/api/faults.ts'
import {
  HttpWebhookSender,
  type Redirect,
  type WebhookSender,
} from '../src/testing/simulators/stripe/webhook-sender.ts'
import { keysOf, merchants, stripeAccountOf } from './market.ts'
import { listLagMs } from './shop-options.ts'
import type { ProviderTrouble } from './schedule.ts'

/** The secret that webhooks are signed with. */
export const signingSecret = 'whsec_campaign_0123456789'

/** Calls to the mail service that go wrong while nothing strikes it. */
const usualShare = 0.05

/** The world of one campaign. */
export interface World {
  readonly double: StripeDouble
  readonly mail: MailDouble
  readonly providerUrl: string
  readonly mailUrl: string
  /** Where the market's `onCommit` functions write. */
  readonly commitsFile: string
  /** Delivers to a port of this machine from now on. */
  deliverTo(port: number): WebhookSender
  /** The provider's API fails in this way for so long. */
  trouble(how: ProviderTrouble, forMs: number): void
  /** The mail service fails for a share of its calls for so long. */
  misbehave(share: number, forMs: number): void
  /** Nothing fails any more. */
  heal(): void
  close(): Promise<void>
}

/** Opens a world; its logs go into the directory. */
export async function openWorld(seed: string, directory: string): Promise<World> {
  const double = createStripeDouble({ signingSecret, seed, dataDir: directory, listLagMs })
  for (const merchant of merchants) {
    const { account } = double.forAccount(stripeAccountOf(merchant))
    const keys = keysOf(merchant)
    if (keys) double.setKey(keys.apiKey, { account })
  }
  const commitsFile = join(directory, 'commits.log')
  writeFileSync(commitsFile, '')
  const mail = new MailDouble({ dataDir: directory })
  const provider = await serveStripeDouble(double)
  const service = await serveMailDouble(mail)
  const usually = (): void => mail.misbehave(seededMailFaults(seed, usualShare))
  usually()
  const planted = new Set<() => void>()
  let sender: WebhookSender | undefined
  return {
    double,
    mail,
    providerUrl: provider.url,
    mailUrl: service.url,
    commitsFile,
    deliverTo(port) {
      const options = {
        url: `http://127.0.0.1:${port}/webhooks/stripe`,
        signingSecret,
        log: double.log,
        concurrency: 24,
        attempts: 200,
        timeoutMs: 8000,
        firstRetryMs: 150,
        maximumRetryMs: 1500,
        keepAlive: false,
        random: createRandom(`sender ${seed}`),
      }
      return (sender = new HttpWebhookSender(options, toMerchants(port)))
    },
    trouble(how, forMs) {
      const fault = double.fault(troubles[how])
      const remove = (): void => {
        clearTimeout(timer)
        planted.delete(remove)
        fault.remove()
      }
      const timer = setTimeout(remove, forMs)
      planted.add(remove)
    },
    misbehave(share, forMs) {
      mail.misbehave(seededMailFaults(`${seed} ${share}`, share))
      const end = (): void => {
        clearTimeout(timer)
        planted.delete(end)
        usually()
      }
      const timer = setTimeout(end, forMs)
      planted.add(end)
    },
    heal() {
      for (const remove of planted) remove()
      mail.misbehave(null)
    },
    async close() {
      for (const remove of planted) remove()
      await sender?.close()
      await Promise.all([provider.close(), service.close()])
      mail.close()
      double.close()
    },
  }
}

/** A merchant with its own keys has its own address and secret. */
function toMerchants(port: number): Redirect {
  return async ({ account }, body) => {
    const merchant = merchants.find((each) => stripeAccountOf(each) === account) ?? ''
    const keys = keysOf(merchant)
    if (keys === null) return undefined
    const url = `http://127.0.0.1:${port}/webhooks/shops/${merchant}`
    return { url, headers: { ...signStripe(body, keys.signingSecrets) } }
  }
}

const error = (type: string, message: string) => ({ error: { type, message } })

const troubles: Readonly<Record<ProviderTrouble, FaultRule>> = {
  busy: {
    respond: {
      status: 429,
      body: error('rate_limit_error', 'too many requests'),
      headers: { 'retry-after': '1' },
    },
  },
  failing: { respond: { status: 500, body: error('api_error', 'something went wrong') } },
  cut: { reset: true },
  slow: { delayMs: 1200 },
  answer_lost: { phase: 'answer', reset: true },
  html: { respond: { status: 200, body: '<html><body>maintenance</body></html>' } },
  repeated: { list: 'repeated' },
  ends_early: { list: 'ends_early' },
  empty: { list: 'empty' },
  cursor_lost: { list: 'cursor_lost' },
  shrunken: { list: 'shrunken' },
}
