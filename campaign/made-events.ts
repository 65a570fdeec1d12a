/**
 * Events that no list of the provider has and that a pass made from a record: each must name an object that the provider
 * has, say what that object is, and have the digest that it was stored under.
 */
import type { Pool } from 'pg'
import type { ObjectKind } from '../src/dev/testing/stripe/double/object-kinds.ts'
import type { StripeVerbs } from '../src/dev/testing/stripe/double/verbs.ts'

const kinds: readonly ObjectKind[] = [
  'checkout.session',
  'payment_intent',
  'charge',
  'refund',
  'dispute',
  'subscription',
  'invoice',
  'invoice_payment',
]

/** One of them. */
export interface MadeRow {
  readonly event_id: string
  readonly sha256: string
}

interface StoredObject {
  readonly id?: unknown
  readonly object?: unknown
  readonly created?: unknown
  readonly subscription?: unknown
}

/** Of these rows, those that stand for an object of the provider. */
export async function genuine(
  pool: Pool,
  double: StripeVerbs,
  rows: readonly MadeRow[],
): Promise<readonly MadeRow[]> {
  if (rows.length === 0) return []
  const objects = new Map<string, StoredObject>(
    kinds.flatMap((kind) => double.all(kind).map((each) => [each.id, each] as const)),
  )
  const { rows: bodies } = await pool.query<{
    event_id: string
    event_type: string
    body: Buffer
    changed: string | null
  }>(
    `select e.event_id, e.event_type, p.body, (select order_id from hookledger.outbox_operations
       where e.event_id = 'object:subscription:changed-by:' || operation_id) as changed
     from hookledger.inbox_events e
     join hookledger.payloads p on p.event_key = e.event_key and sha256(p.body) = e.body_sha256
     where e.event_id = any ($1::text[])`,
    [rows.map((row) => row.event_id)],
  )
  const good = new Set(
    bodies
      .filter(({ event_id: id, event_type: type, body, changed }) => {
        const told = JSON.parse(body.toString('utf8')) as {
          readonly type?: unknown
          readonly data?: { readonly object?: StoredObject }
          readonly command?: { readonly action: string }
          readonly payment?: StoredObject
        }
        // A review only decides one of the app's orders again, so it must claim no payment.
        if (type === 'hookledger.order') return told.command?.action === 'review' && !told.payment
        if (type === 'hookledger.payment') return objects.has(String(told.payment?.id))
        const object = told.data?.object
        const known = objects.get(String(object?.id))
        // An action has its subscription fetched with an event that holds only the id.
        if (changed !== null)
          return (
            known?.object === 'subscription' &&
            changed === `stripe:subscription:${String(known.id)}`
          )
        return (
          known !== undefined &&
          id.startsWith('object:') &&
          // A recovered checkout is stored under the subscription that it started.
          (id.includes(String(object?.id)) ||
            id.startsWith(`object:subscription:${String(known.subscription)}:`)) &&
          told.type === type &&
          object?.object === known.object &&
          object?.created === known.created
        )
      })
      .map((row) => row.event_id),
  )
  return rows.filter((row) => good.has(row.event_id))
}
