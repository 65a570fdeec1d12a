/**
 * The Express mount. It needs the bytes as they came: mount it before any body parser, or have the
 * parser keep them in `request.rawBody`.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { parameterOf } from './mount-options.ts'
import type { MountOptions } from './node.ts'
import { createNodeHandler } from './node.ts'

/** The part of Express's request that is used. */
export type ExpressRequestLike = IncomingMessage & {
  readonly params?: Readonly<Record<string, string | string[] | undefined>>
}

/** Options of `createExpressHandler`. */
export interface ExpressHandlerOptions extends MountOptions {
  /** The configured name of the source; without it, the route's parameter `source`. */
  readonly source?: string
  /** For a `perAccount` source, the merchant's id. Default: the route's parameter `account`. */
  readonly account?: string
}

/** A handler for `app.post()`. */
export type ExpressHandler = (request: ExpressRequestLike, response: ServerResponse) => void

/**
 * Receives webhooks in Express. Mount it before any body parser.
 *
 * If a parser must come before the route, keep the body in one of these ways. Express refuses bodies
 * over 100 KB in both, unless you also pass `limit: '1mb'`.
 *
 * - Put `app.use('/webhooks', express.raw({ type: () => true }))` before the parser. After it, that
 *   has no effect.
 * - Let the parser keep a copy, as bytes or text: `express.json({ verify: (request, _, bytes) => {
 *   request.rawBody = bytes } })`.
 *
 * @example app.post('/webhooks/:source', createExpressHandler({ ingest, limits }))
 */
export function createExpressHandler(options: ExpressHandlerOptions): ExpressHandler {
  const handle = createNodeHandler({
    ...options,
    source: options.source ?? ((request) => parameterOf(request, 'source')),
    account: options.account ?? ((request) => parameterOf(request, 'account')),
  })
  return (request, response) => {
    void handle(request, response)
  }
}
