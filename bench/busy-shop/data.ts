/** Serves twenty sales with the real engine, and replaces their rows with copies over 35 days. */
import type pg from 'pg'
import { partsOf } from '../../src/hookledger.ts'
import { indexCustomers } from '../../src/engine/maintenance/customer-index.ts'
import { createDatabase } from '../../src/base/postgres/connection/pool.ts'
import { migrate } from '../../src/base/postgres/schema/migrate.ts'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../src/testing/simulators/stripe/serve.ts'
import { Copies, usualDays } from './copies.ts'
import { createShop, playSales, secret, shopTables } from './shop.ts'

type Column = Readonly<{ name: string; type: string }>

export const copiedTables: readonly string[] =
  `carts inbox_events inbox_ignored deliveries payloads customer_index sale_items evidence looked_at creates_answers
  orders order_names ledger_decisions ledger_payments fulfillment_effects entitlements entitlement_ends customer_links
  credit_accounts credit_lots credit_entries outbox_operations outbox_attempts outbox_answers takings_lines takings_objects`.split(
    /\s+/,
  )

const generatedKeys =
  /^(event_key|sequence|(decision|delivery|attempt|evidence|account|lot|entry)_id|(granted|changed|applied)_by)$/
/** More than the twenty sales use of any key. */
const keysPerCopy = 250

/** Bodies over three days old would be most of the data. By default, only those that reports and checks read are copied. */
export async function fillShop(
  pool: pg.Pool,
  salesPerDay: number,
  { hasAllBodies = false, days = usualDays }: { hasAllBodies?: boolean; days?: number } = {},
): Promise<Copies> {
  await pool.query(`create extension pg_stat_statements; ${shopTables}`)
  await migrate(createDatabase(pool, 'hookledger'), { environment: 'test' })
  const start = `date_trunc('second', now()) - interval '${days + 1} days'`
  await pool.query(`update installation set created_at = now() - interval '1 hour'`)
  const copies = new Copies(salesPerDay, days, Math.floor(Date.now() / 1000 - 2) * 1000)
  await serveOriginals(pool, copies.atMs)
  await pool.query(`insert into payloads select 0, (now() at time zone 'UTC')::date - n, '' from generate_series(1, ${usualDays}) n;
    select make_payload_partitions(1); delete from payloads where event_key = 0`)
  const statements: pg.QueryConfig[] = []
  for (const table of copiedTables) statements.push(await copyStatement(pool, table, copies))
  const each = Array.from({ length: copies.count }, (_, n) => ({
    n,
    back: `${copies.secondsBack(n)} seconds`,
    has_body: hasAllBodies || copies.secondsBack(n) < 3 * 86_400,
    args: copies.values(n),
  }))
  const client = await pool.connect()
  try {
    await client.query(
      `begin; set local session_replication_role = replica; set local jit = off; truncate ${copiedTables.join()} cascade`,
    )
    await client.query(
      `create temporary table copies on commit drop as select * from json_to_recordset($1) c(n bigint, back interval, has_body boolean, args text[])`,
      [JSON.stringify(each)],
    )
    for (const statement of statements) await client.query(statement)
    await client.query(`update earlier_paid_rows set recorded_at = ${start}; update sources set created_at = ${start};
      update installation set created_at = ${start};
      update workflow_versions set first_registered_at = ${start}; update takings_accounts set started_at = ${start};
      update takings_positions set read_from = ${start}; update looked_at set checked_at = now();
      update takings_sources set orders_from = ${start}, billing_from = ${start}, catalogue_from = ${start},
        judged_decision = (select max(decision_id) from ledger_decisions);
      delete from customer_index_progress; insert into customer_index_progress (event_key) select max(event_key) from inbox_events;
      commit; select raise_sequences()`)
  } finally {
    client.release()
  }
  await pool.query('vacuum analyze')
  await pool.query('checkpoint')
  return copies
}

