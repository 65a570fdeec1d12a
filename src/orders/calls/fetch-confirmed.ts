/** Fetches what `orders.confirm` names, and makes the events that decide its order. */
import { ensureSource, type SourceNamespace } from '../../inbox/source.ts'
import { storeAnswers, type CreatesAnswer } from '../../ledger/creates-answers.ts'
import type { Database } from '../../postgres/executor.ts'
import type { BuiltInSql } from '../../workflow/built-in.ts'
import { heldPhrases } from '../rules/held-reasons.ts'
import type { MadeEvent } from '../../workflow/records.ts'
import { accountToFetch, allowedAccount } from '../rules/route/accounts.ts'
import { fetchedEvent, paymentJson } from '../rules/route/read-report.ts'
import { fetchPayment } from '../rules/options/payment-records.ts'
import { namedOrder } from '../rules/route/find-order.ts'
import { saleEvents, type SaleParts } from '../rules/sales/events.ts'
import { withoutTakenPayments } from '../rules/sales/taken-payments.ts'
import { partsOf, type SaleVerdict } from '../rules/sales/verdict.ts'
import type { OrdersSetup, PayingSource } from '../rules/options/setup.ts'
import { unlessSettled } from '../rules/sales/inferred-rows.ts'
import { fetchSale } from '../rules/sales/fetch.ts'
import { judgeSale, takenEarlier } from '../rules/sales/judge.ts'

type Request = Readonly<Record<'id' | 'source' | 'payment', string>> & {
  readonly account?: string | null | undefined
  readonly isOperator: boolean
  /** The stored source of an account. Undefined stands for the source's own. */
  readonly namespaceOf: (account: string | undefined) => SourceNamespace
}
type Fetched =
  | { readonly account: string | undefined; readonly events: MadeEvent[] }
  | 'unknown'
  | 'pending'
  | 'failed'

export async function fetchConfirmed(
  db: Database,
  setup: OrdersSetup,
  request: Request,
  signal: AbortSignal,
): Promise<Fetched> {
  const { id, source } = request
  const { payments } = setup.sources.get(source) as PayingSource
  const mayCreate = setup.options.creates && payments.sale && id === request.payment
  const created = mayCreate ? await fetchCreated(db, setup, request, signal) : 'unknown'
  // `idOf` may give a row the id of its payment too.
  if (mayCreate && (typeof created === 'object' || setup.options.idOf === undefined)) return created
  const account = await accountToFetch(db, setup, source, id)
  if (account === null) return created
  const payment = await fetchPayment(payments, request.payment, signal, account)
  const named = payment ? namedOrder(setup, payment, source, account) : undefined
  if (named === undefined && !mayCreate) return fetchInvoiced(db, setup, request, account, signal)
  if (payment === null || named !== id) return created
  const needsSale = setup.options.fetchSale && payment.status === 'paid'
  const found = needsSale
    ? await fetchSale(setup, { source, account, id: request.payment }, signal)
    : null
  if (found === null || typeof found === 'string')
    return { account, events: [fetchedEvent(payment)] }
  const parts = [{ payment: paymentJson(payment) }]
  return { account, events: saleEvents({ sale: paymentJson(found.sale), parts }) }
}

/** The payment of an invoice or a subscription's checkout names no row, so its sale is judged as after a webhook. */
async function fetchInvoiced(
  db: Database,
  setup: OrdersSetup,
  { id, source, payment: object }: Request,
  account: string | undefined,
  signal: AbortSignal,
): Promise<Fetched> {
  const { options, sources } = setup
  if (!(options.creates || options.fetchSale) || !sources.get(source)?.payments.sale)
    return 'unknown'
  const found = await fetchSale(setup, { source, account, id: object }, signal)
  const verdict = found && (await judgeSale(setup, found, null, { object, forRows: true }))
  if (verdict?.kind !== 'row' || !verdict.rows.includes(id)) return 'unknown'
  return { account, events: saleEvents(await settled(db, setup, verdict)) }
}

async function settled(db: Database, setup: OrdersSetup, verdict: SaleVerdict): Promise<SaleParts> {
  const judged = partsOf(verdict, setup.options)
  if (judged.inferred === undefined) return judged
  return db.transaction((tx) =>
    unlessSettled(setup, { schema: db.schema, query: tx.query.bind(tx) }, judged),
  )
}

