/** A sale counts as delivered once its code has committed, although the call that serves its buyer may still be retried. */
import type { Database } from '../../base/postgres/executor.ts'
import type { HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import type { TakingsConfig } from '../payments/coverage.ts'
import { eventsNaming } from './trace.ts'

export interface UnsentCall {
  readonly operation_id: string
  /** Only a dead call can be discarded. Any other one will still be sent. */
  readonly dead: boolean
}

export async function unsentCalls(
  config: TakingsConfig,
  db: Database,
  deliveries: readonly HandDelivery[],
): Promise<UnsentCall[]> {
  const s = db.schema
  const keys: string[] = []
  for (const each of deliveries)
    for (const { key, isOwn } of await eventsNaming(config, db, each)) if (isOwn) keys.push(key)
  const orders = deliveries.flatMap(({ scope, sale, objects }) =>
    [sale, ...objects].flatMap((id) => [id, `${scope}:sale:${id}`]),
  )
  return db.query({
    text: `select operation_id::text, state = 'dead' as dead from ${s}outbox_operations o
      where (state = 'dead' or next_attempt_at is not null) and (order_id = any ($1::text[])
      or exists (select from ${s}operation_events e where e.operation_id = o.operation_id and e.event_key = any ($2::bigint[]))) order by sequence`,
    values: [orders, keys],
  })
}

/** A sentence for the refusal of an answer, whose owner may be about to do this call's work. */
export function callAdvice({ operation_id: id, dead }: UnsentCall): string {
  return dead
    ? `. Its call ${id} has failed, and may still be retried. If you have done that work, run "hookledger outbox discard ${id} --reason TEXT"`
    : `. Its call ${id} will still be sent, so do not do that work by hand`
}
