/** Finance exports. Each reads one snapshot through a cursor, so memory does not grow with the number of rows. */
import type { Identity } from '../../library/config/console-options.ts'
import { formatMoney } from '../../base/core/money.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import type { Database, Executor, Row, Value } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { cardPurchasesSql } from '../customers/top-ups.ts'
import { itemNameSql, mayReportItems, saleSummarySql } from '../orders/bought.ts'
import { may } from '../shared/access.ts'
import { writeCsv, type CsvSink } from '../shared/csv.ts'
import { hasRows } from '../shared/row-values.ts'
import { isCopiedPaymentSql, isCopiedRefundSql } from './copies.ts'
import { billedItemsSql, paidAtSql, soldSql } from './products.ts'

/** What can be exported. */
export const exportNames = [
  'payments',
  'refunds',
  'entitlements',
  'credits',
  'purchases',
  'usage',
] as const

/** One of them. */
export type ExportName = (typeof exportNames)[number]

/** SQL for the subject that an order belongs to, after merges. */
export function ownerSql(s: string, orderId: string): string {
  return `(select ${presentSubject(s, 'own.subject')} from (select coalesce(
    (select subject from ${s}orders where order_id = ${orderId}),
    (select subject from ${s}entitlements where order_id = ${orderId} order by stated desc, subject limit 1)) as subject offset 0) own)`
}

/**
 * SQL for refunds: as in the engine, effects with an amount that counts against a payment. A compensation of billing's sale is none.
 * Lemon Squeezy reports a running total, of which each row has the increase. A refund that came with an imported sale has
 * no date of its own, so it takes that of the payment.
 */
export function refundsSql(s: string, effects = `${s}fulfillment_effects`): string {
  return `select f.effect_reference as refund_id, f.effect_type, f.order_id, f.payment_id, f.currency, f.decision_id, f.recorded_at,
      f.amount - coalesce((select max(e.amount) from ${s}fulfillment_effects e
        where f.data -> 'cumulative' = 'true' and e.order_id = f.order_id and e.effect_type = 'refund'
          and e.data -> 'payment' = f.data -> 'payment' and e.amount < f.amount), 0) as amount,
      coalesce((select (e.data ->> 'paidAt')::timestamptz from ${s}fulfillment_effects e where e.order_id = f.order_id
        and e.effect_type = 'sale' and e.decision_id = f.decision_id and e.data -> 'imported' = 'true' limit 1), f.recorded_at) as refunded_at,
      exists (select from ${s}fulfillment_effects r where r.order_id = f.order_id
        and r.effect_type = f.effect_type || ':reversed' and r.effect_reference = f.effect_reference offset 0) as reversed
    from ${effects} f
    where f.amount is not null and (f.payment_id is not null or f.effect_type = 'refund') and f.effect_type not like '%:reversed'
      and not (f.order_id like '%:sale:%' and f.effect_reference like 'finding:%') and not ${isCopiedRefundSql(s)}`
}

/** The effects of the order of `p`. Without the fence, the planner reads the index of all refunds or disputes for each payment. */
function ownEffectsSql(s: string): string {
  return `(select * from ${s}fulfillment_effects where order_id = p.order_id offset 0)`
}

/**
 * SQL for what the payment `p` has lost in disputes, and when, by each dispute's last status. `orders` and billing number a
 * dispute's effects under different names. One without an amount in the payment's currency takes all of it.
 */
function lostSql(s: string): string {
  return `(select coalesce(sum(amount), 0) as lost_in_disputes, max(at) as lost_at from (
    select distinct on (coalesce(e.data ->> 'dispute', e.data ->> 'id')) e.data ->> 'status' as status,
      least(e.recorded_at, to_timestamp(nullif((e.data ->> 'atMs')::numeric, 0) / 1000)) as at,
      coalesce(e.amount, case when e.data ->> 'currency' = p.currency then (e.data ->> 'amount')::bigint end, p.amount) as amount
    from ${ownEffectsSql(s)} e join ${s}orders w on w.order_id = e.order_id
    where e.effect_type = 'dispute' and e.data ->> 'payment' = p.payment_id and w.workflow ~ '^(app-orders$|billing-)'
    order by coalesce(e.data ->> 'dispute', e.data ->> 'id'), coalesce(e.data -> 'number', e.data -> 'turn') desc) d where status = 'lost')`
}

const sellingWorkflows = '^(app-orders|billing-.+-sale)$'

