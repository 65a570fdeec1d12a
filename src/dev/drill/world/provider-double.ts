/**
 * The provider's API in a drill, as far as a history says what is there: objects by their ids, and the events that were
 * made. It answers as Stripe does, pages as Stripe does, and fails as it is told to. Other providers' simulators are served
 * under `/sellers/<source>`.
 */
import type { RequestListener, ServerResponse } from 'node:http'
import type { SellerSimulator } from '../../../billing/rules/simulator.ts'
import type { ResolvedConfig } from '../../../config/options.ts'
import type { History } from '../../../workflow/workflow.ts'
import { paymentsAfter } from '../order-histories.ts'
import type { SellerHistory } from '../seller-histories.ts'
import { embeddedPrices, readFixed, type Fields } from './fixed-objects.ts'
import type { Signed } from './sender.ts'
import type { ServedRecords } from './stand-in-records.ts'
import { serveLocally } from '../../testing/local-server.ts'

/** How the API fails: an error of its own, too many requests, or a connection that is cut. */
export type ProviderFault = 'error' | 'limit' | 'drop'

/** A double of Stripe's API. */
export interface ProviderDouble {
  readonly url: string
  /** How many requests came since the last `play`. */
  readonly requests: number
  /** From now on it knows this history, and these of its events have been made. */
  play(history: SellerHistory, events: readonly Signed[], objects?: readonly Fields[]): void
  /** Until the next `play`, this serves all requests. */
  forward(listener: RequestListener): void
  /** The next requests fail so, one each. */
  fail(faults: readonly ProviderFault[]): void
  close(): Promise<void>
}

interface State {
  objects: Map<string, Fields | null>
  sellers: Map<string, Pick<SellerSimulator, 'respond'>>
  faults: ProviderFault[]
  records?: (source: string) => ServedRecords
  requests: number
  live?: RequestListener | undefined
}

/** Starts it on a free port. */
export async function startProviderDouble(
  sources: ResolvedConfig['sources'],
): Promise<ProviderDouble> {
  const empty: State['sellers'] = new Map()
  for (const [name, { source }] of sources)
    if (source.billing?.simulate) empty.set(name, await source.billing.simulate())
  const state: State = { objects: new Map(), sellers: empty, faults: [], requests: 0 }
  const { url, close } = await serveLocally((request, response) => {
    if (state.live) return state.live(request, response)
    request.resume()
    answer(state, new URL(request.url ?? '/', 'http://localhost'), response)
  })
  return {
    url,
    get requests() {
      return state.requests
    },
    play(history, signed, objects = []) {
      const { seller, ownOrder } = history
      const events = signed.map(({ eventId, source, body }) => ({
        id: eventId,
        source,
        object: JSON.parse(body.toString()) as Fields,
      }))
      const at = Date.now()
      state.records = (source) => {
        const own = events.filter((event) => event.source === source)
        return ownOrder
          ? { at, events: [], payments: paymentsAfter(own.map(({ object }) => object)) }
          : { at, events: own, payments: [] }
      }
      state.sellers = seller ? new Map(empty).set(seller.source, seller) : empty
      state.objects = objectsOf(history)
      for (const object of objects) state.objects.set(String(object['id']), object)
      for (const { source, object } of seller || ownOrder ? [] : events)
        if (sources.get(source)?.source.provider === 'stripe')
          state.objects.set(String(object['id']), { object: 'event', ...object })
      state.faults = []
      state.requests = 0
      state.live = undefined
    },
    forward: (listener) => void (state.live = listener),
    fail: (faults) => void state.faults.push(...faults),
    close,
  }
}

/** Every object that a history shows, as it is at its end; null where it says that it is gone. */
function objectsOf(history: History): Map<string, Fields | null> {
  const prices = embeddedPrices([history.events, history.present])
  const objects = new Map<string, Fields | null>(
    prices.map((price) => [String(price['id']), price]),
  )
  for (const event of history.events) {
    const object = ((event as Fields)['data'] as Fields | undefined)?.['object'] as
      | Fields
      | undefined
    if (typeof object?.['id'] === 'string') objects.set(object['id'], object)
  }
  for (const [name, object] of Object.entries(history.present ?? {}))
    objects.set(name.slice(name.indexOf(' ') + 1), object as Fields | null)
  return objects
}

function answer(state: State, url: URL, response: ServerResponse): void {
  state.requests += 1
  const fault = state.faults.shift()
  if (fault === 'drop') return void response.destroy()
  if (fault === 'error') return error(response, 500, 'api_error', 'something went wrong')
  if (fault === 'limit') return error(response, 429, 'rate_limit_error', 'too many requests')
  if (url.pathname.startsWith('/records/') && state.records)
    return json(response, 200, state.records(url.pathname.slice('/records/'.length)))
  const [, source = '', path] = /^\/sellers\/([^/]+)(.*)/.exec(url.pathname) ?? []
  if (path !== undefined) {
    const found = state.sellers.get(source)?.respond({ url: new URL(path + url.search, url) })
    return json(response, found ? 200 : 404, found ?? {})
  }
  // A history is not a whole account, so reconciliation may scan its events only.
  const isScan = url.pathname !== '/v1/events' && /[?&]created/.test(url.search)
  const body = readFixed(isScan ? new Map() : state.objects, url)
  // The history says that it is gone. Stripe's own wording would be read as a key of another account.
  if (body === undefined)
    return error(response, 404, 'invalid_request_error', `No such record: '${url.pathname}'`)
  json(response, 200, body)
}

function error(response: ServerResponse, status: number, type: string, message: string): void {
  const code = status === 404 ? { code: 'resource_missing', param: 'id' } : {}
  json(response, status, { error: { type, message, ...code } })
}

function json(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'content-type': 'application/json', 'request-id': 'req_drill' })
  response.end(JSON.stringify(body))
}
