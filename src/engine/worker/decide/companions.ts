/**
 * A *companion* is an app's own handler for a type of event that billing or `orders` decides too, such as a
 * handler for `invoice.paid` that sends an email.
 *
 * An event can be decided several times, for example when it first has to wait for its order. Its companion must
 * run only once. So it runs with the first decision that is recorded, and that decision's `evidence`, which is
 * its JSON of details, gets the mark `handler: true`.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import type { Companion, Resolved } from '../../workflow/route/resolve-event.ts'
import type { Settled } from '../shared/batch-data.ts'

/** The companions of these events that have not run yet. */
export async function dueCompanions(
  schema: string,
  tx: Executor,
  resolved: readonly Resolved[],
): Promise<ReadonlyMap<InboxEvent, Companion>> {
  const companions = resolved.flatMap((each) => ('companion' in each ? (each.companion ?? []) : []))
  if (companions.length === 0) return new Map()

  // $1: the keys of the events that have a companion.
  const marked = await tx.query<{ key: string }>({
    text: `select event_key::text as key
      from ${schema}ledger_decisions
      where event_key = any ($1::bigint[])
        and not final
        and evidence -> 'handler' is not null`,
    values: [companions.map(({ event }) => event.key.toString())],
  })
  const alreadyRun = new Set(marked.map(({ key }) => BigInt(key)))
  return new Map(
    companions.flatMap((each) => (alreadyRun.has(each.event.key) ? [] : [[each.event, each]])),
  )
}

/** Attaches the companion to its event's decision, so that the next stage runs it, and marks that decision. */
export function withCompanion(settled: Settled, companion: Companion | undefined): Settled {
  const { row, outcome } = settled
  // A dead event does not run its handler. Nor does one that waits again for the same thing, because that
  // records no new decision, which could carry the mark.
  const isRepeatedWait = outcome.kind === 'deferred' && row.waitsFor === outcome.wait?.description
  if (companion === undefined || isRepeatedWait || outcome.kind === 'dead') return settled

  // If the workflow ignores the event, the handler has still handled it.
  const asHandled = { kind: 'handled', reason: `handled ${outcome.event.eventType}` } as const
  const evidence = { ...outcome.evidence, handler: true }
  return {
    ...settled,
    companion,
    outcome: { ...outcome, evidence, ...(outcome.kind === 'ignored' && asHandled) },
  }
}
