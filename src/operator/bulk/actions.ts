/** What a bulk action can do, and the filters that select its targets. */
import { z } from 'zod'
import type { View } from '../shared/columns.ts'
import { idText, timeInput } from '../shared/inputs.ts'

const at = timeInput.nullable().default(null)

const named = idText.nullable().default(null)

/** Shorter than the reason of a single action, because each target's audit record includes it. */
export const bulkReason = z.string().trim().min(3).max(1900)

const eventFilter = z.strictObject({
  states: z
    .array(z.enum(['dead', 'ignored', 'deferred', 'delayed']))
    .min(1)
    .max(4)
    .default(['dead']),
  types: z.array(idText).max(50).default([]),
  source: named,
  /** Leaves out dead events that died earlier. */
  failed_since: timeInput.optional(),
  /** An `error` of `GET /failures`. */
  error: z.string().max(1000).optional(),
  /** Includes the dead events whose problem is settled. */
  include_settled: z.boolean().optional(),
  /** Received at this moment or later, and before that one. */
  from: at,
  to: at,
})

const operationFilter = z.strictObject({
  states: z
    .array(z.enum(['dead', 'uncertain']))
    .min(1)
    .max(2)
    .default(['dead']),
  destination: named,
  order_id: named,
  /** Recorded at this moment or later, and before that one. */
  from: at,
  to: at,
})

const findingFilter = z.strictObject({
  states: z
    .array(z.enum(['open', 'repairing', 'dismissed']))
    .min(1)
    .max(3)
    .default(['open']),
  kind: named,
  class: z.enum(['lag', 'contradiction']).nullable().default(null),
  owner: named,
  order_id: named,
  overdue: z.boolean().default(false),
})

/** The client chooses the id, so that a repeated request creates one plan. */
const common = { bulk_id: z.uuid(), reason: bulkReason }

const nothing = z.strictObject({}).default({})

function planOf<Act extends string, Filter extends z.ZodType, Details extends z.ZodType>(
  act: Act,
  filter: Filter,
  details: Details,
) {
  return z.strictObject({ ...common, act: z.literal(act), filter, details })
}

/** Null: what each kind of finding suggests. */
const choice = z
  .enum(['provider', 'restore', 'accept', 'delivered', 'keep'])
  .nullable()
  .default(null)

export const planBody = z.discriminatedUnion('act', [
  planOf('replay', eventFilter, nothing),
  planOf('retry', operationFilter, nothing),
  planOf('discard', operationFilter, nothing),
  planOf('assign', findingFilter, z.strictObject({ owner: z.string().trim().min(1).max(200) })),
  // Without a date, the problems are settled, and those about a condition are left out.
  planOf('dismiss', findingFilter, z.strictObject({ until: timeInput.optional() })),
  planOf('repair', findingFilter, z.strictObject({ choice })),
])

export type BulkEvents = View<typeof eventFilter>
export type BulkOperations = View<typeof operationFilter>
export type BulkFindings = View<typeof findingFilter>

type WorkOf<Plan> = Plan extends unknown ? Omit<Plan, keyof typeof common> : never

/** An action with its filter and details. */
export type BulkWork = WorkOf<View<typeof planBody>>

/** A target, as it stood when it was planned. */
export interface BulkTarget {
  /** `event:12`, `operation:<uuid>`, `finding:<uuid>`: as the record of acts names it. */
  readonly target: string
  readonly was: string
}

/** More targets than this are refused: a filter that catches everything is likelier a mistake. */
export const mostTargets = 20_000
