/** Checks the move from `createInline`. Without its table, a worker would repeat what inline handlers have done. */
import { defaultTable } from '../inbox/inline-table.ts'
import type { Database } from '../../base/postgres/executor.ts'
import type { Diagnosis } from '../../base/postgres/schema/diagnosis.ts'

/** The tables that `createInline` may write to, under any name. Each is as the option `inlineTable` takes it. */
export async function inlineTables(db: Database): Promise<string[]> {
  const tables = await db.query<{ name: string }>({
    text: `select nspname || '.' || relname as name from pg_class c join pg_namespace n on n.oid = relnamespace
      where relkind in ('r', 'p') and not relispartition and relpersistence <> 't' and relnatts >= 6 and (relname = $1
        or 6 = (select count(*) from pg_attribute where attrelid = c.oid
          and attname = any ('{provider,account,environment,event_id,event_type,received_at}'::name[])))
      order by 1`,
    values: [defaultTable],
  })
  return tables.map(({ name }) => name)
}

/** `named` is the quoted table of the option `inlineTable`, and `isStated` is also true if that option is false. */
export async function diagnoseInlineTable(
  db: Database,
  named: string | undefined,
  isStated: boolean = named !== undefined,
): Promise<Diagnosis[]> {
  const tables = await db.query<{ name: string; is_named: boolean | null; rights: string[] }>({
    text: `select format('%s.%I', relnamespace::regnamespace, relname) as name, oid = to_regclass($1) as is_named,
        array(select r from unnest('{select,insert,delete}'::text[]) r
          where has_schema_privilege(relnamespace, 'usage') and has_table_privilege(oid, r)) as rights
      from pg_class where (relname = $2 or oid = to_regclass($1)) and relkind in ('r', 'p')`,
    values: [named ?? null, defaultTable],
  })
  const found: Diagnosis[] = []
  if (named !== undefined && tables.find((each) => each.is_named)?.rights.length !== 3)
    found.push({
      code: 'HKL_SCHEMA_BROKEN',
      message: `inlineTable ${named} is missing or not writable, so handlers fail: create it, and grant the worker select, insert and delete on it`,
    })
  for (const { name, is_named, rights } of tables) {
    if (is_named || isStated) continue
    const text = `select from ${name} limit 1`
    if (rights.includes('select') && (await db.query({ text })).length === 0) continue
    found.push({
      code: 'advice',
      message: `${name} holds the events of inline handlers. If they were this app's, a worker would run them again: set inlineTable: '${name}'. If they are another app's, set inlineTable: false`,
    })
  }
  return found
}
