/**
 * The simulated provider of `dev`: one state machine kept in the data directory, its API on a port of
 * its own, and a sender that delivers its events to the receiver, also those that a killed process
 * left unacknowledged.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { stockCatalogue } from '../../dev/testing/stripe/catalogue-prices.ts'
import { servePage } from '../../dev/testing/stripe/double/page-frame.ts'
import { serveStripeDouble } from '../../dev/testing/stripe/double/serve.ts'
import {
  createStripeDouble,
  type StripeDouble,
} from '../../dev/testing/stripe/double/stripe-double.ts'
import {
  createWebhookSender,
  deliverEvents,
  type WebhookSender,
} from '../../dev/testing/stripe/double/webhook-sender.ts'
import { SharedClock } from '../../dev/testing/stripe/shared-clock.ts'
import { sourceAt } from '../../dev/testing/stripe/simulate-stripe.ts'
import type { Project } from '../project.ts'
import { storefront, type Store } from './storefront.ts'
import type { Closing } from '../closing.ts'
import { developmentSecret, lastProviderPort } from './dev-file.ts'
import type { Environment } from '../environment.ts'

/** A provider that is served. */
export interface Provider {
  readonly double: StripeDouble
  /** Its API: `STRIPE_API_BASE`. */
  readonly url: string
  /** Creates the catalogue's prices and sells them at `url`. False if no product is sold through this provider. */
  openStore(project: Project): Promise<boolean>
}

/** Opens the provider of a data directory and serves its API; it delivers nothing yet. */
export async function openProvider(environment: Environment, closing: Closing): Promise<Provider> {
  const dataDir = join(environment.dataDir, 'provider')
  mkdirSync(dataDir, { recursive: true })
  const signingSecret = environment.value('STRIPE_WEBHOOK_SECRET') ?? developmentSecret
  const clock = new SharedClock()
  const double = createStripeDouble({ signingSecret, dataDir, clock: clock.now })
  closing.add('simulated provider', () => double.close())
  let store: Store | undefined
  const withStore: StripeDouble = {
    ...double,
    handleRequest: (request, response) =>
      store && request.url?.split('?')[0] === '/'
        ? servePage(request, response, (url, form) => storefront(double, store!, url, form))
        : double.handleRequest(request, response),
  }
  const port = lastProviderPort(environment.dataDir)
  const served = await serveStripeDouble(withStore, { port }).catch(() =>
    serveStripeDouble(withStore),
  )
  closing.add("simulated provider's API", () => served.close())
  return {
    double,
    url: served.url,
    async openStore({ parts, loaded: { hookledger, simulatedPrices } }) {
      const source = sourceAt(hookledger, served.url)
      const { billing } = parts.options
      if (source === undefined || billing === undefined) return false
      await clock.read(parts.database())
      store = {
        hookledger,
        clock,
        source,
        prices: stockCatalogue(double, billing.products, source, simulatedPrices),
      }
      return store.prices.size > 0
    },
  }
}

/** Delivers the provider's events to a source's webhook from now on. */
export function deliverTo(provider: Provider, url: string, closing: Closing): WebhookSender {
  const { double } = provider
  const sender = createWebhookSender({ url, signingSecret: double.signingSecret, log: double.log })
  const stop = deliverEvents(double, sender)
  closing.add('deliveries', async () => {
    stop()
    await sender.close()
  })
  return sender
}
