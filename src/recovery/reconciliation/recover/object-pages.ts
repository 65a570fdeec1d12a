/**
 * Recovers lost webhooks from a provider's lists of objects, such as its payments. For each page of such a list:
 *
 * 1. Each object (a *record*) is turned into the events that its webhooks would have carried.
 * 2. Those events are *previewed*, which means decided in memory against the ledger.
 * 3. `isNeeded` chooses those to insert. Mostly, they are the ones that would change the ledger.
 *
 * For example, a listed payment has a refund that its order lacks. The preview of the payment's event changes
 * nothing, but that of the refund's does. So only the refund's is inserted, with a finding about its lost webhook.
 */
import type { MadeEvent } from '../../../engine/workflow/provider-reads/records.ts'
import { wouldChange } from '../compare/judge-facts.ts'
import { judgeRecords, type CompareDeps, type JudgedOne } from '../compare/judge-records.ts'
import { mirrorDiffers } from '../compare/mirror-differs.ts'
import type { Discrepancy } from '../findings/discrepancy.ts'
import type { PreviewOutcome } from '../preview/preview.ts'
import { accountSource } from '../provider/sources.ts'
import type { PreparePage, RecordList } from '../scan/page.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import type { PageTarget } from './event-pages.ts'
import { eventMissing } from './recovered-events.ts'
import { requireStorable } from './storable-event.ts'

/**
 * Returns the function that the scan calls with each page.
 *
 * @param postpone makes a later run list a record again
 */
export function objectPages(
  deps: CompareDeps,
  { source, seen, settledBefore }: SourceRun,
  list: RecordList,
  { recovered, storable }: PageTarget,
  postpone: (createdAt: Date) => void,
): PreparePage {
  return async (records) => {
    const accountsSource = await accountSource(deps.db, source, list.account)

    const neededPreviews: PreviewOutcome[] = []
    // A *mirror* is an order that follows a provider's object, such as a subscription. If the two differ, the
    // event gets a finding about that, in place of the usual one. This has those findings by event id.
    const staleMirrors = new Map<string, Discrepancy>()
    // The number of records that need no event.
    let unchangedCount = 0

    // 1. Preview each record's events, and collect the needed ones.
    for (const judged of await judgeRecords(deps, accountsSource, records, settledBefore)) {
      const { record } = judged
      const needed = judged.previews.filter((preview) => isNeeded(preview, judged))

      // Note for the run's later comparison which ids agree with the ledger, and which records it must check again.
      for (const id of judged.confirmed) seen.confirm(list.account, id)
      if (judged.discrepancies.length > 0 || needed.length > 0) seen.suspect(record)
      // A backlog in the inbox may still change this record's order, so it cannot be judged yet.
      if (judged.isHeldUp) postpone(record.createdAt)

      if (needed.length === 0) unchangedCount++
      for (const preview of needed) {
        neededPreviews.push(preview)
        const mirrorFinding = mirrorDiffers(accountsSource, record, preview)
        if (mirrorFinding !== null) staleMirrors.set(preview.made.eventId, mirrorFinding)
      }
    }

    // 2. Let billing and `orders` drop the events that they must not recover.
    const events = await storable(
      list,
      neededPreviews.map(({ made }) => made),
    )
    events.forEach(requireStorable)

    // 3. Add the *follow-ups*, which are events that a built-in workflow derives from a provider's, as `orders`
    //    does from a paid checkout. Most are stored already, and are not inserted again. Those after
    //    `settledBefore` are left out, because their webhooks may still be on the way.
    const { followUps } = deps.registry
    const followUpEvents = (followUps ? records : [])
      .flatMap((record) => source.source.records.eventsOf(record))
      .filter(({ occurredAt }) => occurredAt !== null && occurredAt < settledBefore)
      .flatMap((event) => followUps?.of({ name: source.name, account: list.account }, event) ?? [])
    const storableFollowUps = await storable(list, followUpEvents)

    // 4. Prepare the write. An event gets a finding only if its webhook was really lost.
    const arrivedIds = await idsWithArrivedWebhook(deps, neededPreviews)
    const wasLost = (event: MadeEvent): boolean =>
      !storableFollowUps.includes(event) && !arrivedIds.has(event.eventId)
    return recovered.page(list, {
      events: [...events, ...storableFollowUps],
      findingFor: (event) =>
        wasLost(event)
          ? (staleMirrors.get(event.eventId) ?? eventMissing(source, list, event))
          : null,
      count: (injected) => ({ records: records.length, injected, known: unchangedCount }),
    })
  }
}

