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
import type { MadeEvent, ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import { wouldChange } from '../compare/judge-facts.ts'
import { judgeRecords, type CompareDeps, type JudgedOne } from '../compare/judge-records.ts'
import { mirrorDiffers } from '../compare/mirror-differs.ts'
import type { Discrepancy } from '../findings/discrepancy.ts'
import type { PreviewOutcome } from '../preview/preview.ts'
import { accountSource, type AccountSource } from '../provider/sources.ts'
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
  run: SourceRun,
  list: RecordList,
  { recovered, storable }: PageTarget,
  postpone: (createdAt: Date) => void,
): PreparePage {
  const { source, settledBefore } = run
  return async (records) => {
    // 1. Preview each record's events, and choose the needed ones.
    const accountsSource = await accountSource(deps.db, source, list.account)
    const judged = await judgeRecords(deps, accountsSource, records, settledBefore)
    const page = judged.map(withNeededPreviews)
    const neededPreviews = page.flatMap(({ needed }) => needed)
    const unchangedCount = page.filter(({ needed }) => needed.length === 0).length

    // 2. Note what must be looked at again. A record is held up if a backlog in the inbox may still change its order.
    for (const each of page) {
      noteForComparison(run, list, each)
      if (each.isHeldUp) postpone(each.record.createdAt)
    }
    const mirrorFindings = staleMirrorFindings(accountsSource, page)

    // 3. Let billing and `orders` drop the events that they must not recover, and add the follow-ups.
    const events = await storable(
      list,
      neededPreviews.map(({ made }) => made),
    )
    events.forEach(requireStorable)
    const followUps = await storable(list, followUpsOf(deps, run, list, records))

    // 4. Prepare the write. An event gets a finding only if its webhook was really lost.
    const arrivedIds = await idsWithArrivedWebhook(deps, neededPreviews)
    const findingFor = (event: MadeEvent): Discrepancy | null => {
      if (followUps.includes(event) || arrivedIds.has(event.eventId)) return null
      return mirrorFindings.get(event.eventId) ?? eventMissing(source, list, event)
    }
    return recovered.page(list, {
      events: [...events, ...followUps],
      findingFor,
      // In a run's statistics, `known` is the number of records that need no event.
      count: (injected) => ({ records: records.length, injected, known: unchangedCount }),
    })
  }
}

interface PreviewedRecord extends JudgedOne {
  /** The previews of those of its events that must be inserted. */
  readonly needed: readonly PreviewOutcome[]
}

function withNeededPreviews(judged: JudgedOne): PreviewedRecord {
  return { ...judged, needed: judged.previews.filter((preview) => isNeeded(preview, judged)) }
}

/** Tells the run's later comparison which payments the provider confirms, and whether to check the record again. */
function noteForComparison(
  { seen }: SourceRun,
  { account }: RecordList,
  { record, confirmed, discrepancies, needed }: PreviewedRecord,
): void {
  for (const id of confirmed) seen.confirm(account, id)
  if (discrepancies.length > 0 || needed.length > 0) seen.suspect(record)
}

/**
 * A *mirror* is an order that follows a provider's object, such as a subscription. If the two differ, the needed
 * event gets a finding about that, in place of the usual one. Returns those findings by event id.
 */
function staleMirrorFindings(
  source: AccountSource,
  page: readonly PreviewedRecord[],
): Map<string, Discrepancy> {
  const findings = new Map<string, Discrepancy>()
  for (const { record, needed } of page) {
    for (const preview of needed) {
      const finding = mirrorDiffers(source, record, preview)
      if (finding !== null) findings.set(preview.made.eventId, finding)
    }
  }
  return findings
}

/**
 * The records' *follow-ups*, which are events that a built-in workflow derives from a provider's, as `orders` does
 * from a paid checkout. Most are stored already, and are not inserted again. Those after `settledBefore` are left
 * out, because their webhooks may still be on the way.
 */
function followUpsOf(
  { registry: { followUps } }: CompareDeps,
  { source, settledBefore }: SourceRun,
  { account }: RecordList,
  records: readonly ProviderRecord[],
): MadeEvent[] {
  if (!followUps) return []
  return records
    .flatMap((record) => source.source.records.eventsOf(record))
    .filter(({ occurredAt }) => occurredAt !== null && occurredAt < settledBefore)
    .flatMap((event) => followUps.of({ name: source.name, account }, event) ?? [])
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
  const { eventKey, look: mirrorFetch, outcome, orderExists } = preview
  // It is in the inbox already.
  if (eventKey !== null) return false
  // Its order is a mirror, which is decided from a fetch of the object, and not from the event.
  if (mirrorFetch !== null) return needsFetch(preview, mirrorFetch.isSeen)
  // It would change the ledger.
  if (wouldChange(preview)) return true
  // Another stored event has already had the same result.
  if (isResultRecorded(preview)) return false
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
  const { outcome, orderExists } = preview
  if (isResultRecorded(preview)) return false
  // The object's state is unknown, or differs from the order's.
  if (!showsObject || wouldChange(preview)) return true
  // An event that waits for its order or customer must be in the inbox, so that linking the customer can wake it.
  if (outcome?.kind !== 'deferred') return false
  const waitsForCustomer = (outcome.wait?.customers ?? []).length > 0
  return orderExists || waitsForCustomer
}

/** Whether the same contradiction, wait, failure or fetch is already recorded under another event. */
function isResultRecorded({ known }: PreviewOutcome): boolean {
  return known
}