/** What the reader may see of a sale. */
type Shown = Readonly<Record<'items' | 'buyers', boolean>>

/** A sale's items and tax stand beside its first payment alone, so that a column's sum counts them once. */
function paymentsSql(s: string, { items: withItems, buyers }: Shown): string {
  const buyer = buyers
    ? `case when b.summary is not null then ${s}order_buyer(p.order_id) end`
    : 'null::jsonb'
  const items = `jsonb_array_elements(b.summary -> 'items') item`
  const lines = `jsonb_array_elements(coalesce(nullif(b.summary -> 'items', '[]'), ${billedItemsSql(s, 'p.order_id')})) item`
  const isFirst = `p.applied and not exists (select from ${s}ledger_payments e where e.order_id = p.order_id and e.applied
    and (e.decision_id, e.payment_id) < (p.decision_id, p.payment_id) and e.payment_id <> p.payment_id)`
  const refunded = `(select coalesce(sum(r.amount), 0) from (${refundsSql(s, ownEffectsSql(s))}
    and coalesce(f.payment_id, f.data ->> 'payment') = p.payment_id) r where not r.reversed)`
  return `select p.*, ${ownerSql(s, 'p.order_id')} as customer, ${paidAtSql(s)} as paid_at,
      coalesce(${soldSql(s, 'p.order_id')}, (select string_agg(distinct ${itemNameSql}, ' + ') from ${items})) as product,
      case when b.is_first then (select string_agg(item ->> 'quantity' || ' x ' || ${itemNameSql}, '; ') from ${lines}) end as items,
      case when b.is_first then (b.summary #>> '{tax,amount}')::bigint end as tax, ${refunded} as refunded, lost.*,
      u.buyer ->> 'email' as buyer_email, u.buyer ->> 'name' as buyer_name, u.buyer ->> 'country' as country, b.summary ->> 'invoice_number' as invoice_number
    from (select p.*, concat_ws(':', n.provider, n.provider_account, n.environment) as source
        from ${s}ledger_payments p join ${s}sources n using (source_id) where not ${isCopiedPaymentSql(s)}) p,
      lateral (select ${saleSummarySql(s, withItems, sellingWorkflows)} as summary, ${isFirst} as is_first offset 0) b,
      lateral (select ${buyer} as buyer offset 0) u, lateral ${lostSql(s)} lost`
}

function definitions(
  s: string,
  shown: Shown,
): Record<ExportName, { columns: string; rows: string; order: string }> {
  return {
    payments: {
      columns:
        'source,payment_id,order_id,amount,currency,applied,decision_id,recorded_at,customer,amount_decimal,product,paid_at,items,tax,refunded,lost_in_disputes,tax_decimal,refunded_decimal,lost_in_disputes_decimal,lost_at,buyer_email,buyer_name,country,invoice_number',
      rows: paymentsSql(s, shown),
      order: 'decision_id desc, payment_id',
    },
    refunds: {
      columns:
        'effect_type,refund_id,payment_id,order_id,amount,currency,reversed,recorded_at,customer,amount_decimal,refunded_at',
      rows: `select p.*, ${ownerSql(s, 'p.order_id')} as customer from (${refundsSql(s)}) p`,
      order: 'decision_id desc, refund_id',
    },
    credits: {
      columns: 'entry_id,credit,kind,amount,key,lot_id,order_id,reason,actor,recorded_at,customer',
      rows: `select h.*, h.subject as customer from ${s}credit_history h`,
      order: 'entry_id desc',
    },
    purchases: {
      columns: 'operation_id,credit,product,quantity,outcome,order_id,recorded_at,customer',
      rows: `select p.*, p.started_at as recorded_at, ${presentSubject(s, 'p.subject')} as customer from (${cardPurchasesSql(s)}) p`,
      order: 'recorded_at desc, operation_id',
    },
    usage: {
      columns:
        'meter,day,used,order_id,period_start,period_end,period_used,period_sent,period_invoiced,customer',
      rows: `select t.meter, (date '1970-01-01' + d)::text as day, p.days[d] as used, t.order_id, t.period_start, t.period_end, t.period_id,
          t.used as period_used, t.sent as period_sent, t.invoiced as period_invoiced, t.subject as customer,
          (date '1970-01-01' + d)::timestamp at time zone 'UTC' as recorded_at
        from (select * from ${s}usage_totals offset 0) t join ${s}usage_periods p using (period_id), generate_subscripts(p.days, 1) d
        where p.days[d] is not null`,
      order: 'recorded_at desc, period_id',
    },
    entitlements: {
      columns:
        'subject,entitlement,order_id,quantity,valid_until,in_force,granted_by,changed_by,recorded_at,customer',
      rows: `select e.*, e.active and (e.valid_until is null or e.valid_until > ${s}billing_time()) as in_force,
          d.decided_at as recorded_at, ${presentSubject(s, 'e.subject')} as customer
        from ${s}entitlements e left join ${s}ledger_decisions d on d.decision_id = coalesce(e.granted_by, e.changed_by)`,
      order: 'subject, entitlement, order_id',
    },
  }
}

