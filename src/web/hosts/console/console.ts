/**
 * The console's page, API and sign-in, mounted under any prefix of an app or of the standalone server. It cannot
 * be created without a way to authenticate users.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { nodeMount } from '../../webhooks/node-mount.ts'
import type { Door } from '../../../operator/shared/door.ts'
import { createApi } from '../../../operator/api/handler.ts'
import { routesBelow } from '../../../operator/api/routes.ts'
import { invalid, type Authorize, type SignIn } from '../../../library/config/console-options.ts'
import type { HookledgerParts } from '../../../wiring.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { warnUnknown } from '../../../base/core/unknown-options.ts'
import { partsOf, type Hookledger } from '../../../hookledger.ts'
import { keptOnSuccess } from '../../../base/runtime/retry.ts'
import { appDoor } from './app-door.ts'
import { readCookie, setCookie } from './cookies.ts'
import { localDoor } from './local-door.ts'
import { consoleSecret, enterWithKey, keyPath } from './local-key.ts'
import { createOidcFlow, redirect, type OidcFlow } from './oidc.ts'
import { consolePage } from './page.ts'
import { passwordCheck } from './password.ts'
import { createSessions } from './sessions.ts'

/** A mounted console. */
export interface Console {
  /** Handles the requests under its prefix, and responds 404 to others. It never rejects. */
  fetch(request: Request): Promise<Response>
  /**
   * The same for `node:http` and Express: calls `next` for what is not the console's; without it that is 404.
   *
   * @example app.use(ops.node)
   */
  readonly node: (
    request: IncomingMessage,
    response: ServerResponse,
    next?: (error?: unknown) => void,
  ) => void
  /** Whether a path belongs to the console. */
  isOwn(path: string): boolean
}

/** How a console is mounted. */
export interface ConsoleMountOptions {
  /** The page is served at `{prefix}/console`, and the API at `{prefix}/api`. Default: the root. */
  readonly prefix?: string | undefined
  /**
   * Identifies the user of each request. Null, an invalid result or an error denies access. It overrides the
   * configuration's `authorize`. Without it or `password`, the configuration must have `console.authorize` or
   * `console.signIn`.
   */
  readonly authorize?: Authorize | undefined
  /**
   * Instead of `authorize`: the browser asks for this password, and signs the user in as `owner` with the role `admin`.
   * If it is undefined or shorter than 16 characters, nobody is admitted.
   *
   * Any user name works. To sign everyone out, change the password. Wrong passwords are logged, and each delays that
   * process's responses for the next minute, by two seconds in all at most.
   */
  readonly password?: string | undefined
}

/**
 * Mounts the console in an app of your own.
 *
 * @throws HookledgerError HKL_CONSOLE_OPEN if no authentication is configured, or HKL_CONFIG_INVALID
 * @example
 * const ops = createConsole(hookledger, { prefix: '/ops', authorize: async (request) => {
 *   const user = await userOf(request)
 *   return user?.isStaff ? { actor: user.email, roles: ['operator'] } : null
 * } })
 * app.all('/ops/*', (c) => ops.fetch(c.req.raw))
 */
export function createConsole(hookledger: Hookledger, options: ConsoleMountOptions = {}): Console {
  warnUnknown('createConsole()', options, ['prefix', 'authorize', 'password'])
  if (!('password' in options)) return mountConsole(partsOf(hookledger), options)
  if (options.authorize) throw invalid('the console takes either authorize or password')
  const check = passwordCheck(options.password, partsOf(hookledger).signals)
  const { prefix } = options
  const open = mountConsole(partsOf(hookledger), { prefix, authorize: check.authorize })
  const isOwn = (path: string): boolean => open.isOwn(path)
  const fetch = async (request: Request): Promise<Response> =>
    (isOwn(new URL(request.url).pathname) ? await check.refusal(request) : null) ??
    open.fetch(request)
  return { fetch, isOwn, node: nodeMount(fetch, isOwn) }
}

/** For a console that only this machine can reach. Every local user is an admin, either freely or with the `key`. */
export type LocalAccess = 'open' | 'key'

/**
 * Like `createConsole`, but it falls back to `local` if no authentication is configured. If that is null too, it
 * throws.
 */
