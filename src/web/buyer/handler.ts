/** Serves the buyer's routes: who may call them, from where, and how often. */
import { Buffer } from 'node:buffer'
import { deadlines } from '../../base/core/deadlines.ts'
import { requireSameOrigin } from '../../operator/api/cross-site.ts'
import { billingOf, checkedSubject } from '../../billing/calls/sellers.ts'
import { isPlaceholder } from '../../billing/rules/subject.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { partsOf, type Hookledger } from '../../hookledger.ts'
import { nodeMount, type NodeMount } from '../webhooks/node-mount.ts'
import { readBody } from '../../engine/inbox/receive-request.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'
import { isWorkerd } from '../../base/runtime/workerd.ts'
import { badInput } from './choices.ts'
import { createGuessLimit, createRateLimit } from './limits.ts'
import { checkOffers, checkOptions, pageOf, type Buyer, type BuyerOptions } from './options.ts'
import { respond, respondToError } from './responses.ts'
import { routes } from './routes.ts'
import { createShelves } from './shelves.ts'

/** The buyer's routes, ready to be mounted. */
export interface BuyerHandler {
  /** For Hono, Workers and other hosts of web requests. It never rejects. */
  readonly fetch: (request: Request) => Promise<Response>
  /** For `node:http` and Express. It calls `next` for a path outside the prefix. */
  readonly node: NodeMount
}

const limits = { bodyBytes: 4096, requestTimeoutMs: deadlines.request }

/**
 * Creates the routes that `hookledger/client` and the billing page call.
 *
 * A choice is `{ product, price, quantity, addOns }`, of which only `product` is required. In a
 * change, what it omits stays. If the server decides the quantity, send the one that the buyer saw
 * as `shownQuantity`. Anyone may call `GET /offers`, and a signed-in buyer `GET /account` and
 * `POST /confirm` with an `id`. The other routes need a manager:
 *
 * - `GET /statement`, which also has `offers` at this buyer's prices
 * - `GET /invoices` with a `cursor`, whose first page also has the latest 20 `purchases`
 * - `POST /checkout` with a choice
 * - `POST /quote` with a choice and `promotionCode`, or with `cancel: true`
 * - `POST /change` with a choice, `promotionCode`, `key`, the quote's `dueNow`, and its
 *   `next.amount` as `dueNext`
 * - `POST /cancel`, `/resume` and `/keep` with a `key`, and `feedback` to cancel
 * - `POST /portal` with an optional `flow: 'payment_method'`
 * - `POST /top-up` with `product`, `on`, and the `amount` that the buyer accepted
 *
 * Every manager's POST also carries the account's `revision`. A repeated `key` returns its action's
 * present status, so a double click or a lost response charges once. There is no route to spend,
 * report, grant or refund.
 *
 * A response is the library call's result without any `detail`, and every `currency` has its
 * `exponent`. A change whose quote is refused is not recorded, and has no `operation`. An error has
 * a `code`, and records nothing unless its status is 500 or above. In that case, retry with the
 * same key.
 *
 * - 400 is for any other field, a body over 4 KB, or a choice that is not on offer in the
 *   subscription's currency.
 * - 401 means that `authorize` returned null, threw, or built a subject such as `team:undefined`.
 * - 403 means that `canManage` is not `true`, or the origin is not that of `pageUrl`. 415 is for a
 *   body that is not `application/json`.
 * - 409 means that the `revision` or `shownQuantity` is stale, a charge would exceed `dueNow` or
 *   `dueNext` or differ from `amount`, the key was used for another request, or the account already
 *   has a plan or has no customer.
 * - 422 means that `refuse` returned a message, the product cannot replace the plan, the promotion
 *   code is not valid, or the provider cannot make the change.
 * - 429 is for too many promotion codes, or too many requests that can reach the provider. In each
 *   process, a subject may make 30 at once, and then 20 a minute.
 * - 502 and 503 mean that the provider refused or is unavailable. Your log has its reason.
 *
 * The amount due for a new interval grows as the unused time shrinks. If it has grown by a cent since
 * the quote, the page asks the buyer again.
 *
 * Polar and Lemon Squeezy have no preview, so a charge is announced without its amount. Polar does not
 * list deferred prorations, so a last invoice can go unannounced if they come from its portal. On
 * Paddle, a price that it would convert or override has no amount on its card, and the dialog names
 * the charge.
 *
 * @example app.use(createBuyer(hookledger, { prefix: '/api/billing', pageUrl, authorize, offers }).node)
 */
