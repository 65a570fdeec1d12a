/** An answer for a handler settles its event. What `orders` or billing does with that event goes on at once. */
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { sourceLookup } from '../../providers/shared/source/configured-source.ts'
import type { HookledgerParts } from '../../wiring.ts'
import {
  needsAnswer,
  readEvents,
  requeueEvents,
  resumeEvents,
  settleEvents,
  type EventContext,
  type ReadContext,
  type SaleEvent,
  type SettledBy,
} from '../../monitoring/manual-deliveries/sale-events.ts'
import { processNow } from './process-now.ts'

export async function eventContext(parts: HookledgerParts): Promise<EventContext> {
  return { ...(await parts.contexts()).sweep, registry: parts.config.registry }
}

/** For reads. Unlike `eventContext`, it does not register this process's configuration. */
export function readContext(parts: HookledgerParts): ReadContext {
  const { sources, registry } = parts.config
  return { db: parts.database(), sources: sourceLookup(sources), registry }
}

/** Whether only handlers can serve this event's sale, so that an answer about the sale is one about them. */
export function isServedByHandler({ config }: HookledgerParts, { source }: SaleEvent): boolean {
  const name = source ?? ''
  return !config.orders?.sources.has(name) && !config.billing?.catalogue.byId.has(name)
}

/** @throws HookledgerError HKL_TAKINGS_INVALID, which ends the transaction, if a worker has run one of these handlers meanwhile */
export async function stopHandlers(
  ctx: EventContext,
  tx: Executor,
  events: readonly SaleEvent[],
  by: ActReason,
  answer: SettledBy,
): Promise<void> {
  const [escaped] = await settleEvents(ctx, tx, events, answer, by)
  if (escaped !== undefined)
    throw new HookledgerError('HKL_TAKINGS_INVALID', `${tooLate(escaped)}, so nothing was changed`)
}

export function tooLate({ type, key }: SaleEvent): string {
  return `a worker took the ${type} event before its handler could be stopped, and may have served the buyer again (see "hookledger explain event:${key}")`
}

/** @throws HookledgerError HKL_TAKINGS_INVALID if none of the events has a handler that could still run */
export function withHandler(events: readonly SaleEvent[], about: string): SaleEvent[] {
  const found = events.filter(({ hasHandler }) => hasHandler)
  if (found.length > 0) return found
  throw new HookledgerError(
    'HKL_TAKINGS_INVALID',
    `no handler fails or waits for ${about}, so nothing was changed: "hookledger explain" shows what has run`,
  )
}

/** Returns whether one of the events was not settled yet. */
export async function answerHandlers(
  parts: HookledgerParts,
  events: readonly SaleEvent[],
  by: ActReason,
  answer: SettledBy = 'handler',
): Promise<boolean> {
  const ctx = await eventContext(parts)
  const keys = await ctx.db.transaction(async (tx) => {
    await stopHandlers(ctx, tx, events, by, answer)
    return resumeEvents(ctx.db, tx, events, by)
  })
  await processNow(parts, keys)
  return events.some((each) => needsAnswer(each, answer))
}

export async function answerEvent(
  parts: HookledgerParts,
  key: string,
  by: ActReason,
): Promise<boolean> {
  const events = await readEvents(await eventContext(parts), [key])
  return answerHandlers(parts, withHandler(events, 'this event'), by)
}

/**
 * Takes back the answers for these handlers, and returns whether there was one. A dismissal is no such answer.
 * A handler that was also settled with a refund returns to that settlement, and the others run.
 */
export async function undoHandlers(
  parts: HookledgerParts,
  events: readonly SaleEvent[],
  by: ActReason,
): Promise<boolean> {
  const ctx = await eventContext(parts)
  const stopped = events.filter(
    ({ settledBy, refund }) => ![null, 'sale', refund].includes(settledBy),
  )
  const keys = await ctx.db.transaction(async (tx) => {
    for (const each of stopped)
      if (each.refund) await stopHandlers(ctx, tx, [{ ...each, isSettled: false }], by, each.refund)
    const due = stopped.filter(({ refund }) => refund === null)
    return requeueEvents(ctx.db, tx, due, by)
  })
  await processNow(parts, keys)
  return stopped.length > 0
}
