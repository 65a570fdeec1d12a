/**
 * Opens and closes `access_differs`. An app can grant access on its return page or in a job of its own, and its rows do
 * not say when. A difference is therefore reported only if a run has already seen it some minutes earlier.
 */
import { storedValues } from '../../base/postgres/stored-values.ts'
import { inSnapshot } from '../../base/postgres/transactions.ts'
import {
  discrepancy,
  type Discrepancy,
  type Resolution,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import type { OpenFinding } from '../../recovery/reconciliation/findings/read.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { finding } from '../rules/finding-kinds.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import { accessDifferencesSql } from './access-differences.ts'

const graceMs = 600_000
/** A wrong column makes every row differ. The others are seen when the rotation returns to them. */
const mostWatched = 1000

interface Difference {
  readonly id: string
  readonly reason: string
  readonly is_reported: boolean
}

export class GrantedRows {
  readonly #deps: OrdersCheckSetup
  readonly #run: SourceRun
  #seenMs = new Map<string, number>()

  constructor(deps: OrdersCheckSetup, run: SourceRun) {
    this.#deps = deps
    this.#run = run
  }

  /** Returns the rows that differed in the last run, and were not reported yet. */
  async load(): Promise<string[]> {
    if (this.#deps.orders.rows.grantedSql !== undefined)
      this.#seenMs = new Map(await storedValues.grantedRows.read(this.#deps.db))
    return [...this.#seenMs.keys()]
  }

  async judge(ids: readonly string[], sourceOf: (id: string) => number): Promise<Discrepancy[]> {
    const differences = await this.#differences(ids)
    const before = JSON.stringify([...this.#seenMs])
    const dueMs = this.#run.settledBefore.getTime() - graceMs
    const due = [...differences.values()].filter(
      ({ id, is_reported }) => is_reported || (this.#seenMs.get(id) ?? Infinity) <= dueMs,
    )
    for (const id of ids)
      if (differences.get(id)?.is_reported !== false) this.#seenMs.delete(id)
      else if (!this.#seenMs.has(id) && this.#seenMs.size < mostWatched)
        this.#seenMs.set(id, this.#run.now.getTime())
    if (JSON.stringify([...this.#seenMs]) !== before)
      await storedValues.grantedRows.save(this.#deps.db, [...this.#seenMs])
    return due.map(({ id, reason }) =>
      discrepancy(finding('access_differs', `order:${id}`, { order: id, reason }), {
        orderId: id,
        sourceId: sourceOf(id),
      }),
    )
  }

  /** Those of these findings whose difference has ended. */
  async resolved(findings: readonly OpenFinding[]): Promise<Resolution[]> {
    const own = findings.filter(({ kind }) => kind === 'access_differs')
    const differences = await this.#differences(own.flatMap(({ orderId }) => orderId ?? []))
    return own
      .filter(({ orderId }) => !differences.has(orderId ?? ''))
      .map(({ id }) => ({ id, because: 'the access no longer contradicts the payments' }))
  }

  async #differences(ids: readonly string[]): Promise<Map<string, Difference>> {
    const { db, orders } = this.#deps
    if (orders.rows.grantedSql === undefined || ids.length === 0) return new Map()
    const found = await inSnapshot(db, async (tx) => {
      const { condition, values } = await orders.rows.among(tx, ids)
      const text = accessDifferencesSql(db.schema, orders.rows, condition)
      return tx.query<Difference>({ text, values })
    })
    return new Map(found.map((each) => [each.id, each]))
  }
}
