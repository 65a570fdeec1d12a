/** Writes sql/tables.md from a freshly migrated database. With --check, fails if it is out of date. */
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startEmbeddedPostgres } from '../src/dev/postgres/start.ts'
import { migrate } from '../src/postgres/schema/migrate.ts'
import { createDatabase, createPool } from '../src/postgres/connection/pool.ts'

const target = join(import.meta.dirname, '../sql/tables.md')

/** PostgreSQL 18 also lists "not null" as constraints, which would make the text depend on the version. */
const listing = `
  select format(E'## %s\\n\\n\`\`\`\\n%s\\n\`\`\`\\n', c.relname, string_agg(l.line, E'\\n' order by l.part, l.place, l.line collate "C")) as text
  from pg_class c, lateral (
    select 1 as part, a.attnum as place, concat_ws(' ', a.attname, format_type(a.atttypid, a.atttypmod),
      case when a.attnotnull then 'not null' end, case when a.attidentity <> '' then 'identity' end,
      case when a.attgenerated = '' then 'default ' else 'generated ' end || pg_get_expr(d.adbin, d.adrelid, true)) as line
    from pg_attribute a left join pg_attrdef d on (d.adrelid, d.adnum) = (a.attrelid, a.attnum)
    where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
    union all select 2, 0, pg_get_constraintdef(k.oid, true) from pg_constraint k where k.conrelid = c.oid and k.contype not in ('n', 't')
    union all select 3, 0, pg_get_indexdef(i.indexrelid, 0, true) from pg_index i
      where i.indrelid = c.oid and not exists (select from pg_constraint k where k.conindid = i.indexrelid and k.conrelid = c.oid)
    union all select 4, 0, pg_get_triggerdef(t.oid, true) from pg_trigger t where t.tgrelid = c.oid and not t.tgisinternal) l
  where c.relnamespace = 'hookledger'::regnamespace and c.relkind in ('r', 'p') and not c.relispartition
  group by c.relname order by c.relname`

async function tables(): Promise<string[]> {
  const dataDir = mkdtempSync(join(tmpdir(), 'hookledger-tables-'))
  // The server's own account must be able to enter it.
  chmodSync(dataDir, 0o755)
  const server = await startEmbeddedPostgres({ dataDir })
  const pool = createPool({ connectionString: server.url, statementTimeoutMs: 120_000 })
  try {
    const db = createDatabase(pool, 'hookledger')
    await migrate(db, { environment: 'test', partitionsAheadDays: 1 })
    const rows = await db.query<{ text: string }>({ text: listing })
    return rows.map(({ text }) => text.replaceAll('hookledger.', ''))
  } finally {
    await pool.end()
    await server.stop('immediate')
    rmSync(dataDir, { recursive: true, force: true })
  }
}

const heading =
  '# Tables\n\n`npm run generate` writes this file from a migrated database. The migrations that add a column explain it.\n'
const text = [heading, ...(await tables())].join('\n')
if (!process.argv.includes('--check')) writeFileSync(target, text)
else if (readFileSync(target, 'utf8') !== text) {
  console.error('sql/tables.md is stale: run npm run generate')
  process.exitCode = 1
}
