/**
 * Brings an order's open *requests* (refunds, captures and cancellations) from the database into a decision.
 *
 * The app stores a request as a row of `order_requests`, in its own transaction. The order's next decision reads
 * that row, with the state of its calls to the provider, and records a `request` fact for it.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import { leftToRetry, requestsOf, type Asked } from './facts.ts'
import { recordPurpose } from './purpose.ts'

/** One call to the provider, as the outbox has it. Its state is `missing` if the source cannot make such a call. */
export interface Operation {
  readonly id: string
  readonly state: string
  readonly attempts: number
  /** The id that the provider returned. */
  readonly receipt: string | null
  /** Set if no call was made, because a check just before it found the refund on this payment, with this id. */
  readonly found: { readonly payment: string; readonly operationId: string } | null
  readonly error: string | null
}

/** A row of `order_requests`. It has one operation for each payment of its plan, in the same sequence. */
export interface OpenRequest extends Asked {
  readonly order: string
  readonly operations: readonly Operation[]
}

/**
 * SQL that turns the row `r` of `order_requests` into an {@link OpenRequest}, as JSON. `s` is the schema. In it, `n`
 * is one of the request's operation ids, and `o` is that operation's row in the outbox, if it has one.
 * `offset 0` makes the planner look each operation up by its key.
 */
export function requestJsonSql(s: string): string {
  return `json_build_object(
    'order', r.order_id, 'key', r.key, 'kind', r.kind,
    'amount', r.amount::text, 'payment', r.payment, 'origin', r.origin,
    'retries', r.retries, 'purpose', r.purpose, 'rowTotal', r.row_total,
    'operations', array(
      select json_build_object(
        'id', n.id,
        'state', coalesce(o.state, 'missing'),
        'attempts', o.attempts,
        'error', o.last_error,
        'found', case when o.receipt ->> 'foundOn' is not null
          then json_build_object('payment', o.receipt ->> 'foundOn', 'operationId', o.receipt ->> 'foundAs') end,
        'receipt', case when jsonb_typeof(o.receipt -> 'id') in ('string', 'number')
          then o.receipt ->> 'id' end)
      from unnest(r.operations) with ordinality as n(id, place)
      left join lateral (
        select *
        from ${s}outbox_operations
        where operation_id = n.id
        offset 0) o on true
      order by n.place))`
}

/** Adds a `request` fact for each stored request that has none yet. A `receivedMs` of zero records no time. */
export function recordNewRequests(
  facts: OrderFacts,
  stored: readonly Asked[],
  receivedMs: number,
): void {
  const known = new Set(facts.all('request').map(({ data }) => data.name))

  // Each request remembers how many payments were captured before this decision. If the order has more later, a
  // cancellation knows that a capture has overtaken it.
  const captured =
    facts.all('captured').length - facts.added.filter(({ type }) => type === 'captured').length

  for (const asked of stored.filter(({ key }) => !known.has(key))) {
    const completed = withRetryDefaults(facts, asked)
    const { key, kind, amount, payment, origin, retries } = completed
    // Whether a refund is for returned goods, or a compensation.
    const purpose = recordPurpose(facts, completed)
    facts.append('request', {
      ...{ name: key, kind, amount, payment, origin, captured },
      ...(retries && { retries }),
      ...(purpose && { purpose }),
      ...(receivedMs > 0 && { receivedMs }),
    })
  }
}

/**
 * Fills in what a retry leaves out, from the failed request that it names. If a refund of 15 from `pi_1` has
 * failed and 5 were returned since, the retry is for 10 from `pi_1`. The usual defaults would refund all of the
 * newest payment.
 */
function withRetryDefaults(facts: OrderFacts, asked: Asked): Asked {
  const failure = asked.retries && requestsOf(facts).find(({ key }) => key === asked.retries)
  if (!failure) return asked
  // Only a refund keeps its payment. A capture may take a newer authorization than the one that was refused.
  const planned = failure.kind === 'refund' ? failure.plan?.targets[0]?.payment : undefined
  const left = leftToRetry(requestsOf(facts), failure.key)
  const isPartlyRefunded = left !== null && left > 0n && left < BigInt(failure.amount ?? 0)
  return {
    ...asked,
    purpose: failure.purpose,
    amount: asked.amount ?? (isPartlyRefunded ? String(left) : failure.amount),
    payment: asked.payment ?? failure.payment ?? planned ?? null,
  }
}

/**
 * Adds the requests that no decision has seen yet to these orders' facts, only in memory, so that a read of an
 * order shows them at once.
 */
export async function addUnseenRequests(
  s: string,
  tx: Pick<Executor, 'query'>,
  orders: ReadonlyMap<string, OrderFacts>,
): Promise<void> {
  // A request with `due_at` has not ended, and one without operations has not been sent.
  const rows = await tx.query<Asked & { order_id: string }>({
    text: `select order_id, key, kind, amount::text as amount, payment, origin, retries, purpose, row_total as "rowTotal"
      from ${s}order_requests
      where order_id = any ($1::text[])
        and due_at is not null
        and operations = '{}'
      order by sequence`,
    values: [[...orders.keys()]],
  })
  for (const row of rows)
    recordNewRequests(orders.get(row.order_id) as OrderFacts, [row], Date.now())
}
