/**
 * Fetches the payments that can still change. Most providers list by creation time, so no list shows that an old
 * refund has succeeded or an old dispute was lost, and that webhook can be lost like any other.
 */
import { carriedCode } from '../../base/core/failure-codes.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import { MalformedRecord, type RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { paymentStatus, replacedBy } from '../rules/facts/attempts.ts'
import type { PaymentKey } from '../rules/facts/fact-data.ts'
import { isSame, OrderFacts } from '../rules/facts/order-facts.ts'
import type { InspectedOrder } from '../rules/rows/compare-with-ledger.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'

/** Most open payments are abandoned, so they are given up when their order has not changed for this long. */
const isRecentSql = `o.updated_at > now() - interval '30 days'`

export class UnsettledOrders {
  readonly #deps: OrdersCheckSetup
  readonly #check: CheckRun
  readonly #sourceIds: ReadonlySet<number>

  /** Only payments of `sourceIds` count. */
  constructor(deps: OrdersCheckSetup, check: CheckRun, sourceIds: ReadonlySet<number>) {
    this.#deps = deps
    this.#check = check
    this.#sourceIds = sourceIds
  }

  async track(inspected: readonly InspectedOrder[]): Promise<void> {
    const { db } = this.#deps
    const idsWith = (isRecent: boolean): string[] =>
      inspected.flatMap(({ id, facts }) => (this.#paymentsOf(facts, isRecent).length > 0 ? id : []))
    const ids = this.#sourceIds.size === 0 ? [] : idsWith(true)
    if (ids.length === 0) return
    await db.query({
      text: `insert into ${db.schema}unsettled_orders (order_id, fetched_at) select order_id, updated_at from ${db.schema}orders o
        where order_id = any ($1::text[]) and (order_id = any ($2::text[]) or ${isRecentSql})
        order by order_id on conflict (order_id) do nothing`,
      values: [ids, idsWith(false)],
    })
  }

  /** A deep run fetches all, the least recently fetched first. Other runs continue with what it had no budget for. */
  async fetchDue(fetch: (payment: PaymentKey) => Promise<RecordsError | null>): Promise<void> {
    if (this.#sourceIds.size === 0) return
    const { db, settings } = this.#deps
    const { signal, steps, now, plan } = this.#check.run
    const dueBeforeMs = Math.max(+now - settings.deepEveryMs, plan.deepListedMs ?? 0)
    const due = await db.query<{ id: string; is_recent: boolean }>({
      text: `select order_id as id, (select ${isRecentSql} from ${db.schema}orders o where o.order_id = u.order_id) is true as is_recent
        from ${db.schema}unsettled_orders u where fetched_at < $1::timestamptz order by fetched_at limit $2`,
      values: [new Date(dueBeforeMs).toISOString(), settings.callsPerPass],
    })
    const unreachable = new Set<number>()
    await this.#check.fetchEach(due, async ({ id, is_recent: isRecent }) => {
      const facts = OrderFacts.of((await readOrders(db.schema, db, [id])).get(id))
      const payments = this.#paymentsOf(facts, isRecent)
      if (payments.some(({ source }) => unreachable.has(source))) return {}
      for (const payment of payments) {
        const failure = await fetch(payment)
        signal.throwIfAborted()
        if (failure === null) continue
        steps.report(
          `fetching the payment of order ${id}: ${failure.message}`,
          carriedCode(failure),
        )
        if (!(failure instanceof MalformedRecord)) unreachable.add(payment.source)
      }
      // An order that is decided meanwhile is tracked again by the next run.
      const text =
        payments.length === 0
          ? `delete from ${db.schema}unsettled_orders where order_id = $1`
          : `update ${db.schema}unsettled_orders set fetched_at = now() where order_id = $1`
      return { save: (tx) => tx.query({ text, values: [id] }) }
    })
  }

  #paymentsOf(facts: OrderFacts, withOpen: boolean): PaymentKey[] {
    const all: PaymentKey[] = [
      ...facts.all('pendingRefund').filter(({ data }) => !facts.hasEnded(data, data.refund)),
      ...facts
        .all('dispute')
        .filter(({ data }) => facts.disputes(data).some(({ status }) => status === 'open')),
      ...facts
        .all('attempt')
        .filter(
          ({ data }) =>
            withOpen && paymentStatus(facts, data) === 'open' && !replacedBy(facts, data),
        ),
    ].map(({ data }) => data)
    return all.filter(
      (key, index) =>
        this.#sourceIds.has(key.source) && all.findIndex((each) => isSame(each, key)) === index,
    )
  }
}
