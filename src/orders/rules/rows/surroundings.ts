/** Reads what a decision needs beside its order and its row, such as requests, dismissals and deliveries by hand. */
import { orderScope, scopeSql, untracedMsSql } from '../../../engine/ledger/hand-deliveries.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import type {
  BuiltInSql,
  LookupInput,
  LookupPurpose,
} from '../../../engine/workflow/define/built-in.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import type { OrderDismissal } from '../decide/dismissals.ts'
import type { SameSources } from '../facts/fact-data.ts'
import type { LostPeriod } from '../facts/lost-periods.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { readHistories, type RequestHistory } from '../requests/history.ts'
import { requestJsonSql, type OpenRequest } from '../requests/open.ts'
import { capturedName, saleName } from '../route/find-order.ts'
import { twinsSql } from '../route/own-sources.ts'
import { idsOf, type Report } from '../route/read-report.ts'

/** What every decision reads. */
interface Common {
  readonly nowMs: number
  readonly startedMs: number
  /** Whether more events are ready than the inputs. */
  readonly hasOthers: boolean
  /** The orders whose fulfillment may be waiting for their next event. */
  readonly paused: readonly string[]
  /** The indexes of the inputs for whose payment other events wait. */
  readonly awaited: readonly number[]
  /** The orders with a dismissed finding from before their sale had an order. */
  readonly dismissedAsSale: readonly string[]
  readonly lostPeriods: readonly LostPeriod[]
  /** False only if every list of {@link Rare} is empty. */
  readonly hasRare: boolean
}

/** What most orders of most shops lack. */
interface Rare {
  readonly requests: readonly OpenRequest[]
  /** The orders that have ever had a request. */
  readonly asking: readonly string[]
  readonly twins: SameSources
  readonly dismissed: readonly string[]
  readonly answers: readonly { order: string; untilMs: number | null }[]
  /** For each input. It is empty if no answer was ever given. */
  readonly untracedMs: readonly (number | null)[]
  readonly kept: readonly { order: string; evidence: { reason?: string; payments?: string } }[]
  readonly dismissals: readonly OrderDismissal[]
}

const nothingRare: Rare = {
  requests: [],
  asking: [],
  twins: [],
  dismissed: [],
  answers: [],
  untracedMs: [],
  kept: [],
  dismissals: [],
}

export interface Surroundings extends Common, Rare {
  readonly histories: ReadonlyMap<string, RequestHistory> | undefined
}

type Read = (
  sql: BuiltInSql,
  inputs: readonly LookupInput<AnyEvent>[],
  purpose: LookupPurpose,
) => Promise<Surroundings>

/**
 * The reader sends its first round trip at once. PostgreSQL starts every node of a plan even if it finds nothing, so a
 * backlog leaves the rare part out until an order needs it. That order then takes another round trip.
 */
export function surroundingsReader(
  setup: OrdersSetup,
  reportOf: (event: AnyEvent) => Report,
): Read {
  const statementOf = (...parts: string[]): string =>
    `select json_build_object(${[commonSql(setup.schema), ...parts].join(', ')})::text as found`
  const common = statementOf()
  const whole = statementOf(rareSql(setup, 'for key share'))
  const wholeUnlocked = statementOf(rareSql(setup, ''))
  let expectsRare = true
  return async (sql, inputs, purpose) => {
    const keys = inputs.map(({ key }) => key)
    const values = [
      inputs.map(({ sourceId }) => sourceId),
      inputs.map(({ event }) => reportOf(event).payment?.id ?? null),
      inputs.map(({ orderId }) => orderId),
      keys.map(String),
    ]
    const readWhole = (): Promise<Common & Rare> => {
      const objects = inputs.map(({ event }) => storable(JSON.stringify(idsOf(reportOf(event)))))
      return readJson(sql, purpose === 'preview' ? wholeUnlocked : whole, [...values, objects])
    }
    const readCommonFirst = async (): Promise<Common & Rare> => {
      const found = await readJson<Common>(sql, common, values)
      return found.hasRare ? readWhole() : { ...found, ...nothingRare }
    }
    const read = await (expectsRare ? readWhole() : readCommonFirst())
    expectsRare = read.hasRare || !read.hasOthers
    const { asking } = read
    const histories = asking.length > 0 ? await readHistories(sql, setup, asking, keys) : undefined
    return { ...read, histories }
  }
}

