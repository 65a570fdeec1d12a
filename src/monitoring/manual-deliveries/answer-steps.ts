/** What an answer does to its sale's events and to billing, in the transaction that stores or removes it. */
import { queueReviews, recordedSales } from '../../billing/recovery/answered-sales.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { deliveredByHand } from '../../engine/ledger/answered-sales.ts'
import {
  isBilledDeliveredSql,
  type GivenCredits,
  type HandDelivery,
} from '../../engine/ledger/hand-deliveries.ts'
import type { AnswerParts } from './answer-parts.ts'
import { answersAbout, ordersOf } from './ledger.ts'
import {
  eventsOfSales,
  requeueEvents,
  resumeEvents,
  settleEvents,
  type SaleEvent,
} from './sale-events.ts'
import { eventContext, isServedByHandler, tooLate } from './handler-answers.ts'
import { closeSql } from '../../base/core/finding-states.ts'
import { unmarkedRow } from '../../orders/rules/finding-kinds.ts'

export interface Answer {
  /** The numbers of "Give the rest", or null for "I give all of it myself". Default: the stored choice, or else null. */
  readonly given?: GivenCredits | null | undefined
  /** The owner has also done the work of the handlers that run beside `orders` or billing. */
  readonly stopsHandlers?: boolean | undefined
  /** Set to the sale's order if nobody has delivered it, and nothing must, because its money has gone back. */
  readonly refundedOrder?: string | undefined
}

interface Steps {
  /** Returns the keys of the events that became ready. It leaves out those that an earlier call has `queued`. */
  run(tx: Executor, changed: readonly string[], queued?: readonly string[]): Promise<string[]>
  /** @throws HookledgerError HKL_TAKINGS_INVALID if a worker was faster than the answer */
  requireStopped(): void
}

export async function followAnswer(
  parts: AnswerParts,
  deliveries: readonly HandDelivery[],
  { given, stopsHandlers = false, refundedOrder }: Answer,
  by: ActReason,
): Promise<Steps> {
  const ctx = await eventContext(parts)
  const s = ctx.db.schema
  const all = await eventsOfSales(parts.config, ctx, deliveries, true)
  const events = all.filter(({ needsReplay }) => !needsReplay)
  const handled = all.filter(({ hasHandler }) => hasHandler)
  // The app's own workflows do not read the answer, and an event that crashes never gets that far.
  const serving = all.filter((each) =>
    isServedByHandler(parts, each)
      ? each.hasFailed || (each.hasHandler && stopsHandlers)
      : (each.needsReplay || each.failsInOwnWorkflow) && !each.hasHandler,
  )
  const beside = handled.filter((each) => stopsHandlers && !isServedByHandler(parts, each))
  const escaped: SaleEvent[] = []
  return {
    async run(tx, _changed, queued = []) {
      escaped.push(...(await settleEvents(ctx, tx, serving, 'sale', by)))
      escaped.push(
        ...(await settleEvents(
          ctx,
          tx,
          beside,
          refundedOrder ? `refund:${refundedOrder}` : 'handler',
          by,
        )),
      )
      // An event that waits for its first attempt needs no help, unless it was just stopped.
      const due = events.filter(
        (each) =>
          !queued.includes(each.key) &&
          (each.hasFailed || each.order !== null || beside.includes(each)),
      )
      const keys = await resumeEvents(ctx.db, tx, due, by)
      const orders = await recordedSales(s, tx, deliveries)
      if (given) await queueReviews(s, tx, orders)
      await closeUnknownPrices(s, tx, orders)
      return keys
    },
    requireStopped() {
      if (escaped[0] !== undefined)
        throw new HookledgerError(
          'HKL_TAKINGS_INVALID',
          `your answer is stored, but ${tooLate(escaped[0])}`,
        )
    },
  }
}

/** A sale that billing withholds needs no price. Taking the answer back opens the problem again. */
async function closeUnknownPrices(
  s: string,
  tx: Executor,
  orders: readonly string[],
): Promise<void> {
  await tx.query({
    text: `${closeSql(s, '$2')}
      where order_id = any ($1::text[]) and kind || '' = 'unknown_price' and state <> 'closed' and ${isBilledDeliveredSql(s, 'f.order_id')}`,
    values: [orders, deliveredByHand],
  })
}

/** The decision that takes the delivery back can fail, and the problem would go on asking for the row to be marked. */
async function closeUnmarkedRows(s: string, tx: Executor, delivery: HandDelivery): Promise<void> {
  const orders = await ordersOf(s, tx, [delivery])
  await tx.query({
    text: `${closeSql(s)} where order_id = any ($1::text[]) and kind || '' = 'row_differs' and state <> 'closed' and evidence ->> 'reason' = $2`,
    values: [orders.map(({ id }) => id), unmarkedRow],
  })
}

/** An event that a dismissal has settled stays so, and so does one whose sale has another answer. */
export async function followUndo(
  parts: AnswerParts,
  deliveries: readonly HandDelivery[],
  by: ActReason,
): Promise<Steps> {
  const ctx = await eventContext(parts)
  const s = ctx.db.schema
  const stopped = new Map<HandDelivery, SaleEvent[]>()
  for (const each of deliveries) {
    const events = await eventsOfSales(parts.config, ctx, [each], true)
    stopped.set(
      each,
      events.filter(({ settledBy }) => settledBy === 'sale'),
    )
  }
  return {
    async run(tx, changed) {
      const removed = deliveries.filter(({ sale }) => changed.includes(sale))
      if (parts.config.billing) await queueReviews(s, tx, await recordedSales(s, tx, removed))
      const keys: string[] = []
      for (const each of removed)
        if ((await answersAbout(s, tx, [each])).length === 0) {
          keys.push(...(await requeueEvents(ctx.db, tx, stopped.get(each) ?? [], by)))
          await closeUnmarkedRows(s, tx, each)
        }
      return keys
    },
    requireStopped() {},
  }
}
