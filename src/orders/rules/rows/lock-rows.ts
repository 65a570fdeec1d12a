/** Locks and reads the rows of a batch's orders, before anything is decided about them. */
import {
  orderScope,
  scopeSql,
  untracedMsSql,
  type Untraced,
} from '../../../ledger/hand-deliveries.ts'
import { isHeldFor } from '../held-reasons.ts'
import { storable } from '../../../postgres/storable-text.ts'
import { describeDatabaseError } from '../../../postgres/sqlstate.ts'
import {
  blockedNote,
  NotYet,
  type BuiltInSql,
  type Lookup,
  type LookupInput,
} from '../../../workflow/built-in.ts'
import type { AnyEvent } from '../../../workflow/workflow.ts'
import { noHistory, readHistories, type RequestHistory } from '../requests/history.ts'
import { requestJsonSql, type OpenRequest } from '../requests/open.ts'
import { hasReturns, idsOf, type Report } from '../route/read-report.ts'
import type { HoldNote } from '../hooks/hold.ts'
import { capturedName, saleName } from '../route/find-order.ts'
import { isBrokenQuery, type AppRow } from './app-rows.ts'
import type { OrdersSetup } from '../options/setup.ts'
import type { OrderDismissal } from '../decide/dismissals.ts'
import type { SameSources } from '../facts/fact-data.ts'
import { twinsSql } from '../route/own-sources.ts'

/** What a decision knows besides its order and its event. */
export interface RowContext {
  readonly row: AppRow | undefined
  /** Those of the order's requests that have not ended. They are read under the row's lock. */
  readonly requests: readonly OpenRequest[]
  readonly history: RequestHistory
  readonly sourceId: number
  /** The groups of the shop's sources in which the same id is the same payment. */
  readonly twins: SameSources
  /** Those that have reported the same id for this order. `route/twins.ts` sets it. */
  readonly sameSources?: SameSources
  /** When `orders` first started. */
  readonly startedMs: number
  /** How long ago the event arrived. Infinite outside a worker, where nothing can wait. */
  readonly ageMs: number
  /** Events about the payment, such as a refund, arrived before it and wait for it. */
  readonly isAwaited: boolean
  /** Another event of this order is ready, and is decided after this one. */
  readonly isFollowed: boolean
  /** False in a repair or a preview. */
  readonly isBatch: boolean
  /** The periods whose commits the database has lost, from and to, in milliseconds. */
  readonly lostPeriods: readonly (readonly [number, number])[]
  /** An operator has dismissed a finding whose advice is to serve the buyer by hand. */
  readonly wasDismissed: boolean
  /** The held payments for which an operator chose `keep`, which can mean that they have served the buyer. */
  readonly keptPayments: readonly string[]
  /**
   * Set if an operator has named the order, its sale or a payment as delivered by hand. That covers a payment which was
   * made before this time, and the time is infinite for most answers.
   */
  readonly answeredUntilMs?: number | undefined
  /** Set in a batch while an answer names a checkout of this provider whose payment is unknown. */
  readonly untraced?: Untraced | undefined
  readonly dismissals: readonly OrderDismissal[]
  /** The holds of the hooks that this event has already run. */
  readonly holds: readonly HoldNote[]
  /** A hook of this event timed out while another connection waited for one of its locks. */
  readonly wasBlocked: boolean
}

/** Only a deploy or a migration of the app repairs its query. */
const brokenQueryMs = 5000

