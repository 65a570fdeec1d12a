/** The console's cookies. Scripts cannot read them, and other sites' pages cannot send them. */
import { serialize } from 'hono/utils/cookie'

/** The name and attributes of one cookie. */
export interface CookieKind {
  /** Whether the browser reaches it over https. */
  readonly isSecure: boolean
  readonly name: string
  /** `Lax` is only for the cookie that must return from the identity provider. */
  readonly sameSite: 'Strict' | 'Lax'
}

/** With the prefix `__Host-`, a browser accepts it only from a secure page, for this host alone and for all paths. */
export function cookieName({ isSecure, name }: Pick<CookieKind, 'isSecure' | 'name'>): string {
  return isSecure ? `__Host-${name}` : name
}

/** The header that sets a cookie. Without a value and an age, it deletes the cookie. */
export function setCookie(kind: CookieKind, value: string | null, maxAgeSeconds = 0): string {
  return serialize(cookieName(kind), value ?? '', {
    path: '/',
    httpOnly: true,
    sameSite: kind.sameSite,
    secure: kind.isSecure,
    maxAge: maxAgeSeconds,
  })
}

/** Null if the cookie is missing, repeated, or not in the form of our tokens. */
export function readCookie(request: Request, kind: CookieKind): string | null {
  const wanted = cookieName(kind)
  const found = (request.headers.get('cookie') ?? '')
    .split(';')
    .map((each) => each.trim().split('='))
    .filter(([name]) => name === wanted)
  const value = found[0]?.[1]
  if (found.length !== 1 || value === undefined) return null
  return /^[A-Za-z0-9_-]{20,100}$/.test(value) ? value : null
}
