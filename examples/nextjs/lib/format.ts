/** `amount` is in minor units, such as cents. */
export function formatMoney({ amount, currency }: { amount: number | null; currency: string }) {
  if (amount === null) return 'Priced by usage'
  const format = new Intl.NumberFormat('en', { style: 'currency', currency })
  return format.format(amount / 10 ** (format.resolvedOptions().maximumFractionDigits ?? 2))
}

export const formatDate = (time: string) =>
  new Date(time).toLocaleDateString('en', { dateStyle: 'medium', timeZone: 'UTC' })

export const formatSeats = (count: number) => `${count} ${count === 1 ? 'seat' : 'seats'}`
