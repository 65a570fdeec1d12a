/**
 * A hundred thousand of the same character, wherever a stranger's text is read: a pattern that goes back for each of them
 * would take minutes, and this file's time would run out. Lint refuses such patterns everywhere else
 * (`regexp/no-super-linear-backtracking`, `regexp/no-super-linear-move`).
 */
import { describe, expect, it } from 'vitest'
import { cell } from '../../src/operator/shared/csv.ts'
import { printable } from '../../src/base/telemetry/printable.ts'
import { retryAfterMs } from '../../src/engine/outbox/destinations/retry-after.ts'
import { standardWebhooks } from '../../src/providers/standard-webhooks.ts'
import { stripe } from '../../src/providers/stripe/stripe.ts'
import { exactJson } from '../../src/operator/shared/row-values.ts'
import { signStandardWebhook, signStripe } from '../../src/testing/simulators/sign.ts'
import { delivery, now, nowMs, sharedSecret } from './deliveries.ts'

const parts = [
  'a',
  '0',
  ' ',
  '\t',
  ',',
  '=',
  'v1,',
  't=1,',
  '"',
  '\\',
  '/',
  '[',
  '{',
  '-',
  '.',
  'é',
]
const long = parts.flatMap((part) => {
  const text = part.repeat(100_000 / part.length)
  return [text, `${text}!`, `1${text}.`]
})
const sources = [
  stripe({ signingSecrets: ['whsec_long_texts_0123456789'] }),
  standardWebhooks({ signingSecrets: [sharedSecret] }),
]
const headers = ['stripe-signature', 'webhook-id', 'webhook-timestamp', 'webhook-signature']

describe('texts that are very long', () => {
  it('are refused in every header of a signature', () => {
    const good = {
      ...signStripe('{}', 'whsec_long_texts_0123456789', now),
      ...signStandardWebhook('{}', sharedSecret, { id: 'msg_1', timestamp: now }),
    }
    for (const source of sources) {
      expect(source.verify(delivery('{}', good), nowMs).ok).toBe(true)
      const read = headers.filter((name) => name.startsWith('stripe') === (source === sources[0]))
      for (const name of read)
        for (const text of long)
          expect(source.verify(delivery('{}', { ...good, [name]: text }), nowMs).ok).toBe(false)
    }
  })

  it('are named by their hash where they are an id, whatever else they are', () => {
    for (const source of sources)
      for (const text of long) {
        const body = JSON.stringify({ id: text, type: text, created: text, data: { object: text } })
        const headers = { 'webhook-id': text }
        for (const sent of [body, text, `{"id":${text}`])
          expect(source.name(delivery(sent, headers))[0]?.eventId).toMatch(/^sha256:[0-9a-f]{64}$/)
      }
  })

  it('end in answers of destinations, in lists, in logs and in what was recorded', () => {
    for (const text of long) {
      expect(retryAfterMs({ retryAfter: text, date: text }, nowMs, 1000) ?? 0).toBeLessThan(1001)
      expect(cell(text).length).toBeGreaterThanOrEqual(text.length)
      expect(printable(text).length).toBeGreaterThanOrEqual(text.length)
      expect(exactJson(JSON.stringify([text]))).toEqual([text])
    }
    expect(exactJson(`[${'1'.repeat(100_000)}.5]`)).toEqual([Infinity])
  })
})
