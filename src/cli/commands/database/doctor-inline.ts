/** `doctor` for a configuration with `createInline`: its options, its connection and its table. */
import { confirmations } from '../../../monitoring/health/setup/confirmations.ts'
import { diagnoseOpenTables } from '../../../monitoring/health/setup/open-tables.ts'
import { createTableSql } from '../../../engine/inbox/inline-table.ts'
import {
  openInline,
  unreachableInline,
  unsafeInline,
  type InlineOptions,
} from '../../../library/inline/options.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { advice, fatal, type Diagnosis } from '../../../base/postgres/schema/diagnosis.ts'
import type { ExitCode } from '../../exit-codes.ts'
import { confirmationsText } from '../../format/going-live-text.ts'
import type { Output } from '../../format/output.ts'
import { joinLines, plural } from '../../format/table.ts'

export async function doctorInline(options: InlineOptions, out: Output): Promise<ExitCode> {
  const refused = unsafeInline(options)
  if (refused.length > 0) {
    out.result({ healthy: false, refused, found: [], roles: [] }, (safe, style) =>
      joinLines([
        style.bad(`the setup has ${plural(refused.length, 'problem')}`),
        ...safe.refused.map((line) => `${style.bad('refused')} ${line}`),
      ]),
    )
    return 3
  }
  const { connected, table, environment } = openInline(options)
  const all = await diagnoseTable(connected.database, table).finally(() => connected.close?.())
  all.push(...unreachableInline(options).map(advice))
  const found = all.filter(({ isNote }) => !isNote)
  const notes = all.flatMap(({ isNote, message }) => (isNote ? message : []))
  const confirm = environment === 'live' ? confirmations['Inline handlers'] : []
  // The fields have the names of the full report, whose notes are in `roles`.
  out.result(
    { healthy: found.length === 0, refused, found, roles: notes, confirm },
    (safe, style) =>
      joinLines([
        safe.healthy
          ? style.good('no problems found')
          : style.bad(`the setup has ${plural(found.length, 'problem')}`),
        ...safe.found.map(({ message }) => `${style.warning('look at')} ${message}`),
        found[0]?.code === 'HKL_SCHEMA_MISSING' && `${createTableSql(table)};`,
        ...safe.roles.map((line) => `${style.faint('note')} ${line}`),
        ...confirmationsText(safe.confirm),
      ]),
  )
  return found.length === 0 ? 0 : 3
}

async function diagnoseTable(db: Database, table: string): Promise<Diagnosis[]> {
  const [row] = await db.query<{ is_writable: boolean | null }>({
    text: `select bool_and(has_table_privilege(to_regclass($1), r)) as is_writable
      from unnest('{select,insert,delete}'::text[]) r`,
    values: [table],
  })
  const open = await diagnoseOpenTables(db, table)
  if (row?.is_writable === true) return open
  const problem =
    row?.is_writable === false
      ? fatal('HKL_SCHEMA_BROKEN', `this login needs select, insert and delete on ${table}`)
      : fatal('HKL_SCHEMA_MISSING', `the table ${table} is missing: create it in your migrations`)
  return [problem, ...open]
}