/** The browser may choose the account, because `creates` still names the seller. */
async function fetchCreated(
  db: Database,
  setup: OrdersSetup,
  { id, source, account: given, namespaceOf, isOperator }: Request,
  signal: AbortSignal,
): Promise<Fetched> {
  const account = allowedAccount(setup, source, given)
  if (account === null) return 'unknown'
  const found = await fetchSale(setup, { source, account, id }, signal)
  if (found === 'unpaid') return 'pending'
  if (found === 'failed') return found
  if (found?.sale.id !== id) return 'unknown'
  const judged = await settled(db, setup, await judgeSale(setup, found, null))
  const { answer } = judged
  // Only a sale that `creates` was asked about can have an order with this id.
  if (answer === undefined) return 'unknown'
  const sourceId = await ensureSource(db, db.schema, namespaceOf(account))
  const saleTypes = setup.sources.get(source)?.payments.saleTypes ?? []
  const { parts, sale } = await db.transaction(
    async (tx) => {
      const sql = { schema: db.schema, query: tx.query.bind(tx) }
      // They run in this order, so the first still sees the earlier answer.
      const [doubted] = await Promise.all([
        isOperator
          ? judged
          : heldAfterHandler(sql, judged, { ...answer, sourceId }, saleTypes, found.createdAt),
        storeAnswers(sql, [{ ...answer, sourceId }]),
      ])
      return withoutTakenPayments(setup, sql, sourceId, doubted)
    },
    // A worker that has stored the same answer may be running other events' hooks.
    { setup: 'set local lock_timeout = 500' },
  )
  return parts.length > 0
    ? { account, events: saleEvents({ parts, ...(sale && { sale }) }) }
    : 'unknown'
}

/**
 * After a product or a whole app has moved from a handler to `creates`, an earlier buyer can still reload the success
 * page, even before reconciliation has held the sale. A handler that stays beside `creates` is no reason for a hold,
 * so it counts only if `creates` declined the sale, or a configuration without it decided a sale of the same time.
 */
async function heldAfterHandler(
  sql: BuiltInSql,
  judged: SaleParts,
  { sale, objects, sourceId }: CreatesAnswer & { readonly sourceId: number },
  saleTypes: readonly string[],
  createdAt: Date,
): Promise<SaleParts> {
  const s = sql.schema
  const { paidMs = null, payments } = judged.parts.find(({ terms }) => terms)?.terms ?? {}
  // A free checkout has only the time of its creation, and can be completed up to a day later.
  const span = payments === 0 ? '24 hours' : '1 minute'
  const isMarked = (kind: string): string => `exists (select from ${s}ledger_decisions m
    where m.event_key = e.event_key and ${kind} and m.evidence ? 'followed' offset 0)`
  const paid = 'to_timestamp($5::float8 / 1000)'
  const [found] = await sql.query<{ declined: boolean }>({
    text: `select true as declined from ${s}skipped_sales
        where source = any (array(select source from ${s}takings_sources)) and sale = $1 and (handler_ran or state = 'processed')
      union all select true from (select source_id from ${s}creates_answers
        where source_id = any (array(select source_id from ${s}sources)) and object_id = $1 and not accepted offset 0) declined
        where ${s}was_handled(source_id, $2::text[])
      union all select false where case when exists (select from ${s}inbox_events e
          where e.received_at between ${paid} - interval '1 minute' and ${paid} + interval '3 days'
            and e.occurred_at between greatest(${paid} - interval '1 minute', $6::timestamptz) and ${paid} + interval '${span}'
            and e.source_id + 0 = $3 and e.event_type = any ($4::text[]) and not ${isMarked('m.final')} and not ${isMarked('not m.final')}
            and exists (select from ${s}ledger_decisions d where d.event_key = e.event_key and d.final
              and (d.kind = 'handled' or d.evidence ? 'handler') offset 0))
        then ${s}was_handled($3, $2::text[]) end`,
    values: [sale, objects, sourceId, saleTypes, paidMs, createdAt.toISOString()],
  })
  if (found === undefined) return judged
  const doubt = found.declined
    ? `creates had declined the sale, and a handler ${heldPhrases.perhapsFulfilled}`
    : takenEarlier
  const parts = judged.parts.map((part) =>
    part.terms ? { ...part, terms: { ...part.terms, doubt } } : part,
  )
  return { ...judged, parts }
}
