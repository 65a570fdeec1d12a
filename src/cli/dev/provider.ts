/**
 * The simulated provider of `dev`: one state machine kept in the data directory, its API on a port of
 * its own, and a sender that delivers its events to the receiver, also those that a killed process
 * left unacknowledged.
 */
import { mkdirSync } from 'node:fs'
import type { IncomingMessage, RequestListener } from 'node:http'
import { join } from 'node:path'
import { drillConfigOf } from '../../testing/drill/drill-config.ts'
import { stockCatalogue } from '../../testing/simulators/stripe/catalog/catalogue-prices.ts'
import { presentedKey } from '../../testing/simulators/stripe/api/api-request.ts'
import { servePage } from '../../testing/simulators/stripe/pages/page-frame.ts'
import {
  createStripeDouble,
  type StripeDouble,
} from '../../testing/simulators/stripe/stripe-double.ts'
import {
  deliverEvents,
  HttpWebhookSender,
  type WebhookSender,
} from '../../testing/simulators/stripe/webhook-sender.ts'
import { SharedClock } from '../../testing/simulators/stripe/clocks/shared-clock.ts'
import { sourceAt } from '../../testing/simulators/stripe/simulate-stripe.ts'
import type { Project } from '../project.ts'
import { DevEmails } from './emails.ts'
import { hasMerchants, SimulatedMerchants } from './merchants.ts'
import { openOldWebhook } from './old-webhook.ts'
import { ordersPage } from './orders-page.ts'
import { serveRelayed } from './relay.ts'
import type { SessionPlan } from './session-messages.ts'
import { storefront, type Store } from './storefront.ts'
import type { Closing } from '../closing.ts'
import { developmentSecret } from './dev-file.ts'
import type { Environment } from '../environment.ts'

/** A provider that is served. */
export interface Provider {
  readonly double: StripeDouble
  /** Its API: `STRIPE_API_BASE`. */
  readonly url: string
  /** Where the relay at `url` must pass its connections. */
  readonly ownUrl: string
  /** How far the clock has been advanced. */
  aheadMs(): number
  /** Sells the catalogue and the app's own orders at `url`. False if nothing is sold through this provider. */
  openStore(project: Project): Promise<boolean>
  /** In place of `openStore`: gives this answer to the requests that need a configuration. Null serves them as usual. */
  withoutStore(answer: RequestListener | null): void
  /** Keeps the store's new requests for the next process, because this one's code is old. */
  closeStore(): void
  /** Lets open requests finish, and takes no more. */
  stopServing(): Promise<void>
  /** Delivers the events to `url` from now on, and those of `perAccount` merchants to their routes on the receiver. */
  deliverTo(url: string, receiverUrl: string): WebhookSender
}

/** What the provider takes over from the process before it. */
interface ProviderPlace extends Pick<
  SessionPlan,
  'providerUrl' | 'aheadMs' | 'oldWebhook' | 'beforeMove'
> {
  /** Has the relay hold new requests, and resolves when the open ones have ended. */
  drain(): Promise<unknown>
}

const storePaths = ['/', '/orders']

/** Sends the request back to the relay, which holds it for the next process. */
const tryAgain: RequestListener = (request, response) =>
  void response.writeHead(307, { location: request.url, connection: 'close' }).end()

/** Holds the requests that need the configuration, before it is loaded and after it has changed. */
class StoreGate {
  /** What they get in place of the store, or null for the store. Undefined while they are held. */
  #answer: RequestListener | null | undefined
  #isClosed = false
  readonly #held: ((answer: RequestListener | null) => void)[] = []

