import { handle } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { BodyBudget } from '../../../src/engine/shared/body-budget.ts'
import { createProbe, probe } from '../../support/probe.ts'

it('ends a batch by the memory of its bodies, and keeps the order of the rest', async () => {
  const batches = new Map<string, string[]>()
  const note = handle('probe', 'large', async ({ event, db }) => {
    const [{ id }] = (await db.query('select txid_current() as id')).rows
    batches.set(id, [...(batches.get(id) ?? []), String(event['id'])])
  })
  const limits = { workBatchMs: 600_000, partitionsAheadDays: 3 }
  const bench = await createProbe({ workflows: [], handlers: [note], limits })
  onTestFinished(() => bench.close())
  const [objects, text] = [Array(140_000).fill({}), 'x'.repeat(1_000_000)]
  const bodies = { a: objects, b: objects, c: 1, d: text, e: text, f: text, g: text, h: text, i: 1 }
  for (const [id, note] of Object.entries(bodies)) await bench.deliver(probe('large', { id, note }))
  await bench.work()
  expect([...batches.values()].map((ids) => ids.join(''))).toEqual(['a', 'bcd', 'efghi'])
})

it('shares one limit among the batches of an instance', () => {
  const instance = {}
  const body = Buffer.from('{'.repeat(340_000))
  const budgets = Array.from({ length: 4 }, () => new BodyBudget(instance))
  expect(budgets.map((each) => each.take(body))).toEqual([true, true, true, false])
  budgets[0]?.release()
  expect(budgets[3]?.take(body)).toBe(true)
})