export function createBuyer<B extends Buyer>(
  hookledger: Hookledger,
  options: BuyerOptions<B>,
): BuyerHandler
export function createBuyer(hookledger: Hookledger, options: BuyerOptions): BuyerHandler {
  checkOptions(options)
  const { prefix, offers } = options
  // A Worker has no configuration before its first request.
  if (!isWorkerd()) checkOffers(billingOf(partsOf(hookledger).config).catalogue, offers)
  const count = createRateLimit()
  const guess = createGuessLimit()
  const shelf = createShelves(hookledger, offers)
  const log = (error: unknown): void => {
    const { signals } = partsOf(hookledger)
    const message = describeDatabaseError(error)
    signals.emit('worker.loop.failed', { loop: 'buyer', message })
  }
  const isOwn = (path: string): boolean => path.startsWith(`${prefix}/`)

  async function serve(request: Request): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url)
    const name = isOwn(pathname) ? `${request.method} ${pathname.slice(prefix.length)}` : ''
    if (name === 'GET /offers') {
      const { prices: _, ...list } = await shelf()
      return respond(list, 200, { 'cache-control': 'public, max-age=60' })
    }
    const route = routes[name]
    if (route === undefined)
      throw new HookledgerError('HKL_API_UNKNOWN_ROUTE', 'there is no such route')
    const buyer = await signedIn(options, request).catch(log)
    if (!buyer) throw new HookledgerError('HKL_API_NOT_SIGNED_IN', 'sign in first')
    if (!route.admitsMembers && buyer.canManage !== true)
      throw new HookledgerError('HKL_API_FORBIDDEN', 'only a manager of the account may do this')
    const page = await pageOf(options, buyer)
    const isPost = request.method === 'POST'
    if (isPost) requireSameOrigin(request, [page.origin])
    const run = route.accept(isPost ? await jsonOf(request) : Object.fromEntries(searchParams))
    if (!route.isLocal) count(buyer.subject)
    const [billing, parts] = [hookledger.billing, partsOf(hookledger)]
    return respond(await run({ billing, parts, options, buyer, page, shelf, guess }))
  }

  const fetch = (request: Request): Promise<Response> =>
    serve(request).catch((error: unknown) => respondToError(error, log))
  const mounted = nodeMount(fetch, isOwn)
  return {
    fetch,
    node(request, response, next) {
      // A parser such as express.json() has consumed the stream. The listener reads `rawBody` instead.
      const parsed = request as { body?: unknown; rawBody?: unknown; originalUrl?: string }
      if (
        request.readableEnded &&
        parsed.body !== undefined &&
        isOwn(parsed.originalUrl ?? request.url ?? '')
      )
        parsed.rawBody ??= Buffer.isBuffer(parsed.body)
          ? parsed.body
          : Buffer.from(JSON.stringify(parsed.body))
      mounted(request, response, next)
    },
  }
}

/** A subject such as `user:undefined` would be one account for all visitors. */
async function signedIn({ authorize }: BuyerOptions, request: Request): Promise<Buyer | null> {
  const buyer = await authorize(request)
  return buyer && !isPlaceholder(checkedSubject(buyer.subject)) ? buyer : null
}

async function jsonOf(request: Request): Promise<unknown> {
  const body = await readBody(request, limits)
  if (!(body instanceof Uint8Array)) throw badInput('the body must be complete, and at most 4 KB')
  try {
    return JSON.parse(new TextDecoder().decode(body), (name, value: unknown) => {
      // The validator would drop this field without refusing it.
      if (name === '__proto__') throw new SyntaxError(name)
      return value
    })
  } catch {
    throw badInput('the body must be a JSON object')
  }
}
