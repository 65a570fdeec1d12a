/** The numbers that the catalogue and the pages share. Prices come from Stripe. */
export const freeCredits = 100
export const proCredits = 2000
export const packCredits = 500
export const trialCredits = 200
export const trialDays = 14
export const mostSeats = 20
export const mostCreditsPerSummary = 50

/** The Pro price and seat count that a form asks for, or undefined if they are not on offer. */
export function chosenPlan(price: unknown, seats: unknown) {
  const quantity = Number(seats)
  if (price !== 'pro_monthly' && price !== 'pro_yearly') return undefined
  if (!Number.isInteger(quantity) || quantity < 1 || quantity > mostSeats) return undefined
  return { product: 'pro', price, quantity } as const
}
