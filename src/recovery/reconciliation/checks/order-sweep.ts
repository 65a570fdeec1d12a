/**
 * Applies one check's rules to the ledger's orders: those that were decided since its last run, a share of all others,
 * and those with an open finding. A damaged order gets a finding, and the others are still checked.
 *
 * The share is 500 orders in a scheduled run, and 5,000 in a deep or manual one. At the default intervals,
 * 100,000 orders come around in about 31 hours, and a million in 13 days.
 */
import type { Executor } from '../../../base/postgres/executor.ts'
import { sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { storedValues } from '../../../base/postgres/stored-values.ts'
import { inSnapshot } from '../../../base/postgres/transactions.ts'
import { ofOrder, type Discrepancy } from '../findings/discrepancy.ts'
import { openFindings, type OpenFinding } from '../findings/read.ts'
import { IdSet } from '../id-set.ts'
import type { RunDeps } from '../run-deps.ts'
import type { Batch, CheckResult } from './check.ts'
import type { CheckRun } from './runner.ts'
import { Backlog, inPeriod, inRotation, listed } from './select.ts'

export interface Verdict {
  readonly found: readonly Discrepancy[]
  /** The ids of open findings that may still hold, although they were not found. */
  readonly unjudged?: readonly string[]
  /** By queue, the orders about which the provider must be asked. */
  readonly toFetch?: Readonly<Record<string, readonly string[]>>
}

interface OrderRules {
  readonly name: 'orders' | 'billing' | 'money' | 'promises'
  /** An order's findings of these kinds close when `judge` no longer reports them. */
  readonly kinds: readonly string[]
  readonly isOwn?: (open: OpenFinding) => boolean
  readonly because: string
  /** The orders under which the selected ones are judged. Default: themselves. */
  readonly idsFor?: (tx: Executor, ids: readonly string[]) => Promise<string[]>
  /** `tx` is a read-only snapshot, and `open` has the findings of these orders. */
  judge(tx: Executor, ids: readonly string[], open: readonly OpenFinding[]): Promise<Verdict>
}

const unreadable = 'order_unreadable'

export class OrderSweep {
  readonly backlog: Backlog
  readonly #deps: RunDeps
  readonly #check: CheckRun
  readonly #rules: OrderRules
  readonly #open: ReadonlyMap<string, readonly OpenFinding[]>
  readonly #visited = new IdSet()

  private constructor(
    deps: RunDeps,
    check: CheckRun,
    rules: OrderRules,
    backlog: Backlog,
    open: readonly OpenFinding[],
  ) {
    this.#deps = deps
    this.#check = check
    this.#rules = rules
    this.backlog = backlog
    this.#open = Map.groupBy(open, ({ orderId }) => orderId ?? '')
  }

  static async start(deps: RunDeps, check: CheckRun, rules: OrderRules): Promise<OrderSweep> {
    const isOwn = (each: OpenFinding): boolean =>
      each.kind === unreadable
        ? each.evidence['check'] === rules.name
        : (rules.isOwn?.(each) ?? true)
    const open: OpenFinding[] = []
    for await (const page of openFindings(deps.db, [...rules.kinds, unreadable]))
      open.push(...page.filter(isOwn))
    return new OrderSweep(deps, check, rules, await Backlog.load(deps.db), open)
  }

  /** `older` replaces the rotation, and selects the orders that are judged. */
  async visitAll(older?: AsyncIterable<Batch>): Promise<void> {
    const { db, settings } = this.#deps
    const { run } = this.#check
    const { name, idsFor } = this.#rules
    const decided = `select order_id, decided_at as at from ${db.schema}ledger_decisions
      where decided_at >= $1::timestamptz and order_id is not null`
    // A deep run in parts checks its day once more, because some rules apply only after a grace period.
    const repeats = !run.isRoutine && run.options.checkUntil !== undefined
    const dayMs = Math.min(+this.#check.window.from(), +run.now - settings.deepEveryMs)
    await this.visitPeriod(name, decided, repeats ? dayMs : Infinity)
    const rotation = inRotation(
      db,
      run.isRoutine,
      storedValues.rotation(name),
      async (tx, after, limit) => {
        const text = `select order_id as id from ${db.schema}orders where order_id > $1 collate "C" order by order_id limit ${limit}`
        return (await tx.query<{ id: string }>({ text, values: [after] })).map(({ id }) => id)
      },
    )
    await this.#check.visit(older ?? rotation, (ids) =>
      this.#judgeOnce(ids, older ? undefined : idsFor),
    )
    // One deploy can open a finding for every buyer. `older` reaches them all, so they need not exceed the time budget.
    const reported = listed(this.#open.keys()).map((batch): Batch =>
      older ? { ...batch, rest: 'optional' } : batch,
    )
    await this.#check.visit(reported, (ids) => this.#judgeOnce(ids))
  }

  /** Continues where this period's last visit ended, or at `latestMs` if that is earlier. */
  async visitPeriod(name: string, statement: string, latestMs: number = Infinity): Promise<void> {
    const { db } = this.#deps
    const { run, window } = this.#check
    const [throughMs, newMs] = [this.backlog.throughMs(name), +window.from()]
    // The next run's window will not include this one's, even if the first batch fails.
    if (throughMs === undefined) await this.backlog.reached(name, newMs)(db)
    // With a time budget, a run that began at its window again might never get through a busy day.
    const mayRepeat = run.options.checkUntil === undefined
    const period = inPeriod(db, {
      statement,
      fromMs: Math.min(throughMs ?? newMs, mayRepeat ? newMs : Infinity, latestMs),
      settledMs: +run.settledBefore,
      reached: (ms) => this.backlog.reached(name, ms),
    })
    await this.#check.visit(period, (ids) => this.#judgeOnce(ids, this.#rules.idsFor))
  }

  /** Judges orders after their fetch. */
  judgeAgain(ids: readonly string[]): Promise<CheckResult> {
    return inSnapshot(this.#deps.db, (tx) => this.#judge(tx, ids))
  }

  async #judgeOnce(
    selected: readonly string[],
    idsFor?: OrderRules['idsFor'],
  ): Promise<CheckResult> {
    const isNew = (id: string): boolean => !this.#visited.has('', id)
    if (!selected.some(isNew)) return {}
    return inSnapshot(this.#deps.db, async (tx) => {
      const ids = [...new Set((await idsFor?.(tx, selected)) ?? selected)].filter(isNew)
      for (const id of ids) this.#visited.add('', id)
      return this.#judge(tx, ids)
    })
  }

  async #judge(tx: Executor, ids: readonly string[]): Promise<CheckResult> {
    if (ids.length === 0) return {}
    const verdicts = await this.#isolate(tx, ids)
    const found = verdicts.flatMap((each) => each.found)
    const standing = new Set([
      ...found.map((each) => this.#deps.findings.idOf(each)),
      ...verdicts.flatMap(({ unjudged = [] }) => unjudged),
    ])
    const resolved = this.#openOf(ids)
      .filter(({ id }) => !standing.has(id))
      .map(({ id, kind }) => ({
        id,
        because: kind === unreadable ? 'the order can be read again' : this.#rules.because,
      }))
    const queues: Record<string, string[]> = {}
    for (const [queue, orders] of verdicts.flatMap(({ toFetch = {} }) => Object.entries(toFetch)))
      if (orders.length > 0) (queues[queue] ??= []).push(...orders)
    return {
      found,
      resolved,
      ...(Object.keys(queues).length > 0 && { save: this.backlog.added(queues) }),
    }
  }

  /** If stored data makes the rules fail, halves the batch until one order is left. */
  async #isolate(tx: Executor, ids: readonly string[]): Promise<Verdict[]> {
    const verdicts: Verdict[] = []
    const open = this.#openOf(ids)
    await tx.query({ text: 'savepoint orders' })
    try {
      verdicts.push(await this.#rules.judge(tx, ids, open))
    } catch (error) {
      if (!isOfData(error)) throw error
      await tx.query({ text: 'rollback to savepoint orders' })
      if (ids.length === 1) {
        const [order, check] = [ids[0] ?? '', this.#rules.name]
        const figures = { order, check, error: error.message.slice(0, 200) }
        const found = [ofOrder(unreadable, `order:${order}:${check}`, figures)]
        verdicts.push({ found, unjudged: open.map(({ id }) => id) })
      } else
        for (const half of [ids.slice(0, ids.length >> 1), ids.slice(ids.length >> 1)])
          verdicts.push(...(await this.#isolate(tx, half)))
    }
    await tx.query({ text: 'release savepoint orders' })
    return verdicts
  }

  #openOf(ids: readonly string[]): OpenFinding[] {
    return ids.flatMap((id) => this.#open.get(id) ?? [])
  }
}

/** SQLSTATE classes 21 and 22 are about values. A lost connection or a missing right must still fail the check. */
function isOfData(error: unknown): error is Error {
  const sqlstate = sqlstateOf(error)
  if (sqlstate !== undefined) return /^2[12]/.test(sqlstate)
  return error instanceof TypeError || error instanceof RangeError || error instanceof SyntaxError
}
