/**
 * Re-evaluates history under the current code, in one read-only transaction and snapshot. Events are read in
 * slices and orders in groups, so memory does not grow with history. Only rerouted and waiting events are
 * remembered, up to a limit.
 *
 * It compares routing, outcomes, states, payments, effects, entitlements and operations, but no
 * reasons or findings. It calls no provider, handler, `apply` or destination, and operator actions
 * and provider responses replay as recorded. Names, subjects, customer links and expected amounts
 * have their current values. Changes that were made by SQL are not reported here, but as `tampered`
 * findings. `--json` lists the first 1,000 differences as `found`.
 *
 * Events whose body or provider response is no longer stored keep their recorded result, and are
 * counted.
 */
import { HookledgerError } from '../../../base/core/errors.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { inSlices } from '../../reconciliation/in-slices.ts'
import { resolvedKind, resolvedText, type DryRunDifference } from './dry-run-compare.ts'
import { decideHistories, type HistoryScope, type MovedEvent } from './dry-run-history.ts'
import {
  isExpired,
  readEvents,
  windowSince,
  withBodies,
  pagesOf,
  type HistoricEvent,
} from './dry-run-reads.ts'
import {
  HistoryResolver,
  type DryRunContext,
  type DryRunScope,
  type ResolvedEvent,
} from './dry-run-resolve.ts'

/** The result of a dry run. `--json` prints these keys. */
export interface DryRunReport {
  readonly since: string
  events: number
  orders: number
  differences: number
  /** Events of plain handlers, whose functions are not run. */
  not_run: number
  /** Events whose body is no longer stored. They keep their recorded decisions. */
  readonly expired: { events: number; readonly examples: string[] }
  /** Events whose provider response is no longer stored. They keep their recorded decisions. */
  readonly unanswered: { events: number; readonly examples: string[] }
}

/** Callbacks and limits of a dry run. */
export interface DryRunControl {
  readonly onDifference: (difference: DryRunDifference) => void
  readonly onProgress?: ((report: DryRunReport) => void) | undefined
  readonly signal?: AbortSignal | undefined
  /** The most rerouted events that are remembered. Default: 100,000. */
  readonly mostMoved?: number | undefined
}

const eventsAtOnce = 200
const ordersAtOnce = 25
const shownExpired = 20

/**
 * Re-evaluates the decisions since a given time.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID if this role may not read bodies, or HKL_CLI_USAGE if too many events
 * are rerouted
 */
export async function dryRun(
  ctx: DryRunContext,
  since: Date,
  control: DryRunControl,
): Promise<DryRunReport> {
  const setup = [
    'set transaction isolation level repeatable read, read only',
    'set local statement_timeout = 600000',
    // Pages must use their indexes, whatever the statistics say.
    'set local enable_seqscan = off; set local enable_hashjoin = off; set local enable_mergejoin = off; set local jit = off',
  ].join('; ')
  const run = async (tx: Executor): Promise<DryRunReport> => {
    const report: DryRunReport = {
      since: since.toISOString(),
      events: 0,
      orders: 0,
      differences: 0,
      not_run: 0,
      expired: { events: 0, examples: [] },
      unanswered: { events: 0, examples: [] },
    }
    const window = await windowSince(ctx.db, tx, since)
    if (window !== null) await new DryRun({ ...ctx, tx, window }, control, report).run()
    return report
  }
  try {
    return await ctx.db.transaction(run, { setup })
  } catch (error) {
    if (sqlstateOf(error) !== '42501') throw error
    throw new HookledgerError(
      'HKL_CONFIG_INVALID',
      "a dry run reads stored bodies, which this database role cannot do: use the schema owner's DATABASE_URL",
      { cause: error },
    )
  }
}

class DryRun {
  readonly #scope: HistoryScope
  readonly #control: DryRunControl
  readonly #moved = new Map<string, MovedEvent[]>()
  readonly #waiting: string[] = []
  readonly #report: DryRunReport

