/** Checks the `rows` query, at the start and in `doctor`. It warns where a wrong result is likely but not certain. */
import { withKeyedPlans, withLockTimeout } from '../../base/postgres/transactions.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import type { AppRows } from '../rules/rows/app-rows.ts'

interface Field {
  readonly name: string
  /** The table or view that the column comes from, or 0 for an expression. */
  readonly tableID: number
  readonly dataTypeID: number
  readonly dataTypeModifier: number
}

/** Changes nothing, and returns warnings. @throws HookledgerError HKL_CONFIG_INVALID */
export function checkRows(db: Database, rows: AppRows): Promise<string[]> {
  const check = async (tx: Executor): Promise<string[]> => {
    // A role with the name of Hookledger's schema has that schema first in its search path.
    const [path] = await tx.query<{ is_first: boolean | null }>({
      text: 'select current_schema() = $1 as is_first',
      values: [db.schemaName],
    })
    if (path?.is_first === true && /\b(?:from|FROM)\s+"?orders\b(?!"?\.)/.test(rows.from))
      throw invalid(
        `reads Hookledger's own table, because the schema ${db.schemaName} is first in this role's search path: write public.orders, in your hooks too`,
      )
    const text = `select * from ${rows.from} limit 0`
    const result = await explained('is not a valid query', tx.execute({ text, extended: true }))
    // pg-native does not report a column's table.
    const field = (name: string): Field =>
      ({ tableID: 0, ...(result.fields as Field[]).find((each) => each.name === name) }) as Field
    rows.forgetShape()
    await explained('cannot be read', rows.read(tx, []))
    await explained('cannot be locked', rows.lock(tx, [], 'skip'))
    await requireTableLock(tx, field('id').tableID)
    const warnings = [
      await unlockedRows(tx, rows),
      await hiddenRows(tx),
      await decimalTotal(tx, rows, field('total')),
      await missingIndex(tx, rows),
    ]
    return warnings.flatMap((each) => (each === null ? [] : `orders.rows ${each}`))
  }
  return withKeyedPlans(db, check)
}

/** PostgreSQL accepts a locking clause over WITH or a function, and then locks nothing. */
async function requireTableLock(tx: Executor, tableOfId: number): Promise<void> {
  const [row] = await tx.query<{ is_locked: boolean | null }>({
    text: `select bool_or(c.relkind in ('r', 'p')) and bool_or($1::oid in (0, c.oid)) as is_locked
      from pg_locks l join pg_class c on c.oid = l.relation
      where l.pid = pg_backend_pid() and l.mode = 'RowShareLock'`,
    values: [tableOfId],
  })
  if (row?.is_locked !== true)
    throw invalid(
      'cannot be locked: PostgreSQL locks no rows through WITH or a function; select from the table itself',
    )
}

interface Plan {
  readonly 'Node Type': string
  readonly Output?: readonly string[]
  readonly Plans?: readonly Plan[]
}

/** Through a view with UNION ALL, PostgreSQL locks the tables and none of their rows. A locked row has a `ctid`. */
async function unlockedRows(tx: Executor, rows: AppRows): Promise<string | null> {
  const [row] = await tx.query<{ 'QUERY PLAN': [{ Plan: Plan }] }>({
    text: `explain (verbose, format json) select r.id from ${rows.from} for no key update`,
  })
  const nodes = (plan: Plan): Plan[] => [plan, ...(plan.Plans ?? []).flatMap(nodes)]
  const top = row?.['QUERY PLAN'][0].Plan as Plan
  const locks = nodes(top).filter((each) => each['Node Type'] === 'LockRows')
  const columns = locks.flatMap(({ Output = [] }) => Output)
  const locked = columns.filter((each) => /\bctid\b/.test(each))
  const fix = 'select from the table itself, and leave archived rows out'
  // postgres_fdw locks rows on the remote server, which the plan does not show.
  if (locked.length === 0 && nodes(top).some((each) => each['Node Type'] === 'Foreign Scan'))
    return 'reads a foreign table, so a canceled order could be fulfilled unless its wrapper locks rows: select from a local table'
  if (locked.length === 0)
    throw invalid(
      `cannot be locked: PostgreSQL locks no rows through a view with UNION ALL; ${fix}`,
    )
  // A view with a security barrier locks its rows in a node of its own, under other names.
  const table = /^(\w+|"[^"]+")\.(?:\w+|"[^"]+")$/.exec(top.Output?.[0] ?? '')?.[1]
  const isOwn = table === undefined || locks.length > 1 || locked.includes(`${table}.ctid`)
  return isOwn
    ? null
    : `locks a joined table, but not the one that its id comes from, so a canceled order could be fulfilled: ${fix}`
}

