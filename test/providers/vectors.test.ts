import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import type { Source } from '../../src/providers/shared/source/provider.ts'
import { hmacKey } from '../../src/providers/shared/source/signature.ts'
import { standardWebhooks } from '../../src/providers/standard-webhooks.ts'
import { stripe, verifyStripe } from '../../src/providers/stripe/stripe.ts'
import { delivery } from './deliveries.ts'

interface OwnVector {
  readonly name: string
  readonly secrets: readonly string[]
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
  readonly bodyBase64?: string
  readonly now: number
  readonly expect: string
  readonly official: 'valid' | 'invalid'
  readonly differs?: string
}

/** Where our rule is not the official package's: all of them stricter but the last. */
const known = new Set([
  'from the future',
  'joined headers',
  'two timestamps',
  'lenient timestamp',
  'junk in a signature',
  'mixed names',
  'over bytes',
])

const makers: Readonly<Record<string, (secrets: readonly string[]) => Source>> = {
  'stripe.json': (signingSecrets) => stripe({ signingSecrets }),
  'standard-webhooks.json': (secrets) => standardWebhooks({ signingSecrets: secrets }),
  'svix.json': (secrets) => standardWebhooks({ signingSecrets: secrets }),
}

describe.each(Object.keys(makers))('our vectors in %s', (file) => {
  const text = readFileSync(new URL(`vectors/${file}`, import.meta.url), 'utf8')
  const vectors = JSON.parse(text) as OwnVector[]

  it.each(vectors)('judges "$name" as $expect', (vector) => {
    const source = makers[file]?.(vector.secrets)
    const body = Buffer.from(
      vector.bodyBase64 ?? vector.body ?? '',
      vector.bodyBase64 ? 'base64' : 'utf8',
    )
    const verdict = source?.verify(delivery(body, vector.headers), vector.now * 1000)
    expect(verdict?.ok === false ? verdict.reason : 'valid').toBe(vector.expect)
  })

  it('agrees with the official package, or names the property that sets us apart', () => {
    for (const { name, expect: ours, official, differs } of vectors) {
      const agrees = (ours === 'valid') === (official === 'valid')
      expect(agrees || known.has(differs ?? ''), name).toBe(true)
    }
  })
})

interface SharedVector {
  readonly name: string
  readonly secret: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  readonly now: number
  readonly tolerance: number
  readonly expect: 'valid' | 'invalid'
}

type SharedProvider = 'stripe' | 'standardwebhooks' | 'svix'

/** Stripe's own package never looks ahead; we refuse what is as far in the future as in the past. */
function isFromTheFuture(vector: SharedVector): boolean {
  const sentAt = /(?:^|,)t=(\d+)/.exec(vector.headers['Stripe-Signature'] ?? '')?.[1]
  return Number(sentAt) > vector.now + vector.tolerance
}

function judge(provider: SharedProvider, vector: SharedVector): string {
  const request = delivery(vector.body, vector.headers)
  const nowMs = vector.now * 1000
  const toleranceSeconds = vector.tolerance
  if (provider !== 'stripe') {
    const source = standardWebhooks({ signingSecrets: [vector.secret], toleranceSeconds })
    return source.verify(request, nowMs).ok ? 'valid' : 'invalid'
  }
  // A secret too short for a source still is a key: the rule about signatures is judged with it.
  const key = hmacKey('v1', Buffer.from(vector.secret, 'utf8'))
  return verifyStripe([key], request, nowMs, toleranceSeconds).ok ? 'valid' : 'invalid'
}

const folder = process.env['HOOKLEDGER_VECTORS'] || undefined

if (folder !== undefined)
  describe('the vectors in HOOKLEDGER_VECTORS', () => {
    const providers: readonly SharedProvider[] = ['stripe', 'standardwebhooks', 'svix']

    it.each(providers)('%s: every vector is judged as expected', (provider) => {
      const file = path.join(folder ?? '', `${provider}.json`)
      expect(existsSync(file), file).toBe(true)
      const vectors = JSON.parse(readFileSync(file, 'utf8')) as SharedVector[]
      expect(vectors.length).toBeGreaterThan(0)
      for (const vector of vectors) {
        const stricter = provider === 'stripe' && isFromTheFuture(vector)
        const expected = stricter ? 'invalid' : vector.expect
        expect(judge(provider, vector), vector.name).toBe(expected)
      }
    })
  })
