/**
 * Runs the *lookups* of built-in workflows. A decision is pure, so a lookup first reads what it needs from
 * outside its order. For example, that of `orders` locks and reads the order's row in the app's table.
 *
 * A *claim* is an event together with its order and its workflow's handler. Each lookup runs once for all its claims.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import { NotYet, type LookupPurpose } from '../../workflow/define/built-in.ts'
import { usesFetch, type Claim } from '../../workflow/route/resolve-event.ts'
import { LookupFailure } from '../batch-failure.ts'
import { sqlOf } from '../shared/batch-data.ts'
import { notesOf } from '../shared/event-notes.ts'

/** Reads the ready events that have the same orders as these claims, but are not in this batch. */
export type ReadOthers = (claims: readonly Claim[]) => Promise<readonly Claim[]>

/**
 * Adds each lookup's result to its claim, as `inputs.context`. A claim whose result is `'leave'` is dropped, so its
 * event stays ready for a later batch.
 *
 * @throws LookupFailure if a lookup throws `NotYet`. The batch then runs again, and that lookup's events wait.
 */
export async function withLookups(
  schema: string,
  tx: Executor,
  claims: readonly Claim[],
  purpose: LookupPurpose,
  readOthers?: ReadOthers,
): Promise<readonly Claim[]> {
  const resultByClaim = new Map<Claim, unknown>()

  const distinctLookups = new Set(claims.map(({ candidate }) => candidate.handler.lookup))
  for (const lookup of distinctLookups) {
    if (lookup === undefined) continue
    const lookedUp = claims.filter(
      (claim) => claim.candidate.handler.lookup === lookup && canLookUp(claim),
    )
    if (lookedUp.length === 0) continue

    // A lookup may ask for an order's other queued events, such as a refund that is right behind its payment. Few
    // do, so the first call reads them for all claims, and later calls reuse that.
    let readingOthers: Promise<readonly Claim[]> | undefined
    const readyEventsOf = async (orderId: string, read: ReadOthers) => {
      readingOthers ??= read(lookedUp)
      return (await readingOthers)
        .filter((other) => other.orderId === orderId && other.candidate.handler.lookup === lookup)
        .map((other) => other.body)
    }

    const results = await lookup(
      sqlOf(schema, tx),
      lookedUp.map(({ body, event, orderId, inputs, candidate }) => ({
        event: body,
        key: event.key,
        sourceId: event.sourceId,
        orderId,
        // What was fetched from the provider: a mirrored object, or else the result of the handler's `gather`.
        fetched: inputs?.mirror === undefined ? inputs?.gather?.evidence : inputs.mirror.current,
        // What the app's hook reported when this event last ran and was rolled back, such as a hold.
        notes: purpose === 'batch' ? notesOf(candidate.workflow, event.key) : [],
        readyEvents: readOthers && (() => readyEventsOf(orderId, readOthers)),
      })),
      purpose,
    ).catch((error: unknown) => {
      const keys = lookedUp.map(({ event }) => event.key)
      throw error instanceof NotYet ? new LookupFailure(keys, error) : error
    })

    // A lookup returns one result for each input, in the same order.
    lookedUp.forEach((claim, index) => resultByClaim.set(claim, results[index]))
  }

  if (resultByClaim.size === 0) return claims
  return claims.flatMap((claim) => {
    const context = resultByClaim.get(claim)
    if (context === undefined) return claim
    return context === 'leave' ? [] : { ...claim, inputs: { ...claim.inputs, context } }
  })
}

/**
 * A claim that needs a fetch gets its lookup only once it has the response. The exception is a handler with a
 * `shortcut`, which tries to decide the event from the lookup alone, to save the fetch.
 */
function canLookUp(claim: Claim): boolean {
  if (!usesFetch(claim)) return true
  const hasResponse = (claim.inputs?.mirror ?? claim.inputs?.gather) !== undefined
  if (hasResponse) return true
  return claim.candidate.handler.shortcut?.applies(claim.body) === true
}
