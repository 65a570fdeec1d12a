/**
 * Whether the schema still enforces what the promises rest on. An index, a foreign key or a trigger
 * that is missing, invalid or switched off changes no answer until the day when it matters.
 */
import type { Diagnosis } from './diagnosis.ts'
import type { Database } from '../executor.ts'

/** A uniqueness that a promise rests on: key columns with commas between, and the condition of a partial one. */
type PromisedIndex = readonly [
  promise: string,
  table: string,
  index: string,
  columns: string,
  predicate?: string,
]

/** The indexes and triggers that the guarantees rest on. */
export interface SchemaGuards {
  readonly indexes: readonly PromisedIndex[]
  /** Tables whose rows never change. Each has a trigger named `<table>_append_only`. */
  readonly appendOnly: readonly string[]
}

const promisedIndexes: readonly PromisedIndex[] = [
  ['P1', 'sources', 'sources_identity_key', 'provider,provider_account,environment'],
  ['P1', 'inbox_events', 'inbox_events_identity_key', 'source_id,event_id'],
  ['P1', 'inbox_ready', 'inbox_ready_pkey', 'event_key'],
  [
    'P2',
    'fulfillment_effects',
    'fulfillment_effects_pkey',
    'order_id,effect_type,effect_reference',
  ],
  ['P2', 'ledger_payments', 'ledger_payments_pkey', 'source_id,payment_id'],
  ['P2', 'order_names', 'order_names_pkey', 'source_id,kind,name'],
  ['P2', 'orders', 'orders_pkey', 'order_id'],
  ['P3', 'ledger_decisions', 'ledger_decisions_final_key', 'event_key', 'final'],
  ['P3', 'inbox_delayed', 'inbox_delayed_pkey', 'event_key'],
  ['P3', 'inbox_deferred', 'inbox_deferred_pkey', 'event_key'],
  ['P3', 'inbox_ignored', 'inbox_ignored_pkey', 'event_key'],
  ['P3', 'inbox_dead', 'inbox_dead_pkey', 'event_key'],
  ['P3', 'inbox_suspects', 'inbox_suspects_pkey', 'event_key'],
  ['P3', 'inbox_gathers', 'inbox_gathers_pkey', 'event_key'],
  ['P3', 'looked_at', 'looked_at_pkey', 'order_id,source_id,kind,object_id'],
  ['P3', 'fetches', 'fetches_pkey', 'order_id,source_id,kind,object_id'],
  ['P8', 'evidence', 'evidence_number_key', 'order_id,source_id,kind,object_id,number'],
  ['P4', 'ledger_decisions', 'ledger_decisions_order_key', 'order_id,decision_id,entitles'],
  ['P4', 'workflow_states', 'workflow_states_pkey', 'workflow,state'],
  ['P4', 'workflow_states', 'workflow_states_entitles_key', 'workflow,state,entitles'],
  ['P4', 'entitlements', 'entitlements_pkey', 'order_id,subject,entitlement'],
  ['P5', 'inbox_waits', 'inbox_waits_pkey', 'kind,source_id,name,event_key'],
  ['P5', 'customer_links', 'customer_links_pkey', 'source_id,customer_id'],
  ['P5', 'subject_merges', 'subject_merges_pkey', 'from_subject'],
  ['P5', 'entitlement_ends', 'entitlement_ends_pkey', 'valid_until,order_id,subject,entitlement'],
  ['P5', 'findings', 'findings_pkey', 'finding_id'],
  ['P6', 'outbox_operations', 'outbox_operations_pkey', 'operation_id'],
  ['P6', 'outbox_attempts', 'outbox_attempts_number_key', 'operation_id,number'],
  ['P6', 'outbox_answers', 'outbox_answers_pkey', 'attempt_id'],
]

/** Foreign keys and conditions behind P4. */
export const promisedConstraints: readonly (readonly [
  table: string,
  name: string,
  what: string,
])[] = [
  ['ledger_decisions', 'ledger_decisions_state_fkey', 'foreign key'],
  ['entitlements', 'entitlements_granted_by_fkey', 'foreign key'],
  ['ledger_decisions', 'ledger_decisions_entitles_check', 'check'],
  ['entitlements', 'entitlements_granting_check', 'check'],
  ['entitlements', 'entitlements_active_check', 'check'],
]

/** The guards of the tables that belong to no feature. */
export const genericGuards: SchemaGuards = {
  indexes: promisedIndexes,
  appendOnly: [
    'ledger_decisions',
    'fulfillment_effects',
    'operator_acts',
    'payload_reads',
    'outbox_attempts',
    'outbox_answers',
    'operation_reads',
    'erasures',
    'erased_events',
  ],
}

/** Triggers of other tables whose rows are added, and of which only what is named there ever changes. */
const keptTables: readonly (readonly [table: string, trigger: string])[] = [
  ['repairs', 'repairs_append_only'],
  ['evidence', 'evidence_append_only'],
  ['evidence', 'evidence_permanent'],
]

/** Looks at everything. */
export async function diagnoseSchema(db: Database, guards: SchemaGuards): Promise<Diagnosis[]> {
  return [
    ...(await diagnoseIndexes(db, guards)),
    ...(await diagnoseConstraints(db)),
    ...(await diagnoseTriggers(db, guards)),
    ...(await diagnosePersistence(db)),
  ]
}

interface IndexRow {
  readonly table: string
  readonly index: string
  readonly unique: boolean
  readonly valid: boolean
  readonly immediate: boolean
  readonly columns: string[]
  readonly predicate: string | null
  readonly collated: boolean
}

