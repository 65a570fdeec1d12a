/** The API's forms of an answer and of its question, and the list of answers. */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { flag, text, time, type View } from '../shared/columns.ts'

export const answerChoices = z.strictObject({
  undo: flag.optional(),
  unknown: flag.optional(),
  rest: flag.optional(),
  given: z.record(z.string().max(255), z.int().min(0)).optional(),
  myself: flag.optional(),
  handler: flag.optional(),
})

export const answerResult = z.strictObject({ sales: z.array(text), notes: z.array(text) })

export const deliveryQuestion = z.strictObject({
  feature: z.enum(['orders', 'billing', 'handlers']),
  refusal: text.nullable(),
  unsent_calls: z.array(z.strictObject({ operation_id: text, dead: flag })),
  unknown: flag,
  granted: flag,
  handlers: z.array(text),
  gives: z.array(text).nullable(),
  credits: z.array(text),
  manual_grants: z.array(text).nullable(),
  refunded: flag,
})

export const deliveredSale = z.strictObject({ sale: text, marked_at: time })

/** Newest first. */
export async function listDelivered(
  db: Database,
  limit: number,
): Promise<View<typeof deliveredSale>[]> {
  const rows = await db.query<{ sale: string; at: string }>({
    text: `select sale, to_json(min(marked_at)) #>> '{}' as at from ${db.schema}hand_deliveries where object_id = sale
      group by sale order by min(marked_at) desc, sale limit $1`,
    values: [limit],
  })
  return rows.map(({ sale, at }) => ({ sale, marked_at: new Date(at).toISOString() }))
}