const conditions: Readonly<Record<string, string>> = {
  from: 'recorded_at >= ?::timestamptz',
  to: 'recorded_at < ?::timestamptz',
  // Nothing is recorded before it is paid, so the first bound skips the older history by its index.
  paid_from: 'recorded_at >= ?::timestamptz and paid_at >= ?::timestamptz',
  paid_to: 'paid_at < ?::timestamptz',
  refunded_from: 'refunded_at >= ?::timestamptz',
  refunded_to: 'refunded_at < ?::timestamptz',
  customer: 'customer = ?',
  order_id: 'order_id = ?',
  applied: 'applied = ?::boolean',
  reversed: 'reversed = ?::boolean',
  subject: 'starts_with(subject, ?)',
  entitlement: 'entitlement = ?',
  in_force: '(in_force or not ?::boolean)',
}

/** The lists whose `from` and `to` select by the day of the payment or refund, unless `recorded` is true. */
export const bookedDates: Partial<Record<ExportName, string>> = {
  payments: 'paid_',
  refunds: 'refunded_',
}

const pageRows = 500
const statementMs = 600_000

/** Writes every row that matches the filter, and returns their number. */
export async function exportCsv(
  db: Database,
  name: ExportName,
  filter: Readonly<Row>,
  write: CsvSink,
  reader?: Identity,
): Promise<number> {
  const items = name === 'payments' && (await mayReportItems(db, reader))
  const buyers = items && (await logBuyers(db, reader))
  const { columns, rows, order } = definitions(db.schema, { items, buyers })[name]
  const values: Value[] = []
  const date = filter['recorded'] === true ? '' : (bookedDates[name] ?? '')
  const where = Object.entries(filter).flatMap(([key, value]) => {
    const sql = conditions[key === 'from' || key === 'to' ? date + key : key]
    if (sql === undefined || value === undefined) return []
    return sql.replaceAll('?', () => `$${values.push(value as Value)}`)
  })
  return db.transaction(
    async (tx) => {
      await tx.query({
        text: `declare export no scroll cursor for select ${columns.replaceAll(/,\w+_decimal/g, '')}
          from (${rows}) t where ${where.join(' and ') || 'true'} order by ${order}`,
        values,
      })
      return writeCsv(columns.split(','), fetchPages(tx), write)
    },
    {
      setup: `set local statement_timeout = ${statementMs}; set local idle_in_transaction_session_timeout = ${statementMs}; set local jit = off`,
    },
  )
}

/** Logs that the reader exports buyers. False if they may not, if there can be none, or if it cannot be logged. */
async function logBuyers(db: Database, reader: Identity | undefined): Promise<boolean> {
  if (reader === undefined || !may(reader, 'reveal')) return false
  if (
    !(await hasRows(db, `select from ${db.schema}workflow_states where workflow ~ $1`, [
      sellingWorkflows,
    ]))
  )
    return false
  const by = { actor: reader.actor, reason: 'the export of payments names their buyers' }
  try {
    await recordAction(db.schema, db, { action: 'export buyers', target: 'export:payments', by })
    return true
  } catch (error) {
    if (['42501', '25006'].includes(sqlstateOf(error) ?? '')) return false
    throw error
  }
}

/** Each of these has a `_decimal` column in major units. */
const amounts = ['amount', 'tax', 'refunded', 'lost_in_disputes']

async function* fetchPages(tx: Executor): AsyncGenerator<Row[]> {
  for (;;) {
    const rows = await tx.query<{ currency?: string } & Row>({
      text: `fetch ${pageRows} from export`,
      withinMs: statementMs,
    })
    for (const row of rows)
      for (const name of amounts)
        if (row.currency !== undefined && row[name] != null)
          row[`${name}_decimal`] = formatMoney({
            amount: BigInt(row[name] as string),
            currency: row.currency,
          }).split(' ')[0]
    yield rows
    if (rows.length < pageRows) return
  }
}
