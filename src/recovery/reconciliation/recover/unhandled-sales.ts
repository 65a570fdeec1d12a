/**
 * Opens the finding `sale_unhandled` for a paid sale whose handler has not run, and whose webhook cannot be recovered.
 *
 * Some providers list their sales, but not their events. Hookledger could make an event from a listed sale, but
 * not with the webhook's id, so a late delivery would run the handler a second time. It tells an operator
 * instead. A sale is reported if:
 *
 * 1. A handler should have run for it (`expectedEventType`).
 * 2. No list of events can recover it: the provider has none, or the sale is too old (`beforeFirstWebhook`).
 * 3. The inbox has no event about it (`withoutEvent`).
 */
import { lastInlineMs } from '../../../engine/inbox/inline-deliveries.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { describeDatabaseError } from '../../../base/postgres/sqlstate.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import type { PaidSale, ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import { discrepancy, type Discrepancy } from '../findings/discrepancy.ts'
import { sourceKey } from '../provider/sources.ts'
import { retryTransient } from '../retry-transient.ts'
import type { RunDeps } from '../run-deps.ts'
import type { PreparePage, RecordList } from '../scan/page.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import { handlerTimes, presenceAt, type HandlerTime } from './handler-times.ts'
import { ownSince } from './own-records.ts'
import { closeSql } from '../../../base/core/finding-states.ts'

const kind = 'sale_unhandled'

/**
 * Wraps the scan's function for a page, `prepare`, so that the page's unhandled sales are reported first. The
 * findings are written before the page commits, so a crash skips none.
 */
export function reportingUnhandledSales(
  deps: RunDeps,
  run: SourceRun,
  list: RecordList,
  prepare: PreparePage,
): PreparePage {
  const { db, findings } = deps
  const { source, settledBefore } = run
  const { paidSaleOf } = source.source.records
  if (paidSaleOf === undefined) return prepare
  const typeOf = expectedEventType(deps, run, list)
  const isBeforeWebhooks = beforeFirstWebhook(db, list.sourceId)

  // The finding that a record would get by conditions 1 and 2.
  const findingFor = async (record: ProviderRecord): Promise<Discrepancy | undefined> => {
    const sale = paidSaleOf(record)
    // The webhook of a recent change may be on its way. The next run lists the record again.
    if (sale === undefined || sale.changedAt >= settledBefore) return undefined

    // 1. Find the handler that should have run.
    const type = await typeOf(sale)
    if (type === undefined) return undefined

    // 2. A list of events recovers the sale by itself, unless the sale precedes the first webhook.
    const isRecoverable = list.holds === 'events' && !(await isBeforeWebhooks(record, sale.at))
    if (isRecoverable) return undefined

    const figures = { source: source.name, sale: sale.id, type, at: sale.at.toISOString() }
    const links = { source: sourceKey(source, list.account), sourceId: list.sourceId }
    return discrepancy(finding(kind, `${record.kind}:${sale.id}`, figures), links)
  }

  // Applies condition 3 to a page, and writes the findings.
  const report = async (records: readonly ProviderRecord[]): Promise<void> => {
    const candidates: Discrepancy[] = []
    for (const record of records) {
      const found = await findingFor(record)
      if (found !== undefined) candidates.push(found)
    }
    if (candidates.length > 0)
      run.count(await findings.write({ found: await withoutEvent(deps, run, list, candidates) }))
  }

  // A failure does not stop the recovery. A later run that reaches further back lists these sales again.
  return async (records, malformed) => {
    await retryTransient(() => report(records)).catch((error: unknown) => {
      const problem = `sales without a webhook: ${describeDatabaseError(error)}`
      if (!run.steps.problems.includes(problem)) run.steps.problems.push(problem)
    })
    return prepare(records, malformed)
  }
}

/**
 * Returns a function that gives the event type whose handler should have run for a sale, or undefined if none
 * should have. `types` are the events that every such sale causes, such as `order_created`.
 *
 * Usually only today's handlers count (`ofPresentHandler`). If today's configuration reads none of the types, a
 * removed handler counts instead, because its removal may have been a mistake (`ofRemovedHandler`).
 */
function expectedEventType(
  deps: RunDeps,
  { source, options }: SourceRun,
  list: RecordList,
): (sale: PaidSale) => Promise<string | undefined> {
  const historyOf = handlerTimes(deps, source)
  const readersOf = (type: string) => deps.registry.candidates(source.name, type)
  const hasHandler = (type: string): boolean => Boolean(readersOf(type)?.plain)
  const hasWorkflow = (type: string): boolean => Boolean(readersOf(type)?.workflows.length)

  // Sales count from the start of both the handlers' history and this list, unless an operator has chosen the range.
  const countsFromMs = ({ upgradedMs: historyStartMs }: HandlerTime): number =>
    options.how === 'range' ? 0 : Math.max(historyStartMs, Number(list.notBefore ?? 0))

  // Other code has served the sale if the handler did not exist yet, or an operator has confirmed its removal.
  const shouldHaveRun = (history: HandlerTime, at: Date): boolean =>
    +at >= countsFromMs(history) && presenceAt(history, at) !== 'elsewhere'

  // The first type whose handler the app has today, and should have run.
  const ofPresentHandler = async ({ types, at }: PaidSale): Promise<string | undefined> => {
    for (const type of types) {
      if (!hasHandler(type)) continue
      const history = await historyOf(type)
      if (shouldHaveRun(history, at)) return type
    }
    return undefined
  }

  // The first type whose handler is removed today, but should have run.
  const ofRemovedHandler = async ({ types, at }: PaidSale): Promise<string | undefined> => {
    for (const type of types) {
      const history = await historyOf(type)
      const isRemoved = history.removedMs !== 0
      if (isRemoved && shouldHaveRun(withPresentAbsence(history), at)) return type
    }
    return undefined
  }

  return (sale) => {
    const isReadToday = sale.types.some((type) => hasHandler(type) || hasWorkflow(type))
    return isReadToday ? ofPresentHandler(sale) : ofRemovedHandler(sale)
  }
}

/** A history lists only the absences that have ended. This adds the one of a handler that is still removed. */
function withPresentAbsence(history: HandlerTime): HandlerTime {
  return { ...history, absences: [...history.absences, [history.removedMs, Infinity]] }
}

/**
 * Returns a function that tells whether a sale precedes the first webhook that came here. It is needed only for
 * a provider that does list events. Those recover any later sale, but not one from before the webhooks were set up.
 *
 * For example, the first webhook came on Friday. A sale of Thursday is then reported, and one of Saturday is not.
 * Several apps can share an account, each with its own webhook URL. So Thursday's sale must also be this app's,
 * which any later webhook for its URL shows.
 */
function beforeFirstWebhook(
  db: Database,
  sourceId: number,
): (record: ProviderRecord, at: Date) => Promise<boolean> {
  const webhooksSince = ownSince(db, sourceId)
  let firstOfAnyUrl: readonly { ms: number }[] | undefined
  return async (record, at) => {
    // `Infinity` means that no webhook for the record's URL (its recipient) has ever arrived here. A record that
    // names no recipient gets zero, and so never counts.
    const firstForUrlMs = await webhooksSince(record)
    if (+at >= firstForUrlMs) return false

    // This has one row, or none if the source has never had a webhook.
    firstOfAnyUrl ??= await db.query<{ ms: number }>({
      text: `select extract(epoch from received_at)::float8 * 1000 as ms
        from ${db.schema}inbox_events
        where source_id = $1 and via = 'webhook'
        order by event_key
        limit 1`,
      values: [sourceId],
    })
    const [first] = firstOfAnyUrl

    // If the webhooks were never set up, every sale with a recipient counts.
    if (first === undefined) return true
    const hasOwnUrl = firstForUrlMs !== Infinity
    return hasOwnUrl && +at < Number(first.ms)
  }
}

/** Keeps the findings whose sale has no stored event, and has not been reported before. */
async function withoutEvent(
  { db, findings, inlineTable }: RunDeps,
  { source }: SourceRun,
  { sourceId, account }: RecordList,
  candidates: readonly Discrepancy[],
): Promise<Discrepancy[]> {
  const s = db.schema
  const sales = candidates.map((each) => ({ id: findings.idOf(each), ...each.draft.figures }))

  // A missing event proves nothing for a sale from before the installation, or one that is older than the inbox
  // keeps event ids (`identity_days`).
  const inboxStart = `(
    select greatest(date_trunc('second', created_at), now() - make_interval(days => identity_days))
    from ${s}installation, ${s}retention)`
  const isReported = `exists (select from ${s}findings where finding_id = x.id offset 0)`

  // $1: the source's id. $2: the sales, each with the id that its finding would have.
  const rows = await db.query<{ id: string; type: string; ms: number }>({
    text: `select id::text, type, extract(epoch from at)::float8 * 1000 as ms
      from json_to_recordset($2::text::json) x(id uuid, sale text, type text, at timestamptz)
      where at >= ${inboxStart}
        and not ${isReported}
        and not ${s}has_sale_event($1, type, sale, at)`,
    values: [sourceId, JSON.stringify(sales)],
  })
  if (rows.length === 0) return []

  // The app may have used an inline handler, which runs in the webhook's request and stores only the event's id.
  // That names no sale, so any inline delivery after the sale may have been this sale's.
  const types = [...new Set(rows.map(({ type }) => type))]
  const namespace = { provider: source.source.provider, account, environment: source.environment }
  // `types` is passed twice: as the types that have a handler, and as those whose deliveries to look for.
  const lastInlineDeliveryMs = inlineTable
    ? await lastInlineMs(db, inlineTable, namespace, types, types)
    : 0
  const lost = new Set(rows.flatMap(({ id, ms }) => (Number(ms) > lastInlineDeliveryMs ? id : [])))
  return candidates.filter((each) => lost.has(findings.idOf(each)))
}

/** Closes the findings whose event has arrived, and those that an operator has dismissed. Returns their number. */
export async function closeUnhandledSales(db: Database): Promise<number> {
  const s = db.schema
  const hasEventArrived = `${s}has_sale_event(source_id, evidence ->> 'type', evidence ->> 'sale', null)`
  const closed = await db.query({
    text: `${closeSql(s, `case state when 'dismissed' then 'it was dismissed' else 'its event has arrived' end`)}
      where kind = '${kind}'
        and (state = 'dismissed'
          or state in ('open', 'repairing') and ${hasEventArrived})
      returning 1`,
  })
  return closed.length
}
