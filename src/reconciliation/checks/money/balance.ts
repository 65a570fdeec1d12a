/** Compares what a subscription put on the customer's balance with the money that was kept. Pure. */
import { formatMoney } from '../../../core/money.ts'
import { covers, returnedFraction, sum } from './lines.ts'
import { dayMs, type Line, type Mismatch, type Sale, type Subscription } from './records.ts'

/** A sent invoice or a bank debit counts as paid for this long. */
const pendingMs = 60 * dayMs

/** One mismatch for each period that gave back more than was paid for it. */
export function balanceMismatches(of: Subscription, nowMs: number): Mismatch[] {
  const worst = new Map<string, { amount: number; sale: Sale }>()
  for (const sale of of.sales) {
    const { balance = 0, imported, lines } = sale
    if (balance <= 0 || imported) continue
    for (const { amount: credited = 0, period } of lines) {
      if (credited >= 0 || period === undefined) continue
      // Providers round the start of a proration differently, so the moment is taken just inside it.
      const amount = Math.min(balance, shortfall(of, Date.parse(period.start) + 1000, nowMs))
      if (amount > (worst.get(period.end)?.amount ?? 0)) worst.set(period.end, { amount, sale })
    }
  }
  return [...worst].map(([end, { amount, sale }]) => ({
    kind: 'balance_unbacked',
    key: end,
    has: `a balance of ${formatMoney({ amount: BigInt(amount), currency: sale.currency })} from sale ${sale.id}`,
    paidFor: `none of it in the period that ends ${end}`,
  }))
}

/** By how much the credits for the time around `atMs` exceed its payments. 0 if those are not all known. */
function shortfall({ sales, memo }: Subscription, atMs: number, nowMs: number): number {
  const isThen = (line: Line): boolean => line.isUsage !== true && covers(line, atMs)
  const billed = sales.flatMap((sale) => sale.lines.filter(isThen).map((line) => ({ sale, line })))
  if (billed.some(({ sale, line }) => sale.imported || line.amount === undefined)) return 0
  const unrecorded = (memo.bills ?? []).filter(
    ({ id, lines }) => lines.some(isThen) && sales.every((sale) => sale.id !== id),
  )
  const countsAsKept = unrecorded.some(
    ({ status, createdAt }) =>
      status === 'paid' || (status === 'pending' && Date.parse(createdAt) > nowMs - pendingMs),
  )
  // A period without a sale is unpaid only if its bill says so, or if earlier sales were recorded.
  const isKnown =
    unrecorded.length > 0 ||
    sales.some(
      ({ imported, reason, paidAt }) =>
        !imported && reason !== 'change' && Date.parse(paidAt) <= atMs,
    )
  if (countsAsKept || !isKnown) return 0
  const kept = billed.map(
    ({ sale, line }) => (line.total ?? line.amount ?? 0) * (1 - returnedFraction(sale, line)),
  )
  // Tax and rounding can differ slightly between a bill and its prorations.
  const slack = 0.01 * Math.max(...kept.map(Math.abs)) + kept.length
  return -sum(kept) > slack ? Math.round(-sum(kept)) : 0
}