export function mountConsole(
  parts: HookledgerParts,
  {
    prefix = '',
    authorize,
    local = null,
  }: ConsoleMountOptions & { readonly local?: LocalAccess | null },
): Console {
  if (prefix !== '' && !/^(\/[A-Za-z0-9._~-]+)+$/.test(prefix))
    throw invalid('prefix must be a path without a trailing slash, such as /ops')
  const secret = keptOnSuccess(() => consoleSecret(parts.database()))
  const { door, flow } = doorOf(parts, prefix, authorize, local, secret)
  const api = createApi({ parts, door, routes: routesBelow(prefix) })
  const page = consolePage(prefix)
  const isOwn = (path: string): boolean =>
    ['/console', '/api'].some(
      (own) => path === `${prefix}${own}` || path.startsWith(`${prefix}${own}/`),
    )
  const fetch = async (request: Request): Promise<Response> => {
    const { pathname } = new URL(request.url)
    if (!isOwn(pathname)) return new Response('not found', { status: 404 })
    const path = pathname.slice(prefix.length)
    if (path === '/api' || path.startsWith('/api/')) return api(below(request, prefix))
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return new Response('only GET', { status: 405, headers: { allow: 'GET, HEAD' } })
    const name = path.slice('/console/'.length)
    try {
      if (flow && name === 'auth/begin') return await flow.begin()
      if (flow && name === 'auth/done') return await flow.finish(request)
      if (door.kind === 'loopback' && name === keyPath)
        return enterWithKey(request, await secret(), `${prefix}/console`)
    } catch {
      return redirect(`${prefix}/console?sign_in=failed`)
    }
    return page(name)
  }
  return { fetch, isOwn, node: nodeMount(fetch, isOwn) }
}

/** The same request without the prefix. */
function below(request: Request, prefix: string): Request {
  if (prefix === '') return request
  const url = new URL(request.url)
  url.pathname = url.pathname.slice(prefix.length)
  return new Request(url, request)
}

function doorOf(
  parts: HookledgerParts,
  prefix: string,
  given: Authorize | undefined,
  local: LocalAccess | null,
  secret: () => Promise<Uint8Array>,
): { readonly door: Door; readonly flow?: OidcFlow } {
  const { publicUrl, signIn } = parts.config.console
  const authorize = given ?? parts.config.console.authorize
  if (authorize !== null)
    return { door: appDoor({ authorize, publicUrl, secret, signals: parts.signals }) }
  if (signIn !== null) return signedIn(parts, prefix, signIn)
  if (local !== null) return { door: localDoor(local === 'key' ? secret : null) }
  throw new HookledgerError(
    'HKL_CONSOLE_OPEN',
    'the console has no authentication: set console.signIn or console.authorize, listen on 127.0.0.1, or leave console out of --roles',
  )
}

/** Authenticates by OpenID Connect, with a cookie for this host and a session in the database. */
function signedIn(
  parts: HookledgerParts,
  prefix: string,
  signIn: SignIn,
): { readonly door: Door; readonly flow: OidcFlow } {
  const { publicUrl, idleMs, sessionMs } = parts.config.console
  if (publicUrl === null)
    throw invalid('publicUrl is missing: the identity provider needs it for the redirect URL')
  const isSecure = publicUrl.startsWith('https:')
  if (!isSecure && !['localhost', '127.0.0.1'].includes(new URL(publicUrl).hostname))
    throw invalid('publicUrl must be https: session cookies can be intercepted over http')
  const sessions = createSessions(() => parts.database(), { idleMs, sessionMs })
  const session = { isSecure, name: 'hookledger-session', sameSite: 'Strict' } as const
  const flow = createOidcFlow({ parts, signIn, sessions, home: `${prefix}/console`, session })
  const door: Door = {
    kind: 'oidc',
    signInPath: '/console/auth/begin',
    origins: [publicUrl],
    visitor: (request) => sessions.visitor(readCookie(request, session)),
    async signOut(request) {
      const token = readCookie(request, session)
      if (token !== null) await sessions.endOf(token)
      return new Headers({ 'set-cookie': setCookie(session, null) })
    },
    sessions,
  }
  return { door, flow }
}
