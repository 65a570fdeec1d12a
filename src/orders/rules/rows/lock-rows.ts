/** Locks and reads the rows of a batch's orders, before anything is decided about them. */
import { coded, codeOfSqlstate } from '../../../base/core/failure-codes.ts'
import type { Untraced } from '../../../engine/ledger/hand-deliveries.ts'
import { isHeldFor } from '../held-reasons.ts'
import { describeDatabaseError, sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { blockedNote, NotYet, type Lookup } from '../../../engine/workflow/define/built-in.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { noHistory, type RequestHistory } from '../requests/history.ts'
import type { OpenRequest } from '../requests/open.ts'
import { hasReturns, type Report } from '../route/read-report.ts'
import type { HoldNote } from '../hooks/hold.ts'
import { isBrokenQuery, type AppRow } from './app-rows.ts'
import type { OrdersSetup } from '../options/setup.ts'
import type { OrderDismissal } from '../decide/dismissals.ts'
import type { SameSources } from '../facts/fact-data.ts'
import type { LostPeriod } from '../facts/lost-periods.ts'
import { surroundingsReader, type Surroundings } from './surroundings.ts'

/** What a decision knows besides its order and its event. */
export interface RowContext {
  readonly row: AppRow | undefined
  /** Those of the order's requests that have not ended. They are read under the row's lock. */
  readonly requests: readonly OpenRequest[]
  readonly history: RequestHistory
  readonly sourceId: number
  /** The groups of the shop's sources in which the same id is the same payment. */
  readonly twins: SameSources
  /** Those that have reported the same id for this order. `route/twins.ts` sets it. */
  readonly sameSources?: SameSources
  /** When `orders` first started. */
  readonly startedMs: number
  /** How long ago the event arrived. Infinite outside a worker, where nothing can wait. */
  readonly ageMs: number
  /** Events about the payment, such as a refund, arrived before it and wait for it. */
  readonly isAwaited: boolean
  /** Another event of this order is ready, and is decided after this one. */
  readonly isFollowed: boolean
  /** False in a repair or a preview. */
  readonly isBatch: boolean
  /** The periods whose commits the database has lost. */
  readonly lostPeriods: readonly LostPeriod[]
  /** An operator has dismissed a finding whose advice is to serve the buyer by hand. */
  readonly wasDismissed: boolean
  /** The held payments for which an operator chose `keep`, which can mean that they have served the buyer. */
  readonly keptPayments: readonly string[]
  /**
   * Set if an operator has named the order, its sale or a payment as delivered by hand. That covers a payment which was
   * made before this time, and the time is infinite for most answers.
   */
  readonly answeredUntilMs?: number | undefined
  /** Set in a batch while an answer names a checkout of this provider whose payment is unknown. */
  readonly untraced?: Untraced | undefined
  readonly dismissals: readonly OrderDismissal[]
  /** The holds of the hooks that this event has already run. */
  readonly holds: readonly HoldNote[]
  /** A hook of this event timed out while another connection waited for one of its locks. */
  readonly wasBlocked: boolean
}

/** Only a deploy or a migration of the app repairs its query. */
const brokenQueryMs = 5000

export function rowLookup(
  setup: OrdersSetup,
  reportOf: (event: AnyEvent) => Report,
): Lookup<AnyEvent> {
  const { rows } = setup
  const readSurroundings = surroundingsReader(setup, reportOf)
  const lookup: Lookup<AnyEvent> = async (sql, inputs, purpose) => {
    const isBatch = purpose === 'batch'
    const ids = inputs.map(({ orderId }) => orderId)
    const selected = await rows.select(sql, ids)
    // They run in this order, in one round trip.
    const [locked, read, first] = await Promise.all([
      purpose === 'preview' ? new Set(ids) : selected.lock(isBatch ? 'skip' : 'wait'),
      readSurroundings(sql, inputs, purpose),
      selected.read(),
    ])
    const { nowMs, startedMs, awaited, requests, histories, lostPeriods } = read
    // Requests may come from a later round trip, and the app can commit one together with its row.
    const isRowLate = requests.some(({ order }) => !first.has(order))
    const found = isRowLate ? await selected.read() : first
    // After a rollback or an outage, a payment and its later refund can be ready at once.
    const isOld = (event: AnyEvent): boolean => nowMs - sinceMs(event, reportOf) > 3_600_000
    const following = await Promise.all(
      inputs.map(async ({ event, orderId, readyEvents }, index) => {
        const matters =
          isOld(event) ||
          read.paused.includes(orderId) ||
          requests.some(({ order }) => order === orderId)
        const later = inputs.filter((each, at) => at > index && each.orderId === orderId)
        const others = matters && read.hasOthers ? await readyEvents?.() : undefined
        return [...later.map((each) => each.event), ...(others ?? [])]
      }),
    )
    const isReturn = (event: AnyEvent): boolean => {
      const { payment } = reportOf(event)
      return payment !== null && hasReturns(payment)
    }
    return inputs.map(({ event, orderId, sourceId, notes }, index): RowContext | 'leave' => {
      // The first batch of a process was routed before the type of the ids was known.
      if (isBatch && rows.canonical(orderId) !== orderId) return 'leave'
      // The hook of an order's first event may change the row, so the next one must read it again.
      const isUnsure = !locked.has(orderId) || ids.indexOf(orderId) < index
      if (isBatch && found.has(orderId) && isUnsure) return 'leave'
      if (isBatch && rows.derives && ids.indexOf(orderId) < index) return 'leave'
      const next = following[index] ?? []
      const answeredMs = isBatch ? read.untracedMs[index] : null
      return {
        row: locked.has(orderId) ? found.get(orderId) : undefined,
        requests: requests.filter(({ order }) => order === orderId),
        history: histories?.get(orderId) ?? noHistory,
        sourceId,
        twins: read.twins,
        startedMs,
        ageMs: isBatch ? nowMs - sinceMs(event, reportOf) : Infinity,
        isAwaited: isBatch && (awaited.includes(index) || (isOld(event) && next.some(isReturn))),
        isFollowed: isBatch && next.length > 0,
        isBatch,
        lostPeriods,
        wasDismissed: read.dismissed.includes(orderId) || read.dismissedAsSale.includes(orderId),
        keptPayments: read.kept.flatMap(({ order, evidence: { reason, payments = '' } }) =>
          order === orderId && !isHeldFor(reason, 'earlierDeposit') ? payments.split(', ') : [],
        ),
        answeredUntilMs: answeredUntilMs(read.answers, orderId),
        untraced: answeredMs ? { answeredMs, eventAgeMs: nowMs - +event.receivedAt } : undefined,
        dismissals: read.dismissals.filter(({ order }) => order === orderId),
        holds: notes.filter((note) => note !== blockedNote) as HoldNote[],
        wasBlocked: notes.includes(blockedNote),
      }
    })
  }
  return (sql, inputs, purpose) => {
    const wasReadable = rows.isReadable
    return lookup(sql, inputs, purpose).catch((error: unknown) => {
      if (purpose !== 'batch' || !isBrokenQuery(error)) throw error
      // The first failure may be a new type of the id, which the next attempt reads.
      const message = `orders.rows failed, so orders wait: ${describeDatabaseError(error)}`
      const code = codeOfSqlstate(sqlstateOf(error)) ?? 'unknown'
      throw coded(code, new NotYet(message, wasReadable ? 0 : brokenQueryMs))
    })
  }
}

function answeredUntilMs(answers: Surroundings['answers'], orderId: string): number | undefined {
  const own = answers.filter(({ order }) => order === orderId)
  return own.length === 0 ? undefined : Math.max(...own.map(({ untilMs }) => untilMs ?? Infinity))
}

/** A recovered payment is not new, so its row has had time to commit. */
function sinceMs(event: AnyEvent, reportOf: (event: AnyEvent) => Report): number {
  const { paidAt } = (event.synthetic && reportOf(event).payment) || {}
  return Math.min(event.receivedAt.getTime(), paidAt?.getTime() ?? Infinity)
}
