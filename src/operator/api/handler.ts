/**
 * The operator API: requests in, answers out. Deny by default: what is no route, has no right, or came from
 * another page never reaches a handler. Nothing of an answer is kept by anybody.
 */
import { randomUUID } from 'node:crypto'
import { Hono } from 'hono'
import type { z } from 'zod'
import type { Identity } from '../../library/config/console-options.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { toJson } from '../../base/core/json.ts'
import { readBody } from '../../engine/inbox/receive-request.ts'
import { may } from '../shared/access.ts'
import { encodeAmounts } from '../shared/columns.ts'
import type { Door, Visitor } from '../shared/door.ts'
import type { ApiRoute } from '../shared/route.ts'
import type { HookledgerParts } from '../../wiring.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'
import { requireOwnPage, WrongContentType } from './cross-site.ts'
import { problemOf, problemResponse } from './problem.ts'
import { blameInput } from './unstorable-input.ts'
import { textIn } from '../shared/row-values.ts'
import { invalidInput } from '../shared/errors.ts'

/** What the API is made of. */
export interface ApiOptions {
  readonly parts: HookledgerParts
  readonly door: Door
  readonly routes: readonly ApiRoute[]
}

/** Answers one request; its path is below the prefix: `/api/orders`. Never rejects. */
export type Api = (request: Request) => Promise<Response>

/** Bodies of acts are small: a reason, a filter, a list of ids. */
const maxBodyBytes = 64 * 1024

/** What every answer of the API carries. */
const always: Readonly<Record<string, string>> = {
  'cache-control': 'no-store',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
}

const nobody: Identity = Object.freeze({ actor: '', roles: Object.freeze([]) })

/** Creates the API. */
export function createApi(options: ApiOptions): Api {
  const app = new Hono({ strict: true })
  for (const route of options.routes) {
    app.on(route.method, `/api${honoPath(route.path)}`, ({ req }) =>
      answer(options, route, req.raw, req.param()),
    )
  }
  for (const [path, routes] of Map.groupBy(options.routes, ({ path }) => path)) {
    const allow = routes.map(({ method }) => method).join(', ')
    app.all(`/api${honoPath(path)}`, () => {
      const message = `this path accepts ${allow} only`
      return problemResponse({ status: 405, code: 'HKL_API_UNKNOWN_ROUTE', message }, { allow })
    })
  }
  app.notFound(() => problemResponse(unknownRoute))
  app.onError((error) => problemResponse(problemOf(error)))
  return async (request) => {
    const response = await app.fetch(request)
    for (const [name, value] of Object.entries(always))
      if (!response.headers.has(name)) response.headers.set(name, value)
    return response
  }
}

const unknownRoute = {
  status: 404,
  code: 'HKL_API_UNKNOWN_ROUTE',
  message: 'there is no such path: see /api/openapi.json',
} as const

async function answer(
  { parts, door }: ApiOptions,
  route: ApiRoute,
  request: Request,
  params: Readonly<Record<string, string>>,
): Promise<Response> {
  let input: { readonly body?: unknown } = {}
  try {
    const visitor = await door.visitor(request)
    requireRight(route, visitor)
    if (route.method === 'POST') requireOwnPage(request, door, visitor)
    input = await readInput(route, request, params)
    const identity = visitor.identity ?? nobody
    const context = { parts, db: parts.database(), identity, visitor, door, request }
    const reason = textIn(input.body, 'reason')
    const by = reason === null ? undefined : { reason, actor: identity.actor }
    const data = await route.handle(context, { ...input, by })
    if (data instanceof Response) return data
    return new Response(toJson(encodeAmounts(route.shape.answer, data)), {
      headers: { 'content-type': 'application/json; charset=utf-8' },
    })
  } catch (error) {
    return failed(parts, route, blameInput(error, input))
  }
}

function failed(parts: HookledgerParts, route: ApiRoute, error: unknown): Response {
  const problem = problemOf(error)
  if (error instanceof WrongContentType) return problemResponse({ ...problem, status: 415 })
  if (error instanceof TooLarge) return problemResponse({ ...problem, status: 413 })
  if (!problem.isUnexpected) return problemResponse(problem)
  const requestId = randomUUID()
  parts.signals.emit('api.request.failed', {
    requestId,
    route: `${route.method} ${route.path}`,
    message: describeDatabaseError(error),
  })
  return problemResponse(problem, { 'x-request-id': requestId })
}

function requireRight(route: ApiRoute, { identity }: Visitor): void {
  if (may(identity, route.permission)) return
  if (identity === null)
    throw new HookledgerError(
      'HKL_API_NOT_SIGNED_IN',
      'you are not signed in, or the session has ended: sign in',
    )
  throw new HookledgerError(
    'HKL_API_FORBIDDEN',
    `none of your roles (${identity.roles.join(', ') || 'none'}) may ${route.permission}`,
  )
}

async function readInput(
  { shape, method }: ApiRoute,
  request: Request,
  params: Readonly<Record<string, string>>,
): Promise<object> {
  const given = queryOf(new URL(request.url).searchParams)
  const [first] = Object.keys(given)
  if (shape.query === undefined && first !== undefined)
    throw invalidInput(`unknown query "${first.slice(0, 60)}"`)
  const query = shape.query === undefined ? {} : parsed(shape.query, given)
  const body = method === 'POST' ? await readJson(request) : undefined
  return {
    params: shape.params === undefined ? {} : parsed(shape.params, params),
    query,
    body: shape.body === undefined ? undefined : parsed(shape.body, body),
  }
}

/** A name that came twice is refused: two readers could take it for two different filters. */
function queryOf(search: URLSearchParams): Record<string, string> {
  const query = new Map<string, string>()
  for (const [name, value] of search) {
    if (query.has(name)) throw invalidInput(`"${name.slice(0, 60)}" was given twice`)
    // an empty field of a form is no filter
    if (value !== '') query.set(name, value)
  }
  return Object.fromEntries(query)
}

class TooLarge extends HookledgerError {
  constructor() {
    super('HKL_API_INPUT_INVALID', `the body is larger than ${maxBodyBytes} bytes`)
  }
}

async function readJson(request: Request): Promise<unknown> {
  if (Number(request.headers.get('content-length') ?? 0) > maxBodyBytes) throw new TooLarge()
  const bytes = await readBody(request, { bodyBytes: maxBodyBytes, requestTimeoutMs: 60_000 })
  if (Array.isArray(bytes))
    throw bytes[0] === 'too_large' ? new TooLarge() : invalidInput('the body did not arrive whole')
  if (bytes.length === 0) return {}
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch {
    throw invalidInput('the body is not valid JSON')
  }
}

function parsed(schema: z.ZodType, value: unknown): unknown {
  const { success, data, error } = schema.safeParse(value)
  if (success) return data
  const [issue] = error.issues
  const path = issue?.path.join('.') ?? ''
  throw invalidInput(`${path === '' ? '' : `${path}: `}${issue?.message ?? 'not valid'}`)
}

/** `/orders/{order_id}` → `/orders/:order_id`. */
function honoPath(path: string): string {
  return path.replaceAll(/\{(\w+)\}/g, ':$1')
}
