/**
 * Built-in histories for the `orders` option, in the provider-neutral form. Hooks see every intermediate state, so
 * only the last event of a history meets the fault. The earlier ones are processed first.
 */
import { invalid } from '../../config/config-problem.ts'
import type { ResolvedConfig } from '../../config/options.ts'
import { tagKey } from '../../orders/rules/options.ts'
import type { ProviderPayment } from '../../orders/rules/payments.ts'
import type { TransactionClient } from '../../workflow/transaction-client.ts'
import { slugOf } from './drill-case.ts'
import type { DrillConfig } from './drill-config.ts'
import { readRow } from './oracle/own-order.ts'
import type { Asked } from './oracle/verdict.ts'
import { heldPayment, type OwnOrder } from './own-order.ts'
import type { PlayedHistory } from './played-history.ts'
import { listsPayments, neutralType } from './world/stand-in-records.ts'

/** A row that was inserted for one case. */
export interface InsertedOrder {
  readonly id: string
  readonly query: string
  /** Puts the row's tag and amounts into events. */
  fill(events: readonly object[]): object[]
}

// Until a case has its row, an amount is a share of the total.
const event = (name: string, payment: object): object => ({
  id: `drill_${name}`,
  type: neutralType,
  payment: { id: 'drill_1', ...payment },
})
const capture = { metadata: {}, status: 'paid', amount: 1 }
const paid = event('paid', capture)
const refund = (amount: number, status = 'succeeded'): object =>
  event(`refund_${status}`, { refunds: [{ id: 'drill_refund', amount, status }] })
const dispute = (status: string): object =>
  event(`dispute_${status}`, { disputes: [{ id: 'drill_dispute', status }] })
const held = event('held', { ...capture, id: heldPayment })
const attempt = (status: string): object => event(status, { metadata: {}, status })

type Story = readonly [name: string, events: readonly object[], ...states: string[]]

const stories: readonly Story[] = [
  ['paid', [paid], 'paid'],
  ['refunded', [paid, refund(1)], 'refunded'],
  ['dispute lost', [paid, dispute('open'), dispute('lost')], 'lost'],
  ['dispute won', [paid, dispute('open'), dispute('won')], 'paid'],
  ['partly refunded', [paid, refund(0.5)], 'paid'],
  ['paid twice', [paid, event('paid_twice', { ...capture, id: 'drill_2' })], 'paid'],
  ['paid later', [attempt('processing'), paid], 'paid'],
  ['underpaid', [event('underpaid', { ...capture, amount: 0.5 })], 'held', 'partly_paid'],
  ['held by fulfill', [held], 'held'],
  ['failed', [attempt('processing'), attempt('failed')], 'unpaid'],
]

const copiedTag: Story = [
  'copied tag',
  [event('copied', { ...capture, account: 'acct_drill_other' })],
  'unpaid',
]

/**
 * Every story on one source, because hooks do not see the source, and a payment on each of the others.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID without `drill.order`
 */
export function orderHistories(
  { sources, orders }: ResolvedConfig,
  insert: DrillConfig['order'],
): PlayedHistory[] {
  if (orders === null) return []
  if (insert === undefined)
    throw invalid(
      "drill.order is missing. Export a function that inserts an open order and returns its id: export const drill = { order: async (db) => (await db.query('insert into orders … returning id')).rows[0].id }",
    )
  const paying = [...sources.values()].filter(({ source }) => source.payments !== undefined)
  const { workflow, options } = orders
  const all = options.accounts ? [...stories, copiedTag] : stories
  return paying.flatMap(({ name: source, source: given }, nth) =>
    (nth === 0 ? all : [[`paid through ${source}`, [paid], 'paid'] satisfies Story]).map(
      ([name, events, ...states]) => ({
        workflow,
        history: {
          name,
          source,
          events: events.slice(-1),
          ownOrder: {
            before: events.slice(0, -1),
            states,
            isFulfilled: events.includes(paid),
            options,
            insert,
          },
          needsProbe: ['paid', 'refunded', 'dispute lost'].includes(name),
        },
        slug: slugOf(name),
        sends: false,
        looks: false,
        recorded: listsPayments(given) && !states.includes('unpaid'),
        refunds: name === 'paid' ? [refund(1)] : [],
      }),
    ),
  )
}

/** Runs `drill.order`. @throws HookledgerError HKL_CONFIG_INVALID unless it leaves a row that can be paid */
export async function insertOrder(
  db: Asked,
  { options, insert }: OwnOrder,
): Promise<InsertedOrder> {
  let id: string
  let row: Awaited<ReturnType<typeof readRow>>
  try {
    id = String(await insert(db as TransactionClient))
    row = await readRow(db, options.rows, id, options.accounts)
  } catch (error) {
    throw invalid(
      `drill.order or orders.rows failed: ${(error as Error).message}. Your tables come from the exported setup, or from --setup FILE`,
    )
  }
  if (row === undefined)
    throw invalid(`drill.order returned "${id}", which is not an id in orders.rows`)
  const total = Number(row['total'])
  if (row['state'] !== 'open' || !Number.isSafeInteger(total) || total < 2)
    throw invalid(
      `drill.order must insert an open row whose total is a whole number above 1, but orders.rows returns ${JSON.stringify(row)}`,
    )
  const filled = (key: string, value: unknown): unknown => {
    if (key === 'payment' && row['account'] != null)
      return { account: row['account'], ...(value as object) }
    if (key === 'metadata') return { [tagKey]: `${options.app}:${id}` }
    return key === 'amount'
      ? { amount: Math.floor(total * Number(value)), currency: row['currency'] }
      : value
  }
  return {
    id,
    query: options.rows,
    fill: (events) => JSON.parse(JSON.stringify(events), filled) as object[],
  }
}

/** The payments as the provider has them after these events. */
export function paymentsAfter(events: readonly object[]): ProviderPayment[] {
  const payments = new Map<string, ProviderPayment>()
  for (const { payment } of events as readonly { payment: ProviderPayment }[])
    payments.set(payment.id, { ...payments.get(payment.id), ...payment })
  return [...payments.values()]
}
