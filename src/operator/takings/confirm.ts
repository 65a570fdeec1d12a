/** Offers sales to `creates` again, through `orders.confirm`. Takings themselves never fulfill. */
import { z } from 'zod'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import { createOrders } from '../../orders/calls/orders-api.ts'
import type { HookledgerParts } from '../../wiring.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { recount } from '../../monitoring/payments/recount.ts'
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

export type SaleToConfirm = Pick<TakingsLine, 'source' | 'account'> & {
  readonly sale: string
  /** The owner has not named it, so it is left alone if a handler may have served it. */
  readonly isInBulk?: boolean | undefined
}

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
  await recount(db, parts.config)
  return results
}

/** The ledger itself would not deliver a sale again that was served by hand, but the result would say `fulfilled`. */
async function whyNotOffered(
  db: Database,
  { sale, isInBulk = false }: SaleToConfirm,
): Promise<string | undefined> {
  const s = db.schema
  const [found] = await db.query<{ why: string }>({
    // An answer can be under the source's former name, or under another source on the same account.
    text: `with asked as (select * from ${s}skipped_sales where $1 = any (objects || sale))
      select case when exists (select from ${s}hand_deliveries where object_id = $1) then 'it is marked as served by hand'
        when exists (select from asked where state = 'other_app') then 'it is marked as another app''s'
        when $2 and (exists (select from asked where handler_ran or state = 'processed') or not exists (select from asked) and exists (
          select from ${s}creates_answers where sale = $1 and not accepted group by source_id having ${s}was_handled(source_id, array_agg(object_id))))
          then 'a handler ran for it: if that did not serve the buyer, offer this sale by its id' end as why`,
    values: [sale, isInBulk],
  })
  return found?.why
}

async function confirmSale(
  parts: HookledgerParts,
  db: Database,
  sale: SaleToConfirm,
): Promise<Omit<ConfirmedSale, 'sale'>> {
  const { sale: id, source, account } = sale
  if (!parts.config.orders?.sources.has(source))
    return { result: 'not_offered', detail: `orders has no source "${source}"` }
  const refusal = await whyNotOffered(db, sale)
  if (refusal) return { result: 'not_offered', detail: refusal }
  // `confirm` reports a failure as `pending`, and only its signal has the cause.
  let cause = 'it is not paid or not decided yet'
  const stop = parts.signals.on('worker.loop.failed', ({ loop, message }) => {
    if (loop === 'confirm') cause = message
  })
  const found = await createOrders(parts, true)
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