async function readJson<T>(sql: BuiltInSql, text: string, values: readonly unknown[]): Promise<T> {
  const [read] = await sql.query<{ found: string }>({ text, values, repeated: true })
  return JSON.parse(String(read?.found)) as T
}

/**
 * The names and values of {@link Common}, as arguments of `json_build_object`.
 * A promotion that may have lost nothing counts as a loss until its finding is dismissed. A period starts a second
 * early, because providers give whole seconds. A finding from before its sale had an order is found through its lines.
 */
function commonSql(s: string): string {
  return `'nowMs', extract(epoch from now()) * 1000,
      'startedMs', extract(epoch from coalesce((select recorded_at from ${s}earlier_paid_rows where bucket = -1), now())) * 1000,
      'awaited', array(select k.place - 1 from unnest($1::integer[], $2::text[]) with ordinality as k(source_id, name, place)
        where exists (select from ${s}inbox_waits w
          where w.kind = '${capturedName}' and w.source_id = k.source_id and w.name = k.name offset 0)),
      'hasOthers', (select max(event_key) is not null from ${s}inbox_ready where event_key <> all ($4::bigint[])),
      'paused', array(select order_id from ${s}orders where order_id = any ($3::text[]) and state || '' = 'processing'),
      'dismissedAsSale', array(select k.id from unnest($1::integer[], $2::text[], $3::text[]) as k(source_id, payment, id)
        cross join lateral (
          select finding_id from ${s}takings_lines l where l.source_id = k.source_id and l.id = any (array[k.id,
            (select invoice from ${s}takings_objects o where o.source_id = k.source_id and o.object_id = k.id)])
          union all select finding_id from ${s}takings_lines l where l.source_id = k.source_id and l.payments[1] = any (
            k.payment || array(select payment_id from ${s}ledger_payments p where p.order_id = k.id)) offset 0) l
        where exists (select from ${s}findings f where f.finding_id = l.finding_id and f.dismissed_until is not null offset 0)),
      'hasRare', exists (select from ${s}order_requests where order_id = any ($3::text[]))
        or exists (select from ${s}findings where order_id = any ($3::text[]))
        or (select max(marked_at) from ${s}hand_deliveries) is not null
        or exists (select from ${s}sources a where exists (select from ${s}sources b
          where (b.provider, b.environment) = (a.provider, a.environment) and b.source_id <> a.source_id offset 0)),
      'lostPeriods', array(select json_build_array(coalesce(extract(epoch from known_until) - 1, 0) * 1000, extract(epoch from noticed_at) * 1000,
          exists (select from ${s}findings where kind = 'database_went_back' and state in ('open', 'repairing') and not evidence ? 'provider_events'))
        from ${s}incarnations where lost is not null
          and (lost or exists (select from ${s}findings where kind = 'database_went_back' and state in ('open', 'repairing'))))`
}

/**
 * The same for {@link Rare}.
 * Taking back a delivery by hand waits for `deliveryLock`, and then finds the fulfillment that this decision records.
 */
function rareSql(setup: OrdersSetup, deliveryLock: string): string {
  const s = setup.schema
  return `'requests', array(select ${requestJsonSql(s)} from ${s}order_requests r
        where r.order_id = any ($3::text[]) and r.due_at is not null order by r.sequence),
      'asking', array(select distinct order_id from ${s}order_requests where order_id = any ($3::text[])),
      'twins', array(select to_json(ids) from (${twinsSql(setup)}) t),
      'dismissed', array(select order_id from ${s}findings
        where order_id = any ($3::text[]) and kind in ('payment_held', 'unexplained_money') and dismissed_until is not null),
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
        where order_id = any ($3::text[]) and kind in ('payment_held', 'refund_failed', 'refund_excess') and dismissed_until > now())`
}
