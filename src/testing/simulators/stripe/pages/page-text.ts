/** How the pages write prices and dates. */
import type Stripe from 'stripe'
import { formatMoney, money } from '../../../../base/core/money.ts'

/** A price such as `20.00 USD a month`, or `0.01 USD per unit, billed every month`. */
export function priceText(price: Stripe.Price): string {
  const { currency, recurring, tiers } = price
  const { interval, interval_count: count = 1 } = recurring ?? {}
  const every = count > 1 ? `every ${count} ${interval}s` : `every ${interval}`
  if (!tiers && recurring?.usage_type !== 'metered')
    return `${amountText(price.unit_amount, currency)} ${count > 1 ? every : interval ? `a ${interval}` : 'once'}`
  const rates = tiers?.map(({ up_to: upTo, flat_amount: flat, ...tier }) => {
    const parts = [flat && amountText(flat, currency), rateText(tier, currency)]
    const rate = parts.filter(Boolean).join(' plus ') || 'free'
    return upTo === null ? rate : `${rate} up to ${upTo}`
  })
  return `${rates?.join(', then ') ?? (rateText(price, currency) || 'free')}, billed ${every}`
}

/** A unit can cost a fraction of a cent, so half a cent reads `0.05 USD per 10 units`. Empty if units are free. */
function rateText(rate: Pick<Stripe.Price, 'unit_amount_decimal'>, currency: string): string {
  const [whole, fraction = ''] = String(rate.unit_amount_decimal ?? 0).split('.')
  const amount = Number(whole + fraction)
  const units = fraction === '' ? 'unit' : `${10 ** fraction.length} units`
  return amount === 0 ? '' : `${amountText(amount, currency)} per ${units}`
}

/** Minor units such as `20.00 USD`. */
export function amountText(amount: number | null, currency: string): string {
  return formatMoney(money(amount ?? 0, currency))
}

/** The UTC day of a time in seconds since 1970. */
export function dateText(seconds: number): string {
  return new Date(seconds * 1000).toISOString().slice(0, 10)
}
