/** Offers sales to `creates` again, through `orders.confirm`. Takings themselves never fulfill. */
import { z } from 'zod'
import { HookledgerError } from '../../core/errors.ts'
import type { ActReason } from '../../core/recorded-text.ts'
import { recordAction } from '../../ledger/operator-actions.ts'
import { createOrders } from '../../orders/calls/orders-api.ts'
import type { HookledgerParts } from '../../parts.ts'
import type { Database } from '../../postgres/executor.ts'
import { coverageOf } from '../../takings/coverage.ts'
import { judgeLines, storeCounts } from '../../takings/judge.ts'
import { findSkipped } from '../../takings/skipped.ts'
import { text, type View } from '../shared/columns.ts'
import { findDeclined, listLines, type TakingsLine } from './lines.ts'
import { notFound } from '../shared/errors.ts'

export const confirmedSale = z.strictObject({
  sale: text,
  /** `unfulfilled` has an order, as for a held or refunded sale. Repeat the call after `unfinished`. */
  result: z.enum(['fulfilled', 'unfulfilled', 'declined', 'not_offered', 'unfinished']),
  detail: text,
})
export type ConfirmedSale = View<typeof confirmedSale>

export type SaleToConfirm = Pick<TakingsLine, 'source' | 'account'> & { readonly sale: string }

const timeoutMs = 20_000

/** A payment without a checkout or an invoice is a sale of its own. */
export function saleOf({ sale, payment, id, source, account }: TakingsLine): SaleToConfirm {
  return { sale: sale ?? payment ?? id, source, account }
}

/** Accepts any id of the sale. @throws HookledgerError HKL_NOT_FOUND */
export async function findSale(parts: HookledgerParts, id: string): Promise<SaleToConfirm> {
  const db = parts.database()
  const { items } = await listLines(db, { id, limit: 50 })
  // A renamed source leaves lines under its former name, which cannot be offered.
  const current = items.filter(({ source }) => parts.config.orders?.sources.has(source))
  const line = current.find((each) => each.id === id) ?? current[0] ?? items[0]
  if (line !== undefined) return saleOf(line)
  const { sale, source, account = null } = (await findDeclined(db, id)) ?? {}
  if (sale !== undefined && source != null) return { sale, source, account }
  throw notFound(
    `takings have no sale ${JSON.stringify(id.slice(0, 100))}: run "hookledger reconcile", with --from if it is older than 30 days`,
  )
}

/** One sale that fails does not stop the others. @throws HookledgerError HKL_TAKINGS_INVALID without `creates` */
export async function confirmSales(
  parts: HookledgerParts,
  sales: readonly SaleToConfirm[],
  by: ActReason,
  onResult?: (result: ConfirmedSale) => void,
): Promise<ConfirmedSale[]> {
  if (!parts.config.orders?.options.creates)
    throw new HookledgerError(
      'HKL_TAKINGS_INVALID',
      'a sale can be offered only to orders.creates, which is not set',
    )
  const db = parts.database()
  const results: ConfirmedSale[] = []
  // A sale of a renamed or repeated source has lines under both names.
  const { sources } = parts.config.orders
  const reachable = new Set(sales.flatMap(({ source, sale }) => (sources.has(source) ? sale : [])))
  const fulfilled = new Set<string>()
  for (const each of new Map(sales.map((one) => [`${one.source} ${one.sale}`, one])).values()) {
    if (fulfilled.has(each.sale) || (!sources.has(each.source) && reachable.has(each.sale)))
      continue
    await recordAction(db.schema, db, {
      action: 'takings confirm',
      target: `order:${each.sale}`,
      by,
    })
    const result = { sale: each.sale, ...(await confirmSale(parts, db, each)) }
    if (result.result === 'fulfilled') fulfilled.add(each.sale)
    results.push(result)
    onResult?.(result)
  }
  for (const source of coverageOf(parts.config).covered) {
    await storeCounts(db, source, await judgeLines(db, source, {}))
    if (parts.config.reconcileByHand.askAboutSkipped) await findSkipped(db, source)
  }
  return results
}

async function confirmSale(
  parts: HookledgerParts,
  db: Database,
  { sale: id, source, account }: SaleToConfirm,
): Promise<Omit<ConfirmedSale, 'sale'>> {
  if (!parts.config.orders?.sources.has(source))
    return { result: 'not_offered', detail: `orders has no source "${source}"` }
  const [mark] = await db.query<{ state: string }>({
    // The mark can be under the source's former name, or under another source on the same account.
    // Those are unknown before the source's first run, so any mark of this id counts then.
    text: `select k.state from ${db.schema}skipped_sales k left join ${db.schema}takings_sources t on t.source = $1
      where (t.source is null or k.source = $1 or k.source_id = any (t.own_ids || t.former_ids))
        and k.state in ('handled', 'other_app') and $2 = any (k.objects || k.sale)`,
    values: [source, id],
  })
  if (mark !== undefined) {
    const answer = mark.state === 'handled' ? 'served by hand' : "another app's"
    return { result: 'not_offered', detail: `it is marked as ${answer}` }
  }
  // `confirm` reports a failure as `pending`, and only its signal has the cause.
  let cause = 'it is not paid or not decided yet'
  const stop = parts.signals.on('worker.loop.failed', ({ loop, message }) => {
    if (loop === 'confirm') cause = message
  })
  const found = await createOrders(parts)
    .confirm({ id, payment: id, source, account, timeoutMs })
    .finally(stop)
  if (found.outcome === 'pending') return { result: 'unfinished', detail: cause }
  if (found.outcome === 'decided')
    return {
      result: found.fulfilled ? 'fulfilled' : 'unfulfilled',
      detail: `its order is ${found.state}`,
    }
  if (await findDeclined(db, id)) return { result: 'declined', detail: 'creates did not accept it' }
  const detail =
    "creates does not get it: it has a tag, is billing's, or was paid before createsFrom"
  return { result: 'not_offered', detail }
}
