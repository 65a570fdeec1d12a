/** Runs `drill.order` for one case, and prepares the payments of its row or its sale. */
import { invalid } from '../../base/core/config-problem.ts'
import { tagKey } from '../../orders/rules/options/options.ts'
import type { TransactionClient } from '../../base/core/transaction-client.ts'
import { readRow } from './oracle/own-order.ts'
import type { Asked } from './oracle/verdict.ts'
import { paymentsAfter } from './order-histories.ts'
import type { OwnOrder } from './own-order.ts'
import { testOrderOf, type TestOrder } from './test-checkout.ts'
import type { Fields } from './world/fixed-objects.ts'
import { payCheckout } from './world/paid-checkout.ts'

/** The order of one case. */
export interface InsertedOrder {
  readonly id: string
  readonly query: string
  /** The column of `columns.granted`. */
  readonly granted?: string | undefined
  /** Its payments at Stripe, as they are when they succeed. */
  readonly objects: readonly Fields[]
  /** Puts its metadata and amounts into events. */
  fill(events: readonly object[]): object[]
}

/** @throws HookledgerError HKL_CONFIG_INVALID if it fails */
export async function runOrder(db: Asked, insert: OwnOrder['insert']): Promise<TestOrder> {
  try {
    return testOrderOf(await insert(db as TransactionClient))
  } catch (error) {
    return failed(error)
  }
}

/** @throws HookledgerError HKL_CONFIG_INVALID unless `drill.order` returns something that can be paid */
export async function insertOrder(
  db: Asked,
  { options, insert, before, catalogue }: OwnOrder,
  events: readonly object[] = [],
  isStripe: boolean = false,
): Promise<InsertedOrder> {
  const order = await runOrder(db, insert)
  const { id, account, payment_intent_data: intent } = order
  const [query, story] = [options.rows, [...before, ...events]]
  if (id === undefined) {
    if (!options.creates)
      throw invalid('drill.order returned a checkout without an id, which needs orders.creates')
    const sale = await payCheckout(order, paymentsAfter(story)[0]?.id ?? '', catalogue).catch(
      refused,
    )
    return { ...sale, query, fill: filler({ ...sale, account }, { ...intent?.metadata }) }
  }
  const row = await readRow(db, query, id, options.accounts).catch(failed)
  if (row === undefined)
    throw invalid(`drill.order returned "${id}", which is not an id in orders.rows`)
  const total = Number(row['total'])
  if (row['state'] !== 'open' || !Number.isSafeInteger(total) || total < 2)
    throw invalid(
      `drill.order must insert an open row whose total is a whole number above 1, but orders.rows returns ${JSON.stringify(row)}`,
    )
  const metadata = { ...order.metadata, ...intent?.metadata, [tagKey]: `${options.app}:${id}` }
  const fill = filler(row, metadata)
  const objects: Fields[] = []
  for (const { id: payment, amount } of isStripe ? paymentsAfter(fill(story)) : []) {
    if (amount === undefined) continue
    const price = {
      currency: amount.currency,
      unit_amount: Number(amount.amount),
      product_data: { name: `Order ${id}` },
    }
    const session = {
      line_items: [{ quantity: 1, price_data: price }],
      ...order,
      payment_intent_data: { metadata },
    }
    // Only a fetched sale needs it, so other rows may have a total that Stripe would refuse.
    const paid = await payCheckout(session, payment, catalogue).catch(
      options.fetchSale ? refused : () => undefined,
    )
    objects.push(...(paid?.objects ?? []))
  }
  return { id, query, granted: options.columns?.granted, objects, fill }
}

function filler({ total, currency, account }: Fields, metadata: object): InsertedOrder['fill'] {
  const filled = (key: string, value: unknown): unknown => {
    if (key === 'payment' && account != null) return { account, ...(value as object) }
    if (key === 'metadata')
      return Object.fromEntries(
        Object.entries(metadata).map(([name, each]) => [name, String(each)]),
      )
    return key === 'amount'
      ? { amount: Math.floor(Number(total) * Number(value)), currency }
      : value
  }
  return (events) => JSON.parse(JSON.stringify(events), filled) as object[]
}

function refused(error: unknown): never {
  throw invalid(`drill.order cannot be paid: ${(error as Error).message}`)
}

function failed(error: unknown): never {
  throw invalid(
    `drill.order or orders.rows failed: ${(error as Error).message}. Your tables come from the exported setup, or from --setup FILE`,
  )
}
