/** Checks one of the app's own orders: its state in the ledger, how often it was fulfilled, and the app's row. */
import type { End } from './ends.ts'
import type { Asked, Violation } from './verdict.ts'

/** How an order must end. */
export interface ExpectedOrder {
  readonly states: readonly string[]
  /** Absent if either is right, as when a refund races its payment. */
  readonly isFulfilled?: boolean
}

/** In the other states, the app may grant access or not. */
const settledStates = ['unpaid', 'paid', 'refunded', 'lost']

interface JudgedRow {
  readonly id: string
  readonly query: string
  readonly granted?: string | undefined
}

const rowSql = (query: string): string =>
  `from (${query.trim().replace(/;$/, '')}\n) r where r.id::text = $1`

/** The row as the app's `rows` query returns it. */
export async function readRow(
  db: Asked,
  query: string,
  id: string,
  hasAccount = false,
): Promise<Record<string, unknown> | undefined> {
  const { rows } = await db.query(
    `select r.total::text, r.currency::text, r.state::text${hasAccount ? ', r.account::text' : ''} ${rowSql(query)}`,
    [id],
  )
  return rows[0]
}

/** An end that is the same for every generated id. Of the ledger it keeps the destinations of operations. */
export function withoutOrderId(end: End, id: string): End {
  const general = (_: string, value: unknown): unknown =>
    value === id ? "<the order's id>" : value
  return {
    ...end,
    orders: end.orders
      .flatMap((line) => /^(operation) .*? (to \S+)/.exec(line)?.slice(1).join(' ') ?? [])
      .sort(),
    // A short number may also be a quantity, and sequences give the same one in every case.
    tables: /^\d{1,4}$/.test(id)
      ? end.tables
      : (JSON.parse(JSON.stringify(end.tables), general) as End['tables']),
  }
}

export async function judgeOrder(
  db: Asked,
  schema: string,
  { id, query, granted }: JudgedRow,
  { states, isFulfilled }: ExpectedOrder,
): Promise<Violation[]> {
  const h = `"${schema.replaceAll('"', '""')}"`
  const { rows } = await db.query(
    `select coalesce((select state from ${h}.orders where order_id = $1), 'unpaid') as state,
       exists (select from ${h}.fulfillment_effects where order_id = $1 and effect_type = 'fulfillment') as fulfilled,
       (select evidence ->> 'reason' from ${h}.findings where order_id = $1 and kind = 'payment_held' and state = 'open') as reason`,
    [id],
  )
  const { state, fulfilled, reason } = rows[0] as {
    state: string
    fulfilled: boolean
    reason: string | null
  }
  const found = (fault: string, detail: string): Violation[] => [
    { fault, promise: 'P4', detail: `order ${id} is ${state}, ${detail}` },
  ]
  if (!states.includes(state))
    return found(
      'ended_differently',
      `but should be ${states.join(' or ')}${reason === null ? '' : `; its payment is held: ${reason}`}`,
    )
  if (fulfilled !== (isFulfilled ?? fulfilled))
    return found('ended_differently', `and fulfill ${fulfilled ? 'ran' : 'did not run'}`)
  // Reconciliation also accepts a row that was archived or is settled elsewhere.
  const row = await readRow(db, query, id)
  if (row === undefined || row['state'] === 'external') return []
  if ((row['state'] === 'paid') === (state === 'paid')) {
    if (granted === undefined || !settledStates.includes(state)) return []
    const column = `r."${granted.replaceAll('"', '""')}"`
    const [access] = (await db.query(`select ${column} as granted ${rowSql(query)}`, [id])).rows
    if (access?.['granted'] !== (state !== 'paid')) return []
    if (state === 'paid')
      return found('access_differs', 'but its access is not granted: grant it in orders.fulfill')
    return fulfilled
      ? found(
          'refund_ignored',
          `but its access is still granted: end it in orders.changed when order.state is '${state}'`,
        )
      : found('unpaid_granted', 'but its access is granted: grant it in orders.fulfill only')
  }
  if (state === 'paid')
    return found(
      'row_differs',
      `but its row is ${String(row['state'])}: fulfill and changed must leave a row that orders.rows returns as paid`,
    )
  return fulfilled
    ? found(
        'refund_ignored',
        `but its row is still paid: close it in orders.changed when order.state is '${state}'`,
      )
    : found('unpaid_granted', 'but its row is paid: mark it as paid in fulfill only')
}
