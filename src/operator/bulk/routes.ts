/**
 * Bulk actions are planned first, so that the operator sees the targets, and started by typing
 * their number. The configuration may require a second operator's approval.
 */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { replayResults, replayResultsView } from '../events/failures.ts'
import { findingsWithIds } from '../findings/findings.ts'
import { withPresentTitles } from '../findings/present-words.ts'
import { readPurchases } from '../orders/purchases.ts'
import { text, type View } from '../shared/columns.ts'
import { confirmText } from '../shared/inputs.ts'
import { pageQuery, pageView } from '../shared/list.ts'
import { actionRoute, defineRoute, readRoute, type ApiRoute } from '../shared/route.ts'
import { bulkReason, planBody, type BulkWork } from './actions.ts'
import { approveBulk, cancelBulk, planBulk, rejectBulk, startBulk } from './lifecycle.ts'
import { wakeBulk } from './run.ts'
import {
  bulkItemView,
  bulkState,
  bulkView,
  listBulk,
  listBulkItems,
  readBulk,
  type BulkView,
} from './views.ts'

const bulkWithSample = bulkView.extend({
  /** The first targets; all of them are listed below `/items`. */
  sample: z.array(bulkItemView),
  /** For a replay: the current states of its events. `done` only counts those that were queued. */
  results: replayResultsView.nullable(),
})

const sampleSize = 20

async function withSample(db: Database, view: BulkView): Promise<View<typeof bulkWithSample>> {
  const { items } = await listBulkItems(db, view.bulk_id, { limit: sampleSize })
  const results = view.act === 'replay' ? await replayResults(db, { bulkId: view.bulk_id }) : null
  return { ...view, results, sample: items }
}

const params = z.strictObject({ bulk_id: z.uuid() })
const confirmedBody = z.strictObject({ reason: bulkReason, confirm: confirmText })

export const bulkRoutes: readonly ApiRoute[] = [
  readRoute({
    path: '/bulk',
    summary: 'List bulk actions, newest first.',
    shape: { query: pageQuery.extend({ state: bulkState.optional() }), answer: pageView(bulkView) },
    handle: ({ db }, { query }) => listBulk(db, query),
  }),
  readRoute({
    path: '/bulk/{bulk_id}',
    summary: "Get a bulk action's plan and progress.",
    shape: { params, answer: bulkWithSample },
    handle: async ({ db, parts }, { params: { bulk_id: id } }) => {
      const view = await readBulk(db, id)
      // of a console inside an app nobody else would go on with what a killed process has left
      if (view.state === 'running') wakeBulk(parts)
      return withSample(db, view)
    },
  }),
  readRoute({
    path: '/bulk/{bulk_id}/items',
    summary: "List a bulk action's targets and their results.",
    shape: {
      params,
      query: pageQuery.extend({ state: bulkItemView.shape.state.optional() }),
      /** `problem` has a problem's title and its payment. It is null for other targets. */
      answer: pageView(bulkItemView.extend({ problem: text.nullable() })),
    },
    handle: async ({ db, parts, identity }, { params: { bulk_id: id }, query }) => {
      await readBulk(db, id)
      const { items, next } = await listBulkItems(db, id, query)
      const ids = items.flatMap(({ reference }) =>
        reference?.kind === 'finding' ? reference.id : [],
      )
      const findings = await withPresentTitles(db, parts.config, await findingsWithIds(db, ids))
      const orders = findings.flatMap((each) => each.order_id ?? [])
      const purchaseOf = await readPurchases(db, parts.config.orders, orders, identity)
      const named = items.map((item) => {
        const found = findings.find((each) => each.finding_id === item.reference?.id)
        const words = [found?.title, found && purchaseOf(found.order_id).line]
        return { ...item, problem: words.filter(Boolean).join(' · ') || null }
      })
      return { items: named, next }
    },
  }),
  actionRoute({
    path: '/bulk',
    summary: 'Plan a bulk action and fix its targets, without running it.',
    shape: { body: planBody, answer: bulkWithSample },
    handle: async ({ db, parts }, { body, by }) => {
      const { bulk_id: bulkId, act, filter, details } = body
      const { bulkFrom } = parts.config.console.approval
      const request = {
        bulkId,
        work: { act, filter, details } as BulkWork,
        needsApproval: (targets: number) => bulkFrom !== null && targets >= bulkFrom,
      }
      return withSample(db, await planBulk(db, request, by))
    },
  }),
  actionRoute({
    path: '/bulk/{bulk_id}/start',
    summary: 'Start a bulk action that you planned. `confirm` is the number of targets.',
    shape: { params, body: confirmedBody, answer: bulkWithSample },
    handle: async ({ db, parts }, { params: { bulk_id: id }, body, by }) => {
      const started = await startBulk(db, id, { ...body, ...by })
      if (started.state === 'running') wakeBulk(parts)
      return withSample(db, started)
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/bulk/{bulk_id}/approve',
    permission: 'approve',
    summary: "Approve and run another operator's bulk action. `confirm` is the number of targets.",
    shape: { params, body: confirmedBody, answer: bulkWithSample },
    handle: async ({ db, parts }, { params: { bulk_id: id }, body, by }) => {
      const approved = await approveBulk(db, id, { ...body, ...by })
      wakeBulk(parts)
      return withSample(db, approved)
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/bulk/{bulk_id}/reject',
    permission: 'approve',
    summary: 'Reject a bulk action that awaits approval.',
    shape: { params, body: z.strictObject({ reason: bulkReason }), answer: bulkWithSample },
    handle: async ({ db }, { params: { bulk_id: id }, by }) =>
      withSample(db, await rejectBulk(db, id, by)),
  }),
  actionRoute({
    path: '/bulk/{bulk_id}/cancel',
    summary: 'Cancel the rest of a bulk action. Finished items are not undone.',
    shape: { params, body: z.strictObject({ reason: bulkReason }), answer: bulkWithSample },
    handle: async ({ db }, { params: { bulk_id: id }, by }) =>
      withSample(db, await cancelBulk(db, id, by)),
  }),
]
