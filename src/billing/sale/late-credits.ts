/** Credits that a renewal charges for after their own period, as with `prorate: 'next_invoice'`. Pure. */
import type { SaleLot } from '../credits/line-lots.ts'
import type { ItemData } from './record.ts'

/**
 * Gives what could never be spent the dates of the renewal's own credits. Only the net gain moves: of
 * +2,700 and −700, it is 2,000. The other 700 stay to offset the take-back, so switching plans earns nothing.
 */
export function withLateCredits(items: readonly ItemData[], paidAt: string): ItemData[] {
  const all = items.flatMap(({ lots }) => lots)
  const moved = new Map<SaleLot, SaleLot>()
  for (const credit of new Set(all.map((lot) => lot.credit))) {
    const lots = all.filter((lot) => lot.credit === credit && lot.trial !== true)
    const [renewal] = lots
      .filter(({ amount }) => amount > 0)
      .sort((a, b) => msOf(b.periodStart) - msOf(a.periodStart))
    if (renewal?.periodStart === undefined) continue
    const past = lots.filter(
      ({ periodEnd }) => periodEnd !== undefined && msOf(periodEnd) <= msOf(renewal.periodStart),
    )
    const isLost = ({ amount, endsWithRenewal, expiresAt }: SaleLot): boolean =>
      amount > 0 &&
      (endsWithRenewal === true || (expiresAt !== undefined && msOf(expiresAt) <= msOf(paidAt)))
    let gain = past.reduce((sum, lot) => sum + (lot.amount < 0 || isLost(lot) ? lot.amount : 0), 0)
    for (const lot of past.filter(isLost).reverse()) {
      const amount = Math.min(gain, lot.amount)
      if (amount <= 0) break
      gain -= amount
      const { product, perUnit } = lot
      // Refunds find a line's lots by the key up to its last number.
      const key = lot.key.replace(/\/(\d+)$/, (_, index) => `/${all.length + Number(index)}`)
      moved.set(lot, {
        ...renewal,
        key,
        product,
        amount,
        ...(perUnit !== undefined && { perUnit }),
      })
    }
  }
  const split = (lot: SaleLot): SaleLot[] => {
    const part = moved.get(lot)
    if (part === undefined) return [lot]
    return part.amount === lot.amount
      ? [part]
      : [{ ...lot, amount: lot.amount - part.amount }, part]
  }
  return items.map((item) => ({ ...item, lots: item.lots.flatMap(split) }))
}

function msOf(time: string | undefined): number {
  return time === undefined ? 0 : Date.parse(time)
}