export function rowLookup(
  setup: OrdersSetup,
  reportOf: (event: AnyEvent) => Report,
): Lookup<AnyEvent> {
  const { rows } = setup
  const twins = twinsSql(setup)
  const lookup: Lookup<AnyEvent> = async (sql, inputs, purpose) => {
    const isBatch = purpose === 'batch'
    const ids = inputs.map(({ orderId }) => orderId)
    const selected = await rows.select(sql, ids)
    // They run in this order, in one round trip.
    const [locked, read, found] = await Promise.all([
      purpose === 'preview' ? new Set(ids) : selected.lock(isBatch ? 'skip' : 'wait'),
      readSurroundings(sql, inputs, reportOf, twins, purpose === 'preview' ? '' : 'for key share'),
      selected.read(),
    ])
    const { nowMs, startedMs, awaited, requests, asking, dismissed, lostPeriods } = read
    const keys = inputs.map(({ key }) => key)
    const histories = asking.length > 0 ? await readHistories(sql, setup, asking, keys) : undefined
    // After a rollback or an outage, a payment and its later refund can be ready at once.
    const isOld = (event: AnyEvent): boolean => nowMs - sinceMs(event, reportOf) > 3_600_000
    const following = await Promise.all(
      inputs.map(async ({ event, orderId, readyEvents }, index) => {
        const matters =
          isOld(event) ||
          read.paused.includes(orderId) ||
          requests.some(({ order }) => order === orderId)
        const later = inputs.filter((each, at) => at > index && each.orderId === orderId)
        const others = matters && read.hasOthers ? await readyEvents?.() : undefined
        return [...later.map((each) => each.event), ...(others ?? [])]
      }),
    )
    const isReturn = (event: AnyEvent): boolean => {
      const { payment } = reportOf(event)
      return payment !== null && hasReturns(payment)
    }
    return inputs.map(({ event, orderId, sourceId, notes }, index): RowContext | 'leave' => {
      // The first batch of a process was routed before the type of the ids was known.
      if (isBatch && rows.canonical(orderId) !== orderId) return 'leave'
      // The hook of an order's first event may change the row, so the next one must read it again.
      const isUnsure = !locked.has(orderId) || ids.indexOf(orderId) < index
      if (isBatch && found.has(orderId) && isUnsure) return 'leave'
      if (isBatch && rows.derives && ids.indexOf(orderId) < index) return 'leave'
      const next = following[index] ?? []
      const answeredMs = isBatch ? read.untracedMs[index] : null
      return {
        row: locked.has(orderId) ? found.get(orderId) : undefined,
        requests: requests.filter(({ order }) => order === orderId),
        history: histories?.get(orderId) ?? noHistory,
        sourceId,
        twins: read.twins,
        startedMs,
        ageMs: isBatch ? nowMs - sinceMs(event, reportOf) : Infinity,
        isAwaited: isBatch && (awaited.includes(index) || (isOld(event) && next.some(isReturn))),
        isFollowed: isBatch && next.length > 0,
        isBatch,
        lostPeriods,
        wasDismissed: dismissed.includes(orderId),
        keptPayments: read.kept.flatMap(({ order, evidence: { reason, payments = '' } }) =>
          order === orderId && !isHeldFor(reason, 'earlierDeposit') ? payments.split(', ') : [],
        ),
        answeredUntilMs: answeredUntilMs(read.answers, orderId),
        untraced: answeredMs ? { answeredMs, eventAgeMs: nowMs - +event.receivedAt } : undefined,
        dismissals: read.dismissals.filter(({ order }) => order === orderId),
        holds: notes.filter((note) => note !== blockedNote) as HoldNote[],
        wasBlocked: notes.includes(blockedNote),
      }
    })
  }
  return (sql, inputs, purpose) => {
    const wasReadable = rows.isReadable
    return lookup(sql, inputs, purpose).catch((error: unknown) => {
      if (purpose !== 'batch' || !isBrokenQuery(error)) throw error
      // The first failure may be a new type of the id, which the next attempt reads.
      const message = `orders.rows failed, so orders wait: ${describeDatabaseError(error)}`
      throw new NotYet(message, wasReadable ? 0 : brokenQueryMs)
    })
  }
}

function answeredUntilMs(answers: Surroundings['answers'], orderId: string): number | undefined {
  const own = answers.filter(({ order }) => order === orderId)
  return own.length === 0 ? undefined : Math.max(...own.map(({ untilMs }) => untilMs ?? Infinity))
}

/** A recovered payment is not new, so its row has had time to commit. */
function sinceMs(event: AnyEvent, reportOf: (event: AnyEvent) => Report): number {
  const { paidAt } = (event.synthetic && reportOf(event).payment) || {}
  return Math.min(event.receivedAt.getTime(), paidAt?.getTime() ?? Infinity)
}

interface Surroundings extends Pick<
  RowContext,
  'startedMs' | 'requests' | 'lostPeriods' | 'dismissals' | 'twins'
> {
  readonly nowMs: number
  /** Whether more events are ready than the inputs. */
  readonly hasOthers: boolean
  /** The orders whose fulfillment may be waiting for their next event. */
  readonly paused: readonly string[]
  /** The indexes of the inputs for whose payment other events wait. */
  readonly awaited: readonly number[]
  /** The orders that have ever had a request. */
  readonly asking: readonly string[]
  readonly dismissed: readonly string[]
  readonly answers: readonly { order: string; untilMs: number | null }[]
  /** For each input. It is empty if no answer was ever given. */
  readonly untracedMs: readonly (number | null)[]
  readonly kept: readonly { order: string; evidence: { reason?: string; payments?: string } }[]
}

/**
 * A promotion that may have lost nothing counts as a loss until its finding is dismissed. A period starts a second
 * early, because providers give whole seconds. A finding from before its sale had an order is found through its lines.
 * Taking back a delivery by hand waits for `deliveryLock`, and then finds the fulfillment that this decision records.
 */
