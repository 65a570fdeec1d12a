/**
 * A renewal that was credited without a fetch gets its payment from an event of its own. If that event
 * is lost, a refund or dispute names a payment that no order has. One request then finds the event.
 */
import type { ResolvedConfig } from '../config/options.ts'
import { priority } from '../core/priority.ts'
import type { Signals } from '../core/signals.ts'
import { injectEvents } from '../inbox/inject.ts'
import type { Database } from '../postgres/executor.ts'
import { hasBilling } from '../workflow/registry.ts'
import { failureOf } from './gather/call.ts'

/** What {@link findLostPayment} needs. */
export interface LostPaymentContext {
  readonly db: Database
  readonly config: Pick<ResolvedConfig, 'sources' | 'registry' | 'gather'>
  readonly signals: Signals
}

/** A wait's description starts with the kind of its first name. */
const isUnsearched = `not overdue and not is_searched and starts_with(waits_for, 'payment_intent ')`

/** SQL for whether an event waits for a payment that was not searched for. Undefined if no source can search. */
export function lostPaymentCondition({ db, config }: LostPaymentContext): string | undefined {
  const canSearch = [...config.sources.values()].some(({ source }) => source.billing?.paymentEvents)
  if (!canSearch || !hasBilling(config.registry)) return undefined
  return `exists (select from ${db.schema}inbox_deferred where ${isUnsearched})`
}

/** Marks the events that wait for one payment. The row locks give it to one process. */
function claimSql(s: string): string {
  return `with next as materialized (
      select w.* from ${s}inbox_deferred d cross join lateral (select * from ${s}inbox_waits
        where event_key = d.event_key and kind = 'payment_intent' offset 0) w
      where ${isUnsearched} limit 1 for update of d skip locked),
    marked as (update ${s}inbox_deferred set is_searched = true where event_key in (
      select event_key from ${s}inbox_deferred where event_key in (
        select event_key from ${s}inbox_waits w where (w.kind, w.source_id, w.name) = (select kind, source_id, name from next))
      order by event_key for update skip locked))
    select next.name as payment, n.source_id as "sourceId", n.provider, n.provider_account as account
    from next join ${s}sources n using (source_id)`
}

/**
 * Returns false if nothing was left to search for. A search is not retried, because reconciliation
 * recovers the same event.
 */
export async function findLostPayment(context: LostPaymentContext): Promise<boolean> {
  if (lostPaymentCondition(context) === undefined) return false
  const { db, config, signals } = context
  const [wait] = await db.query<
    Record<'payment' | 'provider' | 'account', string> & { sourceId: number }
  >({ text: claimSql(db.schema) })
  if (wait === undefined) return false
  const { payment, provider, account, sourceId } = wait
  const { billing, calls } =
    [...config.sources.values()].find(
      (each) => each.source.provider === provider && each.account === account,
    )?.source ?? {}
  if (billing?.paymentEvents === undefined || calls === undefined) return true
  const api = calls.client(account, AbortSignal.timeout(config.gather.callMs), priority.change)
  const found = await billing.paymentEvents(api, payment).catch((error: unknown) => {
    const message = failureOf(error, calls).text
    signals.emit('worker.loop.failed', { loop: 'lost payments', message })
    return []
  })
  const events = found.map((event) => ({ sourceId, event }))
  await injectEvents(db, db.schema, events, 'reconciliation', priority.change)
  return true
}
