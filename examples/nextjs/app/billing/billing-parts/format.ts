/** Numbers, dates and names in the page's language. */
const locale = 'en'

export const number = (value: number) => value.toLocaleString(locale)
export const date = (time: string) =>
  new Date(time).toLocaleDateString(locale, { dateStyle: 'medium' })
export const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

/** `api_calls` and `apiCalls` become "API calls". */
export const humanized = (name: string) =>
  name
    .replace(/([a-z])([A-Z])/g, '$1 $2')
    .replace(/[_.:-]+/g, ' ')
    .toLowerCase()
    .replace(/\b(ai|api|cpu|csv|gb|gpu|pdf|saml|sepa|sla|sms|sso|us)\b/g, (word) =>
      word.toUpperCase(),
    )

/** `month`, `3 months`, or nothing for a one-time price. */
export function periodOf(of: { interval: string | null; intervalCount: number | null }): string {
  return (of.intervalCount ?? 1) > 1 ? `${of.intervalCount} ${of.interval}s` : (of.interval ?? '')
}

/** Roughly, for comparing two periods. */
export function daysOf(of: Parameters<typeof periodOf>[0]): number {
  return (
    ({ day: 1, week: 7, month: 30, year: 360 }[of.interval ?? ''] ?? 0) * (of.intervalCount ?? 1)
  )
}

/** A unit of usage can cost a fraction of a cent. */
export function money(amount: number, of: { currency: string; exponent: number }, isShort = false) {
  return (amount / 10 ** of.exponent).toLocaleString(locale, {
    style: 'currency',
    currency: of.currency,
    ...(isShort && amount % 10 ** of.exponent === 0 && { minimumFractionDigits: 0 }),
    maximumFractionDigits: 8,
  })
}

/** A price on a card: "$30" instead of "$30.00". */
export const shortMoney: typeof money = (amount, of) => money(amount, of, true)
