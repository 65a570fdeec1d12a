/** Lets one person into a mounted console with a password, for which the browser asks. */
import { hash, timingSafeEqual } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Signals } from '../../../base/core/signals.ts'
import type { Authorize } from '../../../library/config/console-options.ts'

/** Attempts are slowed but never blocked, so the password must be too long to guess. */
const shortest = 16
const delayPerFailureMs = 250
const longestDelayMs = 2000
/** Failures are forgotten after this long without one, and are logged once in this time. */
const windowMs = 60_000

export interface PasswordCheck {
  readonly authorize: Authorize
  /** The response to a request without the password, or null for one that has it. */
  refusal(request: Request): Promise<Response | null>
}

export function passwordCheck(given: string | undefined, signals: Signals): PasswordCheck {
  const slowDown = attemptDelay(signals)
  const password = String(given ?? '').trim()
  const digest = (text: string): Buffer => hash('sha256', text, 'buffer')
  const isOwner = ({ headers }: Request): boolean => {
    const encoded = /^Basic +(\S+)$/i.exec(headers.get('authorization') ?? '')?.[1] ?? ''
    const typed = Buffer.from(encoded, 'base64')
      .toString()
      .replace(/^[^:]*:/, '')
    return password.length >= shortest && timingSafeEqual(digest(typed), digest(password))
  }
  return {
    authorize: (request) => (isOwner(request) ? { actor: 'owner', roles: ['admin'] } : null),
    async refusal(request) {
      const headers = { 'cache-control': 'no-store' }
      if (password.length < shortest) {
        const text = `the console has no usable password: set a random one of at least ${shortest} characters`
        return new Response(text, { status: 503, headers })
      }
      const isRight = isOwner(request)
      // A browser's first request has no password, and is no attempt.
      if (request.headers.has('authorization')) await slowDown(isRight)
      if (isRight) return null
      return new Response('wrong or missing password: any user name works', {
        status: 401,
        headers: { ...headers, 'www-authenticate': 'Basic realm="Hookledger", charset="UTF-8"' },
      })
    },
  }
}

/**
 * After a failure the right password waits as long as a wrong one, or a quick answer would give it away. Attempts
 * take no turns, because a queue would let a flood lock the owner out.
 */
function attemptDelay(signals: Signals): (isRight: boolean) => Promise<void> {
  let failures = 0
  let failedAt = 0
  let loggedAt = 0
  return async (isRight) => {
    const now = Date.now()
    if (now - failedAt > windowMs) failures = 0
    if (!isRight) {
      failures++
      failedAt = now
      if (now - loggedAt > windowMs) {
        loggedAt = now
        const reason = `wrong password (${failures} recently, logged at most once a minute)`
        signals.emit('console.sign_in.ended', { actor: null, outcome: 'failed', reason })
      }
    }
    if (failures > 0) await sleep(Math.min(failures * delayPerFailureMs, longestDelayMs))
  }
}
