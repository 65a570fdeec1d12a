/**
 * The door of a console that only this machine can reach: whoever is on it and has the key may do everything. A page of
 * another site that a name leads here (DNS rebinding) is told from it by the host that its browser asked for. Many proxies
 * say that they are one, and some do not: without a key, as `dev` has it, nothing may stand in front.
 */
import { randomBytes } from 'node:crypto'
import { userInfo } from 'node:os'
import type { Door } from '../../operator/shared/door.ts'
import { hasKey, withoutKey } from './local-key.ts'
import { unknownVisitor } from './sessions.ts'

const ownNames = /^(localhost|127\.0\.0\.1|\[::1\])(:\d{1,5})?$/i

/** What a proxy adds: whoever is behind it is not on this machine. */
const added = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip']

/** Whether an address is this machine's own. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d{1,3}\.\d{1,3}\.\d{1,3}$/.test(host)
}

/** Creates the door. `secret`: what the key is made of; null: no key is asked for. */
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
    // a container's user without a name
    return 'local'
  }
}
