import { describe, expect, it } from 'vitest'
import { exactJson } from '../../src/operator/shared/row-values.ts'

describe('exactJson', () => {
  it('keeps integers that a double cannot hold, and leaves every other number what it is', () => {
    const text =
      '{"amount": 9007199254740993, "less": -12345678901234567890, "sum": 0.30000000000000004, "tiny": 1e-7, "long": 1234567890123456.7, "safe": 9007199254740991, "id": "12345678901234567890", "said": "a \\" 99999999999999999 \\\\"}'
    expect(exactJson(text)).toEqual({
      amount: 9007199254740993n,
      less: -12345678901234567890n,
      sum: 0.1 + 0.2,
      tiny: 1e-7,
      long: Number('1234567890123456.7'),
      safe: Number.MAX_SAFE_INTEGER,
      id: '12345678901234567890',
      said: 'a " 99999999999999999 \\',
    })
    expect(exactJson(null)).toBeNull()
  })
})
