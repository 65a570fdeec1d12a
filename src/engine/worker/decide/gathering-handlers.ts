/**
 * Runs an app's handler that has `gather`, which means that it needs data from the provider first.
 *
 * Only workflows can wait for a fetch, and a *plain* handler is just a function without one. So all such
 * handlers share a generated workflow, which does nothing but fetch. An event takes these steps:
 *
 * 1. `routeToGatheringHandlers` gives it to that workflow, and it leaves the batch until its fetch has finished.
 * 2. When a worker takes it again, that workflow skips it. `withGatheringHandler` turns the skip into a run of
 *    the handler, with the fetched data.
 * 3. If billing or `orders` wants the event too (`isShared`), it is then queued once more for that workflow, because
 *    an event can wait for only one fetch at a time.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import { handlersWorkflowName } from '../../workflow/define/handler-fetches.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import type { Claim, Resolved } from '../../workflow/route/resolve-event.ts'
import type { Settled } from '../shared/batch-data.ts'
import { dueCompanions } from './companions.ts'

/** Whether the event's plain handler has `gather`. */
export function hasGather({ source, eventType }: InboxEvent, registry: Registry): boolean {
  return registry.candidates(source.name ?? '', eventType)?.plain?.gather !== undefined
}

/** Step 1: routes each event whose gathering handler has not run yet to the fetching workflow. */
export async function routeToGatheringHandlers(
  registry: Registry,
  schema: string,
  tx: Executor,
  resolved: readonly Resolved[],
): Promise<readonly Resolved[]> {
  const workflow = registry.workflows.get(handlersWorkflowName)
  if (workflow === undefined) return resolved

  // A *companion* is a handler for an event that billing or `orders` wants too. These are the ones yet to run.
  const companions = await dueCompanions(
    schema,
    tx,
    resolved.filter(({ event }) => hasGather(event, registry)),
  )
  return resolved.map((each): Resolved => {
    const { event, kind } = each
    const plain = kind === 'plain' ? each : companions.get(event)
    const fetchingHandler = workflow.handlers.get(event.eventType)
    if (plain?.handler.gather === undefined || fetchingHandler === undefined) return each

    // Another workflow wants the event too if it has found its order (`claim`), or is `waiting` for one.
    const isShared = kind === 'claim' || kind === 'waiting'
    const fetchesFor = { ...plain, isShared }
    // Every fetch belongs to an order, so this one gets a placeholder.
    const orderId = `handler:${event.key}`
    return {
      kind: 'claim',
      event,
      body: plain.body,
      candidate: { workflow, handler: fetchingHandler },
      orderId,
      learned: [],
      fetchesFor,
    }
  })
}

/** Steps 2 and 3: once the fetch has finished, attaches the handler and its data to the event's decision. */
export function withGatheringHandler(settled: Settled, claims: readonly Claim[]): Settled {
  const { event, kind, evidence: details, unopened } = settled.outcome
  // The fetching workflow's only decision is to skip the event without opening an order.
  const isSkip = kind === 'skipped' && unopened
  const claim = isSkip ? claims.find((each) => each.event === event) : undefined
  if (claim?.fetchesFor === undefined) return settled

  // The next stage runs the handler that it finds in `companion`.
  const fetchedData = claim.inputs?.gather?.evidence
  const companion = { ...claim.fetchesFor, evidence: fetchedData }
  const outcome = {
    ...settled.outcome,
    reason: `handled ${event.eventType}`,
    // This mark in the decision's details keeps the handler from running again.
    evidence: { ...details, handler: true },
  }
  if (!companion.isShared)
    return { ...settled, companion, outcome: { ...outcome, kind: 'handled' } }

  // The event must be queued again, so this decision cannot be final. It is recorded as waiting for its
  // placeholder order, and `isOutdated` ends that wait in the same commit.
  const { orderId } = claim
  const wait = {
    names: [],
    orderId,
    description: 'its workflow',
    forMs: null,
    atDeadline: 'finding',
  } as const
  const waits = [{ sourceId: 0, kind: 'order', value: orderId }]
  return {
    ...settled,
    companion,
    waits,
    isOutdated: true,
    outcome: { ...outcome, kind: 'deferred', wait },
  }
}