/** The ids of those needed events whose webhook did arrive, but has failed, was rejected or had to wait. */
async function idsWithArrivedWebhook(
  { db }: CompareDeps,
  neededPreviews: readonly PreviewOutcome[],
): Promise<Set<string>> {
  if (neededPreviews.length === 0) return new Set()
  const s = db.schema

  // $1: the ids of the events' orders. `offset 0` makes the planner look each row up by its key.
  const rows = await db.query<UnappliedWebhook>({
    text: `select unapplied.order_id, stored.event_type, unapplied.has_waited
      from (
          -- Failed permanently.
          select event_key, order_id, false as has_waited
          from ${s}inbox_dead
          union all
          -- Failed, and will be retried.
          select event_key, order_id, false
          from ${s}inbox_delayed
          union all
          -- Rejected (contradicted), or had to wait. If that decision has recorded its payment, it does not count:
          -- the needed event is then about a second payment, whose webhook was really lost.
          select event_key, order_id, kind = 'deferred'
          from ${s}ledger_decisions d
          where kind in ('contradicted', 'deferred')
            and not exists (select from ${s}ledger_payments p where p.decision_id = d.decision_id offset 0)
        ) unapplied,
        lateral (
          select event_type, via
          from ${s}inbox_events
          where event_key = unapplied.event_key
          offset 0
        ) stored
      where unapplied.order_id = any ($1::text[])
        and stored.via = 'webhook'`,
    values: [neededPreviews.flatMap(({ orderId }) => orderId ?? [])],
  })

  const arrived = neededPreviews.filter((preview) => rows.some((row) => isWebhookOf(preview, row)))
  return new Set(arrived.map(({ made }) => made.eventId))
}

/** A webhook that has arrived, but has not changed the ledger. */
interface UnappliedWebhook {
  readonly order_id: string
  readonly event_type: string
  /** True if it had to wait for another event, and false if it has failed or was rejected. */
  readonly has_waited: boolean
}

/** Whether this webhook reported the same change as the previewed event (`made`). */
function isWebhookOf(
  { orderId, made, outcome }: PreviewOutcome,
  webhook: UnappliedWebhook,
): boolean {
  if (webhook.order_id !== orderId) return false
  if (!webhook.has_waited) return webhook.event_type === made.eventType

  // The types of two waiting events may differ: a listed refund becomes `refund.updated`, while its webhook was
  // `refund.created`.
  const wouldWaitToo = outcome?.kind === 'deferred'
  return wouldWaitToo && kindOfObject(webhook.event_type) === kindOfObject(made.eventType)
}

/** Turns `refund.created` into `refund`. */
function kindOfObject(eventType: string): string {
  return eventType.replace(/\.[^.]*$/, '')
}

/** Whether the previewed event (`made`) must be inserted. The first rule that applies decides. */
function isNeeded(preview: PreviewOutcome, { mended: correctedIds }: JudgedOne): boolean {
  const { eventKey, look: mirrorFetch, outcome, known: isResultRecorded, orderExists } = preview
  // It is in the inbox already.
  if (eventKey !== null) return false
  // Its order is a mirror, which is decided from a fetch of the object, and not from the event.
  if (mirrorFetch !== null) return needsFetch(preview, mirrorFetch.isSeen)
  // It would change the ledger.
  if (wouldChange(preview)) return true
  // Another stored event has already had the same result.
  if (isResultRecorded) return false
  // Its handler fetches data first, so a preview cannot tell whether it changes anything.
  if (preview.needsFacts) return true
  // It would wait for another event. That is worth storing only for an order that is this app's.
  if (outcome?.kind === 'deferred') return orderExists
  // It is a corrected version of a dead event, and would not die itself. Its decision resolves the dead one.
  const wouldSurvive = outcome !== null && outcome.kind !== 'dead'
  return correctedIds.has(preview.made.eventId) && wouldSurvive
}

/**
 * Whether to insert an event that makes a mirror fetch its object.
 *
 * @param showsObject false if the record only names the object, as an invoice names its subscription
 */
function needsFetch(preview: PreviewOutcome, showsObject: boolean): boolean {
  const { outcome, known: isResultRecorded, orderExists } = preview
  if (isResultRecorded) return false
  // The object's state is unknown, or differs from the order's.
  if (!showsObject || wouldChange(preview)) return true
  // An event that waits for its order or customer must be in the inbox, so that linking the customer can wake it.
  if (outcome?.kind !== 'deferred') return false
  const waitsForCustomer = (outcome.wait?.customers ?? []).length > 0
  return orderExists || waitsForCustomer
}
