/** What the owner must know about a sale of billing, before and after they answer that they have served its buyer. */
import { phrases } from '../../base/core/stored-phrases.ts'
import { isPseudonym } from '../../base/core/recorded-text.ts'
import { deadlines } from '../../base/core/deadlines.ts'
import { injectEvents } from '../../engine/inbox/inject.ts'
import type { HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import { priority } from '../../base/core/priority.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { createProviderClient } from '../../recovery/reconciliation/provider/client.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { viewEffects } from '../../engine/workflow/fold/fold-context.ts'
import type { OrderLedger } from '../../engine/workflow/order.ts'
import { recordedSales, reviewSales } from '../recovery/answered-sales.ts'
import { fetchFacts, isRefundedInFull } from '../recovery/refunded-waits.ts'
import { creditNames, productOf, type Catalogue } from '../rules/catalogue.ts'
import { advanceEntriesSql, advanceKey } from '../rules/credits/advance-credits.ts'
import type { SaleFacts } from '../rules/facts.ts'
import { advancesOf } from '../rules/sale/advances.ts'
import { itemOfLine } from '../rules/sale/changes.ts'
import { describeLots } from '../rules/sale/describe.ts'
import { isFee } from '../rules/sale/fees.ts'
import { recordOf, type ItemData, type SaleData } from '../rules/sale/record.ts'
import { claimOf } from '../rules/subject.ts'
import { billingOf, type BillingParts } from './sellers.ts'

type Reader = Pick<SourceRun, 'source' | 'client' | 'signal'>

/** The selling sources of these deliveries. A person waits, so their requests end early. */
function readersOf({ config }: BillingParts, deliveries: readonly HandDelivery[]): Reader[] {
  return [...config.sources.values()].flatMap((each) => {
    const { provider, records } = each.source
    const sells = config.billing?.catalogue.byId.has(each.name) === true
    if (!sells || records === undefined || !deliveries.some(({ scope }) => scope === provider))
      return []
    const source = { ...each, source: { ...each.source, records } }
    const signal = AbortSignal.timeout(deadlines.promptRead)
    const { callsPerSecond } = config.reconcileByHand
    const client = createProviderClient(source, { callsPerSecond, budget: Infinity, signal })
    return { source, signal, client }
  })
}

/** Stores the events of these sales' reviews, and returns their keys. Reconciliation repeats a fetch that fails here. */
export async function startReviews(
  parts: BillingParts,
  deliveries: readonly HandDelivery[],
): Promise<string[]> {
  const db = parts.database()
  const keys: string[] = []
  for (const order of parts.config.billing ? await recordedSales(db.schema, db, deliveries) : [])
    for (const reader of readersOf(parts, deliveries)) {
      const stored = await reviewSales(
        db,
        billingOf(parts.config).catalogue,
        reader,
        (tx, events) => injectEvents(tx, db.schema, events, 'reconciliation', priority.interactive),
        [order],
      ).catch((error: unknown) => {
        if (sqlstateOf(error) !== undefined) throw error
        return []
      })
      keys.push(...stored.map(({ eventKey }) => String(eventKey)))
    }
  return keys
}

export interface AnsweredSale {
  /** Undefined until the sale is recorded. */
  readonly order: OrderLedger | undefined
  /** Whether billing has granted every line. */
  readonly isGranted: boolean
  /** What its lines that are not granted give, such as `3000 tokens now`. Null if that is not known. */
  readonly gives: readonly string[] | null
  /** The credits of which the owner must say how many they have given. */
  readonly credits: readonly string[]
  /** The buyer's manual grants since the payment. Null if the buyer is not known. */
  readonly manualGrants: readonly string[] | null
  /** Whether the provider shows a full refund. Only a fetch finds that out. */
  readonly isRefunded: boolean
}

/** A sale whose hook fails is not recorded, so only `mayFetch` finds its lines. */
export async function readAnsweredSale(
  parts: BillingParts,
  deliveries: readonly HandDelivery[],
  mayFetch: boolean,
): Promise<AnsweredSale> {
  const db = parts.database()
  const { catalogue } = billingOf(parts.config)
  const [order] = (
    await readOrders(db.schema, db, await recordedSales(db.schema, db, deliveries))
  ).values()
  const record = recordOf(order)
  const readers = readersOf(parts, deliveries)
  const ids = record ? [record.sale.id] : deliveries.flatMap((each) => [each.sale, ...each.objects])
  const fetched = mayFetch ? await fetchSale(readers, new Set(ids)) : undefined
  const source = fetched?.source ?? readers[0]?.source.name ?? ''
  const sale = record?.sale ?? (fetched && { ...fetched.sale, imported: false })
  const items = sale && missingItems(catalogue, source, sale, record?.items ?? [])
  const subject =
    order?.subject ?? (fetched && (await buyerOf(db, catalogue, fetched.source, fetched.sale)))
  return {
    order,
    isGranted: record !== undefined && items?.length === 0,
    gives: items ? describeItems(items) : null,
    credits: items
      ? [...new Set(items.flatMap(({ lots }) => lots.map(({ credit }) => credit)))]
      : [...new Set(creditNames(catalogue))],
    manualGrants: sale && subject ? await manualGrants(db, subject, sale.paidAt) : null,
    isRefunded: fetched !== undefined && isRefundedInFull(fetched.facts),
  }
}

type FetchedSale = NonNullable<SaleFacts['sale']>

async function fetchSale(
  readers: readonly Reader[],
  ids: ReadonlySet<string>,
): Promise<{ source: string; sale: FetchedSale; facts: SaleFacts } | undefined> {
  for (const reader of readers)
    for (const id of ids) {
      const facts = await fetchFacts(reader, id, true).catch((): SaleFacts => ({}))
      if (facts.sale && !facts.receipt)
        return { source: reader.source.name, sale: facts.sale, facts }
    }
  return undefined
}

async function buyerOf(
  db: Database,
  catalogue: Catalogue,
  source: string,
  { buyer, subscription }: FetchedSale,
): Promise<string | null> {
  const [row] = await db.query<{ subject: string | null }>({
    text: `select subject from ${db.schema}orders
      where order_id = any (array(select provider || ':subscription:' || $1 from ${db.schema}sources))`,
    values: [subscription ?? null],
  })
  return row?.subject ?? claimOf(catalogue, source, buyer).claimed
}

/** Undefined if a price is not in the catalogue. */
function missingItems(
  catalogue: Catalogue,
  source: string,
  sale: SaleData,
  granted: readonly ItemData[],
): ItemData[] | undefined {
  const items: ItemData[] = []
  for (const line of sale.lines.filter(({ id }) => !granted.some((item) => item.line === id))) {
    const product = productOf(catalogue, source, line)
    if (product === undefined) return undefined
    if (!isFee(catalogue, source, sale, line))
      items.push(itemOfLine(catalogue, sale, line, product))
  }
  return items
}

function describeItems(items: readonly ItemData[]): string[] {
  const lots = items.flatMap((item) => item.lots)
  const later = lots.filter(({ startsAt }) => Date.parse(startsAt ?? '') > Date.now())
  const months = new Set(later.map(({ startsAt }) => startsAt)).size
  const access = new Set(items.flatMap(({ entitlements }) => Object.keys(entitlements)))
  return [
    ...describeLots(lots.filter((lot) => !later.includes(lot))),
    ...describeLots(later).map(
      (each) => `${each} in ${months} later month${months > 1 ? 's' : ''}`,
    ),
    ...[...access].map((name) => `access to ${name}`),
  ]
}

async function manualGrants(db: Database, subject: string, since: string): Promise<string[]> {
  const s = db.schema
  const rows = await db.query<{ text: string }>({
    text: `select text from (
        select format('%s %s%s (%s)', amount, credit, (select ' until ' || (l.expires_at at time zone 'UTC')::date
            from ${s}credit_lots l where l.lot_id = h.lot_id and isfinite(l.expires_at)), reason) as text, recorded_at as at from ${s}credit_history h
          where subject = ${presentSubject(s, '$1::text')} and kind = 'grant' and actor is not null and key is not null and recorded_at >= $2::timestamptz
        union all select format('${phrases.accessTo} %s %s', e.entitlement, coalesce('until ' || (e.valid_until at time zone 'UTC')::date, 'without an end')), o.opened_at
          from ${s}entitlements e join ${s}orders o using (order_id)
          where e.subject in ($1, ${presentSubject(s, '$1::text')}) and e.active and o.workflow = 'grant' and o.opened_at >= $2::timestamptz) g
      order by at limit 20`,
    values: [subject, since],
  })
  return rows.map(({ text }) => text)
}

export interface TakenBack {
  readonly credit: string
  readonly taken: number
  /** What the buyer keeps of the advance. */
  readonly remainder: number
}

/** Undefined unless billing has granted the sale after the answer "Give the rest". */
export async function readTakenBack(
  db: Database,
  order: OrderLedger,
): Promise<TakenBack[] | undefined> {
  const advances = advancesOf(viewEffects(order.effects, []))
  if (advances.length === 0) return undefined
  // An erasure replaces the keys by which the entries are found.
  if (isPseudonym(order.subject)) return []
  const due = advances.flatMap(({ reference, credits }) =>
    Object.entries(credits).map(([credit, amount]) => ({
      credit,
      amount,
      key: advanceKey(order.id, reference),
    })),
  )
  return db.query<TakenBack>({
    text: `select k.credit, sum(t.taken)::float8 as taken, sum(k.amount - t.taken)::float8 as remainder
      from jsonb_to_recordset($2::text::jsonb) k(credit text, amount bigint, key text) cross join lateral (
        select -coalesce(sum(e.amount), 0) as taken from ${advanceEntriesSql(db.schema, '$1::text', 'k.credit', 'k.key')}) t
      group by 1 order by 1`,
    values: [order.subject, JSON.stringify(due)],
  })
}