async function diagnoseIndexes(db: Database, { indexes }: SchemaGuards): Promise<Diagnosis[]> {
  const rows = await db.query<IndexRow>({
    text: `select t.relname as table, c.relname as index, i.indisunique as unique,
        (i.indisvalid and i.indisready and i.indislive) as valid, i.indimmediate as immediate,
        -- an expression has no column: it stands as an empty name, which nothing promises
        (select array_agg(coalesce(a.attname, '')::text order by k.n)
          from unnest(i.indkey::smallint[]) with ordinality k(attnum, n)
          left join pg_attribute a on a.attrelid = i.indrelid and a.attnum = k.attnum
          where k.n <= i.indnkeyatts) as columns,
        pg_get_expr(i.indpred, i.indrelid) as predicate,
        not exists (select from unnest(i.indcollation::oid[]) as k(oid) join pg_collation l on l.oid = k.oid
          where l.collname not in ('C', 'POSIX')) as collated
      from pg_index i
      join pg_class c on c.oid = i.indexrelid
      join pg_class t on t.oid = i.indrelid
      join pg_namespace n on n.oid = t.relnamespace
      where n.nspname = $1 and t.relname = any ($2::text[])`,
    values: [db.schemaName, [...new Set(indexes.map(([, table]) => table))]],
  })
  return indexes.flatMap((promised) => {
    const [promise, table, index] = promised
    const onTable = rows.filter((row) => row.table === table)
    // Any index that enforces it will do, whatever that is called now.
    if (onTable.some((row) => problemOfIndex(promised, row) === null)) return []
    const named = onTable.find((row) => row.index === index)
    const problem = named === undefined ? 'is missing' : problemOfIndex(promised, named)
    const remedy = '; rebuild it before starting'
    return [broken(promise, `unique index ${index} on ${table} ${problem}`, remedy)]
  })
}

function problemOfIndex(promised: PromisedIndex, row: IndexRow): string | null {
  const [, , , columns, predicate = null] = promised
  // The order of columns matters to speed, not to uniqueness.
  const fits = [...row.columns].sort().join() === columns.split(',').sort().join()
  if (!fits) return `covers (${row.columns.join()}) instead of (${columns})`
  if (!row.unique) return 'is not unique'
  if (!row.valid) return 'is invalid and enforces nothing'
  if (!row.immediate) return 'is deferrable, which no conflict clause can use'
  if (row.predicate !== predicate)
    return row.predicate === null ? 'covers every row' : `covers only rows where ${row.predicate}`
  return row.collated ? null : 'is not collated "C", so an operating system update can corrupt it'
}

async function diagnoseConstraints(db: Database): Promise<Diagnosis[]> {
  const rows = await db.query<{ name: string; table: string; problem: string | null }>({
    // newer servers have keys that are declared and not enforced
    text: `select c.conname as name, t.relname as table, case when not c.convalidated then 'is not validated'
        when to_jsonb(c) ->> 'conenforced' = 'false'
          or exists (select from pg_trigger g where g.tgconstraint = c.oid and g.tgenabled not in ('O', 'A'))
          then 'is not enforced' end as problem
      from pg_constraint c join pg_class t on t.oid = c.conrelid
      where t.relnamespace = to_regnamespace($1) and c.contype in ('f', 'c')`,
    values: [db.schema.slice(0, -1)],
  })
  return promisedConstraints.flatMap(([table, name, what]) => {
    const row = rows.find((each) => each.table === table && each.name === name)
    const problem = row === undefined ? 'is missing' : row.problem
    if (problem === null) return []
    return [broken('P4', `${what} ${name} on ${table} ${problem}`)]
  })
}

async function diagnoseTriggers(db: Database, { appendOnly }: SchemaGuards): Promise<Diagnosis[]> {
  const rows = await db.query<{ table: string; name: string; refuses_all: boolean }>({
    // 58: before, on delete, update and truncate; a condition or a list of columns would leave gaps
    text: `select c.relname as table, t.tgname as name, p.pronamespace = c.relnamespace and p.proname = 'refuse_change'
        and t.tgtype & 58 = 58 and t.tgqual is null and t.tgattr::text = '' as refuses_all
      from pg_trigger t join pg_class c on c.oid = t.tgrelid join pg_proc p on p.oid = t.tgfoid
      where c.relnamespace = to_regnamespace($1) and not t.tgisinternal and t.tgenabled in ('O', 'A')`,
    values: [db.schema.slice(0, -1)],
  })
  return [
    ...appendOnly
      .filter((table) => !rows.some((row) => row.table === table && row.refuses_all))
      .map((table) => `that keeps ${table} append-only`),
    ...keptTables
      .filter(([table, name]) => !rows.some((row) => row.table === table && row.name === name))
      .map(([table, name]) => `${name} that keeps ${table} immutable`),
  ].map((trigger) => broken('P8', `the trigger ${trigger} is missing or disabled`))
}

async function diagnosePersistence(db: Database): Promise<Diagnosis[]> {
  const rows = await db.query<{ name: string }>({
    text: `select relname as name from pg_class where relnamespace = to_regnamespace($1) and relkind in ('r', 'p') and relpersistence <> 'p' order by relname`,
    values: [db.schema.slice(0, -1)],
  })
  return rows.map(({ name }) => {
    const remedy = `; run: alter table ${db.schema}${name} set logged`
    return broken('P1', `table ${name} is unlogged and would be empty after a crash`, remedy)
  })
}

function broken(promise: string, problem: string, remedy = ''): Diagnosis {
  const message = `${problem}${remedy}`
  return { code: 'HKL_SCHEMA_BROKEN', message, breaks: promise }
}
