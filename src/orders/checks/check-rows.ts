/**
 * Compares the app's rows with the ledger. A run reads the orders that were decided since the last one, those
 * that wait or have a finding, and a fixed share of the others, so its cost does not grow with the table.
 */
import type { ResolvedOrders } from '../../config/orders.ts'
import { inspectedKinds, inspectNow, stillHolds, type InspectedOrder } from '../rules/inspect.ts'
import { ordersWorkflowName } from '../rules/options.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import { rotatedPerRun } from '../../reconciliation/checks/select-orders.ts'
import { discrepancy } from '../../reconciliation/findings/discrepancy.ts'
import { openFindings } from '../../reconciliation/findings/read.ts'
import { inSlices } from '../../reconciliation/in-slices.ts'
import { readOnlySetup } from '../../postgres/keyed-plans.ts'
import { readByTime } from '../../reconciliation/read-by-time.ts'
import type { SourceRun } from '../../reconciliation/schedule/source-run.ts'
import { checkOldRequests, checkRequests, uncheckedSql } from './check-requests.ts'
import { WaitingOrders, type WaitingDeps } from './waiting-orders.ts'

const batchSize = 500
/** A decision's time is that of its transaction's start, so it can become visible this much later. */
const overlapMs = 120_000

export async function checkAppRows(deps: WaitingDeps, run: SourceRun): Promise<void> {
  if (deps.orders === null) return
  const waiting = new WaitingOrders(deps, run)
  const check = new RowCheck(deps, deps.orders, run, waiting)
  await check.visit(await waiting.load())
  const start = await check.positions()
  await check.decided(start.decided)
  await check.inRotation(start.rotated)
  await waiting.fetchProcessing()
  await waiting.settle()
  await check.findings()
  if (start.has_requests) await checkOldRequests(deps, run)
}

interface Positions extends Readonly<Record<'decided' | 'rotated', string>> {
  readonly has_requests: boolean
}

class RowCheck {
  readonly #deps: WaitingDeps
  readonly #orders: ResolvedOrders
  readonly #run: SourceRun
  readonly #waiting: WaitingOrders
  readonly #visited = new Set<string>()

  constructor(deps: WaitingDeps, orders: ResolvedOrders, run: SourceRun, waiting: WaitingOrders) {
    this.#deps = deps
    this.#orders = orders
    this.#run = run
    this.#waiting = waiting
  }

  async visit(ids: readonly string[]): Promise<void> {
    for (const batch of inSlices(
      ids.filter((id) => !this.#visited.has(id)),
      batchSize,
    )) {
      const inspected = await this.#inspect(batch)
      await this.#waiting.track(inspected)
      const found = inspected.flatMap(({ id, order, difference: reason, uncaptured }) => {
        const [about, payments] = [`order:${id}`, uncaptured.join(', ')]
        const drafts = [
          ...(reason === null ? [] : [finding('row_differs', about, { order: id, reason })]),
          ...(payments ? [finding('approval_uncaptured', about, { order: id, payments })] : []),
        ]
        return drafts.map((draft) =>
          discrepancy(draft, { orderId: id, sourceId: this.#waiting.sourceFor(order) }),
        )
      })
      this.#run.count(await this.#deps.findings.write({ found }))
      const asking = inspected.flatMap(({ id, facts }) => (facts.last('request') ? id : []))
      await checkRequests(this.#deps, this.#run, asking)
      for (const id of batch) this.#visited.add(id)
    }
  }

  /** Saves its position after each batch, so that runs with a short time budget still get through a busy day. */
  async decided(position: string): Promise<void> {
    const { db } = this.#deps
    const settledMs = this.#run.now.getTime() - overlapMs
    const from = new Date(Number(position))
    const times = new Map<string, number>()
    const statement = `select d.order_id, floor(extract(epoch from d.decided_at) * 1000)::text as ms from ${db.schema}ledger_decisions d
      where d.decided_at >= greatest($1::timestamptz, (select recorded_at from ${db.schema}earlier_paid_rows where bucket = -1))
        and d.workflow = '${ordersWorkflowName}'`
    await readByTime<{ order_id: string; ms: string }>(
      db,
      statement,
      [from.toISOString()],
      (rows) => {
        for (const { order_id: id, ms } of rows) times.set(id, Number(ms))
        return true
      },
    )
    for (const batch of inSlices(
      [...times].sort((a, b) => a[1] - b[1]),
      batchSize,
    )) {
      await this.visit(batch.map(([id]) => id))
      await this.#save('app-orders', String(Math.min(settledMs, batch.at(-1)?.[1] ?? 0)))
    }
    if (times.size > 0) await this.#save('app-orders', String(settledMs))
  }

  async inRotation(position: string): Promise<void> {
    let after = position
    const share = rotatedPerRun(this.#run.options.how === 'scheduled')
    for (let left = share; left > 0; left -= batchSize) {
      const ids = await this.#deps.db.transaction(
        (tx) => this.#orders.rows.idsAfter(tx, after, batchSize),
        { setup: readOnlySetup },
      )
      await this.visit(ids)
      const next = ids.length < batchSize ? '' : (ids.at(-1) ?? '')
      if (next !== after) await this.#save('app-rows', next)
      if (next === '') return
      after = next
    }
  }

  /** Closes the findings whose cause has ended. */
  async findings(): Promise<void> {
    for await (const page of openFindings(this.#deps.db, inspectedKinds)) {
      const inspected = await this.#inspect(page.flatMap(({ orderId }) => orderId ?? []))
      await this.#waiting.track(inspected)
      const resolved = page
        .filter(
          ({ kind, orderId }) =>
            stillHolds(
              kind,
              inspected.find(({ id }) => id === orderId),
            ) === false,
        )
        .map(({ id }) => ({ id, because: 'the row and the payments agree' }))
      this.#run.count(await this.#deps.findings.write({ resolved }))
    }
  }

  #inspect(ids: readonly string[]): Promise<InspectedOrder[]> {
    this.#run.signal.throwIfAborted()
    return inspectNow(this.#deps.db, this.#orders.rows, ids)
  }

  /** Where the last run stopped, and whether it left requests unchecked. */
  async positions(): Promise<Positions> {
    const { db } = this.#deps
    const at = (name: string): string =>
      `coalesce((select after_order from ${db.schema}check_rotations where name = '${name}'), '')`
    const text = `select ${at('app-orders')} as decided, ${at('app-rows')} as rotated, exists (${uncheckedSql(db.schema)}) as has_requests`
    return (await db.query<Positions>({ text }))[0] as Positions
  }

  async #save(name: string, position: string): Promise<void> {
    const { db } = this.#deps
    await db.query({
      text: `insert into ${db.schema}check_rotations values ($1, $2) on conflict (name) do update set after_order = excluded.after_order`,
      values: [name, position],
    })
  }
}
