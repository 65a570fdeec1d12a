/** The page of one finding, with its repairs, audit records and timeline. */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { ordersIn, unservedOf } from '../../monitoring/manual-deliveries/unserved.ts'
import { holdsReleasedBy } from '../../orders/checks/released-holds.ts'
import { releasedHolds } from '../findings/dismiss.ts'
import {
  findingView,
  handlerFails,
  isSeenByPasses,
  type FindingView,
} from '../findings/findings.ts'
import { repairsAbout, repairView, runsAt } from '../findings/reconciliation.ts'
import { actView } from '../ledger/views.ts'
import { flag, text, type View } from '../shared/columns.ts'
import { eventReference, reference, type Reference } from '../shared/reference.ts'
import { sideHookFails } from '../unserved/side-hook.ts'
import { actsAbout } from './order-record.ts'
import { timelineEntry } from './timeline-entry.ts'
import { timelineOf } from './timeline.ts'
import { findingSummary, summaryOf } from '../findings/summary.ts'
import { isSettled } from '../../base/core/finding-states.ts'
import { allKinds, conditionKinds } from '../../monitoring/registry/finding-kinds.ts'
import { recordOf } from '../../engine/workflow/kinds/kind.ts'
import { unfinishedOf } from '../../monitoring/manual-deliveries/dismissals.ts'

export const findingDetail = z.strictObject({
  finding: findingView,
  summary: findingSummary,
  /** The event that it is about, or that fails to record its payment. */
  event: reference.nullable(),
  repairs: z.array(repairView),
  acts: z.array(actView),
  /** The actions that its state and its kind permit. */
  allowed: z.array(z.enum(['repair', 'assign', 'dismiss'])),
  timeline: z.array(timelineEntry),
  /** The held orders that a dismissal would fulfill. */
  releases: releasedHolds,
  /** The orders of the paid sales that it is about, if they are not served. A dismissal does not stop those. */
  unserved: z.array(text),
  /** Set if it cannot be settled, and takes only a reminder of up to 31 days. It says what ends the problem. */
  needs_date: text.nullable(),
  /** Whether it is about a handler that has failed. */
  handler_fails: flag,
  /** The same for a hook that serves no sale, such as `refunded`. */
  hook_fails: flag,
})

export async function findingStory(
  db: Database,
  finding: FindingView,
): Promise<View<typeof findingDetail>> {
  const { finding_id: id, first_seen_at: first, closed_at: closed } = finding
  const moments = isSeenByPasses(finding) ? [first, ...(closed === null ? [] : [closed])] : []
  const live = finding.state === 'closed' ? [] : [finding]
  const sales = await unservedOf(db, live)
  const failing = finding.kind === 'paid_there' ? sales[0]?.events[0] : undefined
  const [summary, event, repairs, acts, runs, releases] = await Promise.all([
    summaryOf(db, finding),
    eventOf(db, finding.event_key ?? failing ?? null),
    repairsAbout(db, { orderId: null, findingIds: [id] }),
    actsAbout(db, [`finding:${id}`]),
    runsAt(db, moments),
    finding.kind === 'database_went_back' ? holdsReleasedBy(db, [id]) : [],
  ])
  const timeline = timelineOf({
    order: null,
    events: [],
    decisions: [],
    payments: [],
    effects: [],
    entitlements: [],
    operations: [],
    findings: [finding],
    acts,
    looks: [],
    answers: [],
    repairs,
    runs,
    omitted_decisions: 0,
  })
  return {
    finding,
    summary,
    event,
    repairs,
    acts,
    timeline,
    releases,
    unserved: ordersIn(sales),
    needs_date: (await unfinishedOf(db, live)).get(id)?.advice ?? null,
    handler_fails: finding.kind === 'dead_event' && (await handlerFails(db, finding.event_key)),
    hook_fails: finding.kind === 'dead_event' && (await sideHookFails(db, finding.event_key)),
    allowed: allowedIn(finding),
  }
}

async function eventOf(db: Database, key: string | null): Promise<Reference | null> {
  if (key === null) return null
  const [row] = await db.query<{ source: string; event_id: string }>({
    text: `select concat_ws(':', n.provider, n.provider_account, n.environment) as source, e.event_id
      from ${db.schema}inbox_events e join ${db.schema}sources n on n.source_id = e.source_id
      where e.event_key = $1::bigint`,
    values: [key],
  })
  return row === undefined ? null : eventReference(row)
}

/** A dismissed finding can still be repaired or assigned, and settled if it was only put off. A closed one allows no action. */
function allowedIn({
  state,
  kind,
  dismissed_until: until,
}: FindingView): View<typeof findingDetail>['allowed'] {
  if (state === 'closed') return []
  const repair = recordOf(allKinds, kind)?.repairs === null ? [] : (['repair'] as const)
  const isFinal = until === null || isSettled(until) || conditionKinds.includes(kind)
  return state === 'dismissed' && isFinal ? [...repair, 'assign'] : [...repair, 'assign', 'dismiss']
}
