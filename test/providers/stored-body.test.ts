import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { readStoredBody } from '../../src/engine/inbox/stored-body.ts'
import {
  invoicePaid,
  stripeBody,
} from '../../src/testing/simulators/stripe/builders/stripe-events.ts'

const limits = { depth: 64, keys: 10_000 }
const bytes = (text: string): Buffer => Buffer.from(text)

function isDeeplyFrozen(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return true
  return Object.isFrozen(value) && Object.values(value).every(isDeeplyFrozen)
}

/** A body of two sizes: as it is, and so long that the other way of reading is taken. */
const sizes = (text: string): Buffer[] => [bytes(text), bytes(text + ' '.repeat(70_000))]

describe('readStoredBody', () => {
  it('reads what JSON.parse reads, frozen to its leaves', () => {
    for (const body of sizes(stripeBody(invoicePaid()))) {
      const read = readStoredBody(body, limits)
      expect(read).toEqual({ ok: true, value: JSON.parse(body.toString()) as unknown })
      expect(read.ok && isDeeplyFrozen(read.value)).toBe(true)
    }
  })

  it('agrees with JSON.parse about every value, whatever its size', async () => {
    const key = fc.string({ unit: 'binary', maxLength: 5 }).filter((each) => each !== '__proto__')
    const { any } = fc.letrec((tie) => ({
      any: fc.oneof(
        { maxDepth: 5 },
        fc.constant(null),
        fc.boolean(),
        fc.integer(),
        fc.string({ unit: 'binary', maxLength: 8 }),
        fc.array(tie('any'), { maxLength: 4 }),
        fc.dictionary(key, tie('any'), {
          maxKeys: 4,
          noNullPrototype: true,
        }),
      ),
    }))
    await fc.assert(
      fc.property(any, (value) => {
        const text = JSON.stringify(value)
        const expected = text.startsWith('{')
          ? { ok: true, value: JSON.parse(text) }
          : { ok: false, reason: 'not_object' }
        for (const body of sizes(text)) expect(readStoredBody(body, limits)).toEqual(expected)
      }),
    )
  })

  it('says why a body cannot be read', () => {
    const deep = (depth: number): string => `${'{"a":'.repeat(depth - 1)}{}${'}'.repeat(depth - 1)}`
    const wide = (keys: number): string =>
      JSON.stringify(Object.fromEntries(Array.from({ length: keys }, (_, n) => [n, 0])))
    const reason = (body: Uint8Array, given = limits): unknown => {
      const read = readStoredBody(body, given)
      return read.ok ? 'ok' : read.reason
    }
    for (const [text, expected] of [
      ['{', 'not_json'],
      ['', 'not_json'],
      ['{}{}', 'not_json'],
      ['[]', 'not_object'],
      ['null', 'not_object'],
      ['1', 'not_object'],
      [deep(64), 'ok'],
      [deep(65), 'too_deep'],
      [deep(5000), 'too_deep'],
      [`{"a":${'['.repeat(64)}${']'.repeat(64)}}`, 'too_deep'],
      ['['.repeat(1e6), 'too_deep'],
      [`{${'"a":1,'.repeat(20_000)}`, 'too_many_keys'],
      [`{"n":"${'\\'.repeat(1e6)}`, 'not_json'],
      [`{"n":${'-'.repeat(1e6)}}`, 'not_json'],
      [']}'.repeat(5e5), 'not_json'],
    ] as const) {
      for (const body of sizes(text))
        expect([text.length, reason(body)]).toEqual([text.length, expected])
    }
    for (const body of sizes(wide(20))) {
      expect(reason(body, { ...limits, keys: 20 })).toBe('ok')
      expect(reason(body, { ...limits, keys: 19 })).toBe('too_many_keys')
    }
    // A stray byte, a surrogate, an overlong form and UTF-16.
    for (const hex of ['7bff7d', '22eda08022', '22c0af22', 'fffe7b007d00'])
      expect(reason(Buffer.from(hex, 'hex'))).toBe('not_utf8')
    expect(reason(Buffer.from([0xef, 0xbb, 0xbf, 0x7b, 0x7d]))).toBe('not_json')
  })

  it.each([
    ['brackets and colons in strings', '{"a":"[[[{{{:::\\"[:","b\\\\":1}'],
    ['lone surrogates and NUL', '{"a":"\\ud800","\\u0000":"\\u0000"}'],
    ['names that JavaScript uses', '{"constructor":1,"toString":2}'],
  ])('reads %s as text', (_, text) => {
    for (const body of sizes(text))
      expect(readStoredBody(body, { depth: 1, keys: 2 })).toEqual({
        ok: true,
        value: JSON.parse(text),
      })
  })

  it('reads a view into a larger buffer and nothing around it', () => {
    const view = bytes('xx{"a":1}yy').subarray(2, -2)
    expect(readStoredBody(view, limits)).toEqual({ ok: true, value: { a: 1 } })
  })

  it('leaves members named __proto__ out, at any depth', () => {
    for (const body of sizes('{"__proto__":{"a":1},"b":[{"\\u005f_proto__":1,"c":2}]}')) {
      expect(readStoredBody(body, limits)).toEqual({ ok: true, value: { b: [{ c: 2 }] } })
    }
  })
})
