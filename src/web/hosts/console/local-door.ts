/**
 * Authenticates requests to a console that only this machine can reach. Any local user with the key is an admin.
 * The Host header is checked against DNS rebinding. Not every proxy identifies itself, so only a `dev` with nothing
 * real in it goes without the key.
 */
import { randomBytes } from 'node:crypto'
import { userInfo } from 'node:os'
import type { Door } from '../../../operator/shared/door.ts'
import { hasKey, withoutKey } from './local-key.ts'
import { unknownVisitor } from './sessions.ts'

const ownNames = /^(localhost|127\.0\.0\.1|\[::1\])(:\d{1,5})?$/i

/** A proxy adds these headers, and its client is not on this machine. */
const added = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip']

/** Whether an address is this machine's own. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d{1,3}\.\d{1,3}\.\d{1,3}$/.test(host)
}

/** The key is derived from `secret`. If that is null, no key is required. */
export function localDoor(secret: (() => Promise<Uint8Array>) | null): Door {
  const identity = Object.freeze({ actor: userName(), roles: ['admin'] as const })
  const csrf = randomBytes(32).toString('base64url')
  return {
    kind: 'loopback',
    signInPath: null,
    origins: [],
    visitor: async (request) => {
      const { headers } = request
      const isOwn =
        ownNames.test(headers.get('host') ?? '') && !added.some((name) => headers.has(name))
      const isKnown = isOwn && (secret === null || hasKey(request, await secret()))
      return isKnown ? { identity, csrf } : unknownVisitor
    },
    signOut: async () => (secret === null ? new Headers() : withoutKey(await secret())),
    sessions: null,
  }
}

function userName(): string {
  try {
    return userInfo().username || 'local'
  } catch {
    // A container's user may have no name.
    return 'local'
  }
}
