/**
 * Fetches the payments that refunds and disputes wait for, because one may have paid a row before the first start.
 * `rules/decide/earlier-payments.ts` then records it. A shop that had no paid rows fetches nothing.
 */
import { deadlines } from '../../base/core/deadlines.ts'
import { RetryAfter } from '../../base/core/errors.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'
import { inSnapshot } from '../../base/postgres/transactions.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { injectEvents } from '../../engine/inbox/inject.ts'
import { RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { isReturnedFromBefore } from '../rules/decide/earlier-payments.ts'
import type { StoredSource } from '../rules/hooks/order-details.ts'
import type { OrdersSetup } from '../rules/options/setup.ts'
import { otherAccount } from '../rules/route/accounts.ts'
import { capturedName, namedOrder } from '../rules/route/find-order.ts'
import { fetchStored } from '../rules/route/former-names.ts'
import { commandEvent } from '../rules/route/read-report.ts'
import { bucketMask } from '../rules/rows/app-rows.ts'
import { fetchSale } from '../rules/sales/fetch.ts'
import { readStartMs } from './first-start.ts'

interface Wait extends StoredSource {
  readonly key: string
  readonly sourceId: number
  readonly payment: string
  readonly type: string
  /** No event with a lower key can still begin to wait. */
  readonly isPassed: boolean
}

export function earlierReturnsJob(db: Database, orders: OrdersSetup): Job {
  const s = db.schema
  const { earlierReturnsKey: position } = storedValues
  const unseen = `w.kind = '${capturedName}' and w.event_key > coalesce(${position.sql(s)}::bigint, 0)`
  return {
    name: 'earlier returns',
    phase: 'periodic',
    condition: `exists (select from ${s}earlier_paid_rows where bucket between 0 and ${bucketMask})
      and exists (select from ${s}inbox_waits w where ${unseen})`,
    async turn(until) {
      const waits = await db.query<Wait>({
        text: `select event_key::text as key, w.source_id as "sourceId", w.name as payment, e.event_type as type,
            n.provider, n.provider_account as account, n.environment,
            e.received_at < now() - interval '1 minute'
              and not exists (select from ${s}inbox_ready r where r.event_key < w.event_key) as "isPassed"
          from (select * from ${s}inbox_waits w where ${unseen} order by event_key limit 1000) w
          join ${s}inbox_events e using (event_key) join ${s}sources n on n.source_id = w.source_id order by w.event_key`,
      })
      const fetched = new Set<string>()
      const passed: string[] = []
      let added = 0
      try {
        for (const [index, wait] of waits.entries()) {
          if (performance.now() > until) break
          const id = `${wait.sourceId} ${wait.payment}`
          if (isReturn(orders, wait) && !fetched.has(id)) {
            fetched.add(id)
            try {
              added += await follow(db, orders, wait)
            } catch (error) {
              // The payment's checkout may still appear, so the position stays before it.
              if (error instanceof RetryAfter) continue
              throw error
            }
          }
          if (wait.isPassed && passed.length === index) passed.push(wait.key)
        }
      } finally {
        if (passed.length > 0) await position.save(db, String(passed.at(-1)))
      }
      return added > 0
    },
  }
}

/** On Stripe, a payment also waits for the checkout that has its tag. */
function isReturn({ sources, nameOf }: OrdersSetup, wait: Wait): boolean {
  const { types = [], returns } = sources.get(nameOf(wait))?.payments ?? {}
  return !returns || returns.types.includes(wait.type) || !types.includes(wait.type)
}

/** Returns how many events it has stored. @throws RecordsError or RetryAfter if a later fetch may succeed */
async function follow(db: Database, orders: OrdersSetup, wait: Wait): Promise<number> {
  const name = orders.nameOf(wait)
  const account = otherAccount(orders.sources, { ...wait, name })
  const signal = AbortSignal.timeout(deadlines.blockingRead)
  // One unreadable payment, or one merchant's revoked key, must not hold up the others.
  const unlessUnreadable = (error: unknown): null => {
    const trouble = error instanceof RecordsError && error.trouble
    if (trouble === 'garbage' || (trouble === 'refused' && account !== undefined)) return null
    throw error
  }
  const payment = await fetchStored(orders, wait, wait.payment, signal, account).catch(
    unlessUnreadable,
  )
  if (!payment || !isReturnedFromBefore(payment, await readStartMs(db))) return 0
  let order = namedOrder(orders, payment, name, account)
  if (order === undefined) {
    // Stripe does not copy a checkout's metadata to its payment.
    const wanted = { source: name, account, id: payment.id }
    const sale = await fetchSale(orders, wanted, signal).catch(unlessUnreadable)
    if (sale === null || typeof sale === 'string') return 0
    const metadata = { ...sale.metadata, ...payment.metadata }
    order = namedOrder(orders, { ...payment, metadata }, name, account)
  }
  if (!order) return 0
  const rows = await inSnapshot(db, (tx) => orders.rows.read(tx, [order]))
  if (rows.get(order)?.wasPaidEarlier !== true) return 0
  // With this action, a worker of the previous release follows the refund too, and does not skip it.
  const event = commandEvent({ order, action: 'delivered' }, 'earlier', payment)
  return (await injectEvents(db, db.schema, [{ sourceId: wait.sourceId, event }], 'reconciliation'))
    .length
}