  constructor(scope: DryRunScope, control: DryRunControl, report: DryRunReport) {
    this.#scope = {
      ...scope,
      resolver: new HistoryResolver(scope),
      tell: (difference) => {
        report.differences += 1
        control.onDifference(difference)
      },
      untold: ({ event }) => note(report.unanswered, event.eventId),
    }
    this.#control = control
    this.#report = report
  }

  async run(): Promise<void> {
    await this.#eachEvent()
    await this.#lookAgain()
    await this.#eachOrder()
  }

  /** Events are routed first, because their current order decides which history they belong to. */
  async #eachEvent(): Promise<void> {
    const { signal } = this.#control
    for await (const keys of pagesOf(this.#scope, 'event_key', eventsAtOnce, signal)) {
      const events = (await readEvents(this.#scope, keys)).filter(({ isOwn }) => !isOwn)
      for await (const slice of withBodies(this.#scope, events)) await this.#slice(slice)
      this.#control.onProgress?.(this.#report)
    }
  }

  async #slice(slice: readonly HistoricEvent[]): Promise<void> {
    const { expired } = this.#report
    this.#report.events += slice.length
    for (const { event } of slice.filter(isExpired)) note(expired, event.eventId)
    const resolved = await this.#scope.resolver.resolve(slice)
    this.#requireRoom(0)
    for (const each of resolved) {
      const { now } = each
      if (now.kind === 'claim') {
        if (now.orderId !== each.orderId) this.#move(now.orderId, each)
      } else if (each.orderId === null) {
        if (now.kind === 'waiting') this.#remember(each)
        else this.#withoutOrder(each)
      } else if (now.kind === 'plain') this.#report.not_run += 1
    }
  }

  #move(orderId: string, { event, orderId: from, kind }: HistoricEvent): void {
    const events = this.#moved.get(orderId) ?? []
    const recorded = `${kind} about ${from === null ? 'no order' : `order ${from}`}`
    events.push({ key: event.key.toString(), at: event.receivedAt.getTime(), recorded })
    this.#moved.set(orderId, events)
    this.#requireRoom(1)
  }

  #remember({ event }: HistoricEvent): void {
    this.#waiting.push(event.key.toString())
    this.#requireRoom(1)
  }

  #remembered = 0

  #requireRoom(more: number): void {
    const most = this.#control.mostMoved ?? 100_000
    this.#remembered += more
    if (this.#remembered + this.#scope.resolver.taught <= most) return
    throw new HookledgerError(
      'HKL_CLI_USAGE',
      `more than ${most} events wait for an order, or belong to another one under the current code: give a later --since`,
    )
  }

  /** Compares an event that had no order, and still has none. */
  #withoutOrder({ event, source, kind, now }: ResolvedEvent): void {
    if (now.kind === 'plain') {
      this.#report.not_run += 1
      if (['handled', 'ignored', 'dead'].includes(kind)) return
    }
    if (kind === resolvedKind(now)) return
    // The wait ended with `ignored`, as its handlers specify.
    if (kind === 'ignored' && now.kind === 'waiting') {
      if (now.waits.every(({ candidate }) => candidate.handler.unclaimed === 'ignore')) return
    }
    this.#scope.tell({
      order_id: null,
      event: { id: event.eventId, type: event.eventType, source },
      decision_id: null,
      recorded: kind,
      now: resolvedText(now),
      details: [],
    })
  }

  /** Routes the waiting events again, now that the current code has learned every name. */
  async #lookAgain(): Promise<void> {
    for (const keys of inSlices(this.#waiting, eventsAtOnce)) {
      const events = await readEvents(this.#scope, keys)
      for await (const slice of withBodies(this.#scope, events)) {
        for (const each of await this.#scope.resolver.resolve(slice)) {
          if (each.now.kind === 'claim') this.#move(each.now.orderId, each)
          else this.#withoutOrder(each)
        }
      }
    }
  }

  /** Re-evaluates each order with a decision in the window, and then those that only the current code routes to. */
  async #eachOrder(): Promise<void> {
    for await (const ids of pagesOf(this.#scope, 'order_id', ordersAtOnce, this.#control.signal))
      await this.#group(ids)
    for (const ids of inSlices([...this.#moved.keys()], ordersAtOnce)) await this.#group(ids)
  }

  async #group(ids: readonly string[]): Promise<void> {
    await decideHistories(this.#scope, ids, this.#moved)
    for (const id of ids) this.#moved.delete(id)
    this.#report.orders += ids.length
    this.#control.onProgress?.(this.#report)
  }
}

/** Counts an event, and keeps the first few as examples. */
function note(counted: { events: number; examples: string[] }, eventId: string): void {
  counted.events += 1
  if (counted.examples.length < shownExpired) counted.examples.push(eventId)
}