async function readSurroundings(
  sql: BuiltInSql,
  inputs: readonly LookupInput<AnyEvent>[],
  reportOf: (event: AnyEvent) => Report,
  twins: string,
  deliveryLock: string,
): Promise<Surroundings> {
  const s = sql.schema
  const [read] = await sql.query<{ found: string }>({
    text: `select json_build_object('nowMs', extract(epoch from now()) * 1000,
      'startedMs', extract(epoch from coalesce((select recorded_at from ${s}earlier_paid_rows where bucket = -1), now())) * 1000,
      'awaited', array(select k.place - 1 from unnest($1::integer[], $2::text[]) with ordinality as k(source_id, name, place)
        where exists (select from ${s}inbox_waits w
          where w.kind = '${capturedName}' and w.source_id = k.source_id and w.name = k.name offset 0)),
      'hasOthers', (select max(event_key) is not null from ${s}inbox_ready where event_key <> all ($4::bigint[])),
      'paused', array(select order_id from ${s}orders where order_id = any ($3::text[]) and state || '' = 'processing'),
      'requests', array(select ${requestJsonSql(s)} from ${s}order_requests r
        where r.order_id = any ($3::text[]) and r.due_at is not null order by r.sequence),
      'twins', array(select to_json(ids) from (${twins}) t),
      'asking', array(select distinct order_id from ${s}order_requests where order_id = any ($3::text[])),
      'dismissed', array(select order_id from ${s}findings
        where order_id = any ($3::text[]) and kind in ('payment_held', 'unexplained_money') and dismissed_until is not null
        union all select k.id from unnest($1::integer[], $2::text[], $3::text[]) as k(source_id, payment, id)
        cross join lateral (
          select finding_id from ${s}takings_lines l where l.source_id = k.source_id and l.id = any (array[k.id,
            (select invoice from ${s}takings_objects o where o.source_id = k.source_id and o.object_id = k.id)])
          union all select finding_id from ${s}takings_lines l where l.source_id = k.source_id and l.payments[1] = any (
            k.payment || array(select payment_id from ${s}ledger_payments p where p.order_id = k.id)) offset 0) l
        where exists (select from ${s}findings f where f.finding_id = l.finding_id and f.dismissed_until is not null offset 0)),
      'answers', array(select json_build_object('order', k.id, 'untilMs', extract(epoch from h.covers_before) * 1000)
        from unnest($1::integer[], $3::text[], $5::text[]) as k(source_id, id, objects) cross join lateral (
          select covers_before from ${s}hand_deliveries hand where hand.scope = any (array['${orderScope}', ${scopeSql(s, 'k.source_id')}])
            and hand.object_id = any (k.id || array(select json_array_elements_text(k.objects::json)) || array(
              select name from ${s}order_names where order_id = k.id and kind || '' in ('${capturedName}', '${saleName}')))
            and (hand.scope <> '${orderScope}' or hand.object_id = k.id) offset 0 ${deliveryLock}) h
        where (select max(marked_at) from ${s}hand_deliveries) is not null),
      'untracedMs', array(select ${untracedMsSql(s, scopeSql(s, 'k.source_id'))} from unnest($1::integer[]) with ordinality as k(source_id, place)
        where (select max(marked_at) from ${s}hand_deliveries) is not null order by k.place),
      'kept', array(select json_build_object('order', order_id, 'evidence', coalesce(dismissed_evidence, evidence)) from ${s}findings f
        where order_id = any ($3::text[]) and kind in ('payment_held', 'payment_without_order')
          and exists (select from ${s}repairs r where r.finding_id = f.finding_id and r.plan ->> 'choice' = 'keep' offset 0)),
      'dismissals', array(select json_build_object('order', order_id, 'kind', kind, 'state', state, 'evidence', dismissed_evidence) from ${s}findings
        where order_id = any ($3::text[]) and kind in ('payment_held', 'refund_failed', 'refund_excess') and dismissed_until > now()),
      'lostPeriods', array(select json_build_array(coalesce(extract(epoch from known_until) - 1, 0) * 1000, extract(epoch from noticed_at) * 1000)
        from ${s}incarnations where lost is not null
          and (lost or exists (select from ${s}findings where kind = 'database_went_back' and state in ('open', 'repairing')))))::text as found`,
    values: [
      inputs.map(({ sourceId }) => sourceId),
      inputs.map(({ event }) => reportOf(event).payment?.id ?? null),
      inputs.map(({ orderId }) => orderId),
      inputs.map(({ key }) => String(key)),
      inputs.map(({ event }) => storable(JSON.stringify(idsOf(reportOf(event))))),
    ],
    repeated: true,
  })
  return JSON.parse(String(read?.found)) as Surroundings
}
