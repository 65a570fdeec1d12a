import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import {
  age,
  amount,
  count,
  encodeAmounts,
  fromRow,
  json,
  text,
  time,
} from '../../src/operator/shared/columns.ts'

const large = 9007199254740993n

describe('fromRow', () => {
  it('converts each column by its type, and drops the others', () => {
    const view = z.strictObject({
      at: time,
      times: count,
      age,
      amount: amount.nullable(),
      data: json,
    })
    const row = {
      at: new Date(0),
      times: '3',
      age: '-5',
      amount: `${large}`,
      data: `{"n":${large}}`,
      secret: 1,
    }
    expect(fromRow(view, row)).toEqual({
      at: '1970-01-01T00:00:00.000Z',
      times: 3,
      age: 0,
      amount: large,
      data: { n: large },
    })
  })

  it('reads null as 0 in a count, keeps it in a nullable column, and omits an optional one', () => {
    const view = z.strictObject({
      attempts: count,
      status: count.nullable(),
      paused_at: time.optional(),
    })
    expect(fromRow(view, { attempts: null, status: null, paused_at: null })).toStrictEqual({
      attempts: 0,
      status: null,
    })
  })

  it('names a column that the query forgot', () => {
    expect(() => fromRow(z.strictObject({ owner: text.nullable() }), {})).toThrow('column owner')
  })
})

describe('encodeAmounts', () => {
  it('turns amounts into text at any depth, and leaves stored JSON alone', () => {
    const view = z.strictObject({
      rows: z.array(z.strictObject({ amount, data: json }).nullable()),
    })
    expect(
      encodeAmounts(view, { rows: [{ amount: large, data: { amount: large } }, null] }),
    ).toEqual({ rows: [{ amount: `${large}`, data: { amount: large } }, null] })
  })
})