/** The warning about row-level security alone. Null also if this role cannot run the query now. */
export function checkPolicies(db: Database, rows: AppRows): Promise<string | null> {
  return withLockTimeout(db, 1000, async (tx) => {
    await rows.lock(tx, [], 'skip')
    return hiddenRows(tx)
  }).catch(() => null)
}

/** A policy hides a row from a read, or only from a lock. Call it after the query has run in this transaction. */
async function hiddenRows(tx: Executor): Promise<string | null> {
  const applies = `p.polrelid = c.oid and p.polcmd in ('*', 'r', 'w')
    and exists (select from unnest(p.polroles) role where case role when 0 then true else pg_has_role(role, 'usage') end)`
  const allowsAll = (command: string): string => `exists (select from pg_policy p where ${applies}
    and p.polpermissive and p.polcmd in ('*', ${command}) and pg_get_expr(p.polqual, c.oid) = 'true')`
  const tables = await tx.query<{ name: string; role: string }>({
    text: `select c.oid::regclass::text as name, current_user as role
      from pg_locks l join pg_class c on c.oid = l.relation
      where l.pid = pg_backend_pid() and c.relrowsecurity and row_security_active(c.oid)
        and not (${allowsAll(`'r'`)} and ${allowsAll(`case l.mode when 'RowShareLock' then 'w' else 'r' end::"char"`)}
          and not exists (select from pg_policy p where ${applies} and not p.polpermissive))
      order by 1 limit 1`,
  })
  const [{ name, role } = { name: null, role: null }] = tables
  return name === null
    ? null
    : `reads ${name}, whose row-level security can hide rows from the role ${role}, so their payments would wait or be held: create a policy for all commands with "to ${role} using (true)"`
}

/** An expression such as `total * 100` prints zeros after the point too, so only its fractions count. */
async function decimalTotal(tx: Executor, rows: AppRows, total: Field): Promise<string | null> {
  const isColumn = total.tableID !== 0
  const [{ type } = { type: '' }] = await tx.query<{ type: string }>({
    text: 'select format_type($1::oid, $2::integer) as type',
    values: [total.dataTypeID, total.dataTypeModifier],
  })
  if (['smallint', 'integer', 'bigint'].includes(type)) return null
  // One row that the query cannot compute, or a slow sum, must not refuse the start.
  await tx.query({ text: 'savepoint sample; set local statement_timeout = 1000' })
  const [row] = await tx
    .query<{ total: string }>({
      text: `select total from (select r.total::text as total from ${rows.from} limit 100) sample where total ~ $1 limit 1`,
      values: [isColumn ? '\\.' : '\\.0*[1-9]'],
    })
    .catch(() => [])
  await tx.query({ text: 'rollback to savepoint sample' })
  const example = row?.total ?? null
  const hasScale = /^(?:real|double precision|money|numeric\(\d+,[1-9]\d*\))$/.test(type)
  if (example === null && !(hasScale && isColumn)) return null
  return `returns a total of type ${type}${example === null ? '' : `, such as ${example.slice(0, 30)}`}, but a total is read as minor units, so 49.00 would mean 49 cents: return round(total * 100)::bigint, or total::bigint if it holds minor units`
}

async function missingIndex(tx: Executor, rows: AppRows): Promise<string | null> {
  const { idType } = await rows.shape(tx)
  const plan = await tx.query({
    text: `explain select from ${rows.from} where r.id = any ((select null::${idType}[])::${idType}[])`,
  })
  const isIndexed = plan.some((line) =>
    /Index Cond: .*= ANY \((\$|\(+InitPlan)/.test(String(line['QUERY PLAN'])),
  )
  return isIndexed
    ? null
    : 'has no index on its id, so every payment scans the table: create one, or return the indexed column without a cast'
}

const fixes: Readonly<Record<string, string>> = {
  '42501': "; grant SELECT and UPDATE on the table to the worker's role",
  '0A000':
    '; select from the table itself, and move sums and outer joins into subqueries in the column list',
}

/** A lost connection or a timeout says nothing about the query, so it keeps its own error. */
async function explained<T>(what: string, running: Promise<T>): Promise<T> {
  try {
    return await running
  } catch (error) {
    const state = sqlstateOf(error) ?? ''
    if (!/^(42|0A|22|3F|08P01)/.test(state)) throw error
    throw invalid(`${what}: ${(error as Error).message}${fixes[state] ?? ''}`, error)
  }
}

function invalid(problem: string, cause?: unknown): HookledgerError {
  return new HookledgerError('HKL_CONFIG_INVALID', `orders.rows ${problem}`, { cause })
}