  async answer(): Promise<RequestListener | null> {
    if (this.#answer !== undefined) return this.#answer
    return new Promise((resolve) => this.#held.push(resolve))
  }

  open(answer: RequestListener | null): void {
    if (this.#isClosed && answer === null) return
    this.#answer = answer
    for (const resolve of this.#held.splice(0)) resolve(answer)
  }

  close(): void {
    this.#isClosed = true
    if (this.#answer === null) this.#answer = undefined
  }
}

/** Opens the provider of a data directory and serves its API; it delivers nothing to Hookledger yet. */
export async function openProvider(
  environment: Environment,
  closing: Closing,
  print: (line: string) => void,
  { providerUrl: apiBase, aheadMs, oldWebhook, beforeMove, drain }: ProviderPlace,
): Promise<Provider> {
  const emails = new DevEmails(print)
  const clock = new SharedClock(aheadMs)
  const double = openDouble(environment, clock)
  closing.add('simulated provider', () => double.close())
  const old = openOldWebhook(double, { oldWebhook, beforeMove }, environment.dataDir, closing)
  const pages = new Map<string | undefined, Parameters<typeof servePage>[2]>()
  let merchants: SimulatedMerchants | undefined
  const gate = new StoreGate()
  const handle: StripeDouble['handleRequest'] = async (request, response) => {
    if (request.url === '/emails') return emails.handle(request, response)
    const path = request.url?.split('?')[0] ?? ''
    const needsStore = storePaths.includes(path) || mayBeMerchant(request, double, environment)
    const refuse = needsStore ? await gate.answer() : null
    if (refuse !== null) return refuse(request, response)
    await merchants?.recognize(presentedKey(request))
    const page = pages.get(path)
    return page ? servePage(request, response, page) : double.handleRequest(request, response)
  }
  const served = await serveRelayed((request, response) => void handle(request, response))
  const stopServing = async (): Promise<void> => {
    const drained = drain()
    gate.open(tryAgain)
    await drained
  }
  closing.add("simulated provider's API", () => stopServing().then(() => served.close()))
  closing.add('old webhook', () => old?.close())
  const stock: Provider['openStore'] = async ({ parts, loaded }) => {
    const { hookledger, simulatedPrices, drill } = loaded
    const source = sourceAt(hookledger, apiBase)
    const { billing } = parts.options
    const { orders } = parts.config
    const shops = new SimulatedMerchants(double, apiBase, parts.config)
    if (shops.sources.length > 0) merchants = shops
    if (source === undefined && merchants === undefined) return false
    if (parts.config.sources.get(source ?? '')?.source.records?.connectEndpoints)
      addConnectEndpoint(double, apiBase)
    const prices = stockCatalogue(double, billing?.products ?? {}, source ?? '', simulatedPrices)
    if (beforeMove) return true // The pages would sell through Hookledger.
    if (orders !== null) {
      const insert = drillConfigOf(drill).order
      const desk = { double, hookledger, merchants, emails, rows: orders.rows, insert }
      for (const path of storePaths) pages.set(path, (url, form) => ordersPage(desk, url, form))
    }
    if (billing === undefined || source === undefined) return orders !== null
    await clock.read(parts.database())
    const store: Store = { hookledger, clock, source, prices }
    pages.set('/', (url, form) => storefront(double, store, url, form))
    return store.prices.size > 0 || orders !== null
  }
  return {
    double,
    url: apiBase,
    ownUrl: served.url,
    aheadMs: () => clock.aheadMs,
    withoutStore: (answer) => gate.open(answer),
    closeStore: () => gate.close(),
    stopServing,
    async openStore(project) {
      const hasStore = await stock(project)
      gate.open(null)
      return hasStore
    },
    deliverTo(url, receiverUrl) {
      const options = { url, signingSecret: double.signingSecret, log: double.log }
      const sender = new HttpWebhookSender(options, merchants?.redirect(receiverUrl))
      const stop = deliverEvents(double, sender)
      closing.add('deliveries', async () => {
        stop()
        await sender.close()
      })
      return sender
    },
  }
}

function addConnectEndpoint(double: StripeDouble, url: string): void {
  double.setWebhookEndpoints([false, true].map((connect) => ({ url, apiVersion: null, connect })))
}

function openDouble(environment: Environment, clock: SharedClock): StripeDouble {
  const dataDir = join(environment.dataDir, 'provider')
  mkdirSync(dataDir, { recursive: true })
  const signingSecret = environment.value('STRIPE_WEBHOOK_SECRET') ?? developmentSecret
  return createStripeDouble({ signingSecret, dataDir, clock: clock.now })
}

/** Only the configuration knows whose key a merchant's is. Without it, the request would reach the platform. */
function mayBeMerchant(
  request: IncomingMessage,
  double: StripeDouble,
  environment: Environment,
): boolean {
  const isPlatform = ['', environment.value('STRIPE_API_KEY')].includes(presentedKey(request))
  return !isPlatform && hasMerchants(double)
}
