/** Seeded properties of every signature parser in `hookledger/providers`. */
import * as fc from 'fast-check'
import * as providers from 'hookledger/providers'
import { describe, expect, it } from 'vitest'

const [secret, other] = ['ab'.repeat(32), 'cd'.repeat(32)]
const nowMs = 1_800_000_000_000
const runs = { seed: 19, numRuns: 150 }
const plain =
  'adyen clerk github gocardless lemonSqueezy paddle paystack polar razorpay resend revenueCat shopify square'
const schemes = [
  ...plain
    .split(' ')
    .map((name) => [name, name === 'square' ? { url: 'https://app.example/hook' } : {}]),
  ['hmac', { header: 'x-sig', algorithm: 'sha1', encoding: 'base64', prefix: 'v=' }],
  ['hmac', { header: 'x-sig', timestampHeader: 'x-time' }],
  ['hmac', { header: 'x-sig', fields: { timestamp: 't', signature: 'v1' } }],
]
const unsigned = /^x-(?:github|shopify)-(?:event|delivery|topic)/
const bodies = fc.oneof(fc.json(), fc.string({ unit: 'grapheme' }))
const fragments = fc.constantFrom(...',;= .', 't', 'ts', 'h1', 'v1', 'sha256', '1800000000', 'é')
const noise = fc.array(fc.oneof(fragments, fc.string())).map((parts) => parts.join(''))
const requestOf = (headers, body) => ({
  headers: (name) => headers[name],
  rawBody: Buffer.from(body),
})

it('has a scheme for every source that signs with a shared secret', () => {
  const others = 'defineSource hmacSigning matchSignature mollie paypal perAccount sellerApi'.split(
    ' ',
  )
  expect(new Set([...schemes.map(([name]) => name), ...others])).toEqual(
    new Set(Object.keys(providers)),
  )
})

describe.each(schemes)('%s %j', (name, options) => {
  const make = (key) =>
    providers[name]({
      signingSecrets: [key],
      ...(name === 'hmac' && { describe: () => ({ type: 'any' }) }),
      ...options,
    })
  const [source, stranger] = [make(secret), make(other)]
  const sign = (body, by = source) => by.sign({ id: 'e1', type: 'a', body }, nowMs).headers
  const accepts = (headers, body) => source.verify(requestOf(headers, body), nowMs).ok

  it('accepts any body under its own secret only, and names it', async () => {
    const property = fc.property(bodies, bodies, (body, changed) => {
      expect([accepts(sign(body), body), accepts(sign(body, stranger), body)]).toEqual([
        true,
        false,
      ])
      expect(accepts(sign(body), changed)).toBe(changed === body)
      expect(source.name(requestOf(sign(body), body))[0].eventId).not.toBe('')
    })
    await fc.assert(property, runs)
  })

  it('refuses a valid delivery with one signed header changed or cut short', async () => {
    const names = Object.keys(sign('{}')).filter((header) => !unsigned.test(header))
    const edits = fc.tuple(fc.constantFrom(...names), fc.nat(), fc.constantFrom('', ...'0aZ+'))
    const property = fc.property(edits, ([header, place, character]) => {
      const value = sign('{}')[header]
      const at = place % value.length
      const changed = value.slice(0, at) + (character && character + value.slice(at + 1))
      expect(accepts({ ...sign('{}'), [header]: changed }, '{}')).toBe(changed === value)
    })
    await fc.assert(property, runs)
  })

  it('refuses arbitrary headers and bytes without throwing', async () => {
    const property = fc.property(noise, fc.uint8Array(), (text, rawBody) => {
      expect(source.verify({ headers: () => text, rawBody }, nowMs).ok).toBe(false)
    })
    await fc.assert(property, runs)
  })
})

it('adyen refuses arbitrary items, and a change to any signed field', async () => {
  const source = providers.adyen({ signingSecrets: [secret] })
  const accepts = (body) => source.verify(requestOf({}, JSON.stringify(body)), nowMs).ok
  const wrap = (item) => ({ notificationItems: [{ NotificationRequestItem: item }] })
  const fields = [
    'pspReference',
    'originalReference',
    'merchantAccountCode',
    'merchantReference',
    'eventCode',
    'success',
  ]
  const property = fc.property(
    fc.jsonValue(),
    fc.constantFrom(...fields),
    noise,
    (junk, field, text) => {
      const forged = wrap({ [field]: junk, amount: junk, additionalData: { hmacSignature: junk } })
      expect([junk, { notificationItems: junk }, wrap(junk), forged].some(accepts)).toBe(false)
      const signed = JSON.parse(
        source.sign({ body: JSON.stringify(wrap({ [field]: text })) }, 0).body,
      )
      expect(accepts(signed)).toBe(true)
      signed.notificationItems[0].NotificationRequestItem[field] += 'x'
      expect(accepts(signed)).toBe(false)
    },
  )
  await fc.assert(property, runs)
})

it('revenueCat accepts the exact Authorization value and no other', async () => {
  const source = providers.revenueCat({ signingSecrets: ['Bearer token'] })
  const accepts = (authorization) => source.verify(requestOf({ authorization }, '{}'), nowMs).ok
  expect(accepts('Bearer token')).toBe(true)
  const property = fc.property(noise, (text) => accepts(`Bearer token${text}`) === (text === ''))
  await fc.assert(property, runs)
})