async function serveOriginals(pool: pg.Pool, atMs: number): Promise<void> {
  const { double, events } = playSales(atMs)
  const served = await serveStripeDouble(double)
  const hookledger = createShop(pool, served.url)
  try {
    await partsOf(hookledger).register()
    await pool.query(`update earlier_paid_rows set recorded_at = now() - interval '1 hour'`)
    for (const body of events.map((event) => JSON.stringify(event)))
      await hookledger.ingest({
        source: 'stripe',
        headers: signStripe(body, secret),
        rawBody: Buffer.from(body),
      })
    const { failures } = await hookledger.runOnce({ budgetMs: 300_000 })
    if (failures) throw new Error(`the sales were not served: ${failures.join('; ')}`)
    await indexCustomers(partsOf(hookledger).database(), Infinity)
  } finally {
    await hookledger.stop()
    await served.close()
  }
}

const isPattern = ({ name, type }: Column): boolean => /^(text|jsonb)/.test(type) || name === 'body'

/** Inserts copy after copy, so that the table grows in the order of time. */
async function copyStatement(
  pool: pg.Pool,
  table: string,
  copies: Copies,
): Promise<pg.QueryConfig> {
  const { rows: columns } = await pool.query<Column>(
    `select attname as name, format_type(atttypid, null) as type from pg_attribute
      where attrelid = $1::regclass and attnum > 0 and not attisdropped and attgenerated = ''`,
    [table],
  )
  const asText = columns.map(
    ({ name }) => `${name === 'body' ? `convert_from(body, 'UTF8')` : `${name}::text`} as ${name}`,
  )
  const isPayloads = table === 'payloads'
  const more = isPayloads
    ? `event_key in (select event_key from inbox_events where event_type = 'hookledger.sale') as is_sale,
    (select received_at from inbox_events e where e.event_key = t.event_key) as event_at`
    : 'false as is_sale'
  const { rows } = await pool.query<Record<string, string | null>>(
    `select ${asText.join()}, ${more}, to_jsonb(t) #>> '{evidence,fetch,evidence}' as fetch_key from ${table} t`,
  )
  for (const row of rows)
    for (const { name } of columns.filter(isPattern)) {
      row[name] &&= copies.pattern(row[name])
      // An id that is a hash has no place for the tag.
      if (name === 'event_id' && row[name]?.includes('%1$s') === false) row[name] += '%1$s'
    }
  const typed = columns.map((each) => `${each.name} ${isPattern(each) ? 'text' : each.type}`)
  return {
    text: `with t as materialized (select * from json_to_recordset($1) t(${typed.join()}, is_sale boolean, event_at timestamptz, fetch_key bigint))
      insert into ${table} (${columns.map(({ name }) => name).join()}) overriding system value
      select copy.* from copies c, lateral (select ${columns.map((each) => copyOf(table, each)).join()} from t
        where ${isPayloads ? `(is_sale or c.has_body) and c.back <= '${usualDays} days'` : 'true'} offset 0) copy`,
    values: [JSON.stringify(rows)],
  }
}

function copyOf(table: string, column: Column): string {
  const { name, type } = column
  const text = `format(${name}, variadic c.args)`
  const bytes = `convert_to(${text}, 'UTF8')`
  if (name === 'body')
    return table === 'payloads'
      ? bytes
      : `case when c.has_body or workflow like 'billing-%' then ${bytes} end`
  if (name === 'evidence')
    return `jsonb_set_lax(${text}::jsonb, '{fetch,evidence}',
      to_jsonb((fetch_key + c.n * ${keysPerCopy})::text), false, 'return_target')`
  if (isPattern(column)) return `${text}::${type}`
  if (generatedKeys.test(name)) return `${name} + c.n * ${keysPerCopy}`
  if (type.startsWith('timestamp')) return `${name} - c.back`
  if (type === 'date') return `((coalesce(event_at, now()) - c.back) at time zone 'UTC')::date`
  if (name === 'terms' || name === 'links')
    return `array(select term # c.n from unnest(${name}) term)`
  if (name !== 'operation_id') return name
  return `overlay(overlay(md5(${name}::text || c.n) placing '4' from 13) placing '8' from 17)::uuid`
}
