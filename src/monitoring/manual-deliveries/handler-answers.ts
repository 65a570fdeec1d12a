/** An answer for a handler settles its event. What `orders` or billing does with that event goes on at once. */
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { sourceLookup } from '../../providers/shared/source/configured-source.ts'
import type { AnswerParts } from './answer-parts.ts'
import {
  needsAnswer,
  readEvents,
  resumeEvents,
  settleEvents,
  type EventContext,
  type ReadContext,
  type SaleEvent,
  type SettledBy,
} from './sale-events.ts'
import { processNow } from './process-now.ts'
import { failedWorkOf } from './failed-work.ts'
import { skipFailingHook } from './skip-hook.ts'
import { orderOf, unservedSales } from './unserved.ts'

export async function eventContext(parts: AnswerParts): Promise<EventContext> {
  return { ...(await parts.contexts()).sweep, registry: parts.config.registry }
}

/** For reads. Unlike `eventContext`, it does not register this process's configuration. */
export function readContext(parts: AnswerParts): ReadContext {
  const { sources, registry } = parts.config
  return { db: parts.database(), sources: sourceLookup(sources), registry }
}

/** Whether only handlers can serve this event's sale, so that an answer about the sale is one about them. */
export function isServedByHandler({ config }: AnswerParts, { source }: SaleEvent): boolean {
  const name = source ?? ''
  return !config.orders?.sources.has(name) && !config.billing?.catalogue.byId.has(name)
}

/** @throws HookledgerError HKL_TAKINGS_INVALID, which ends the transaction, if a worker has run one of these handlers meanwhile */
async function stopHandlers(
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
  parts: AnswerParts,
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

/** Records that the work of the function that fails for this event was done by hand. Returns whether that is new. */
export async function answerEvent(
  parts: AnswerParts,
  key: string,
  by: ActReason,
): Promise<boolean> {
  const ctx = await eventContext(parts)
  const queued = await skipFailingHook(ctx, key, by)
  if (queued !== undefined) return processNow(parts, queued).then(() => true)
  const events = await readEvents(ctx, [key], [], true)
  if (events.some(({ hasHandler }) => hasHandler)) return answerHandlers(parts, events, by)
  const sales = await unservedSales(ctx.db, { eventKeys: [key] })
  if (events.length > 0 && sales.some((sale) => orderOf(sale) === null)) {
    if (!events.some(({ isShared }) => isShared)) return answerHandlers(parts, events, by)
    throw new HookledgerError(
      'HKL_TAKINGS_INVALID',
      'another event or a reconciliation could still deliver this sale, so nothing was changed: run "hookledger payments delivered SALE"',
    )
  }
  if ((await failedWorkOf(ctx.db, [key])).get(key)?.isOwed)
    throw new HookledgerError(
      'HKL_TAKINGS_INVALID',
      'no hook that can be skipped is known to fail for this event, so nothing was changed. For a sale, run "hookledger payments delivered SALE". If the event failed before the last upgrade, replay it while its hook still fails, and repeat this',
    )
  return answerHandlers(parts, withHandler(events, 'this event'), by)
}
