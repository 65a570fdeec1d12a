/** The numbers that the catalogue and the pages share. Prices come from Stripe. */
export const freeCredits = 100
export const proCredits = 2000
export const packCredits = 500
export const trialCredits = 200
export const trialDays = 14
export const mostSeats = 20
export const mostCreditsPerSummary = 50
export const businessSeats = 10
export const businessCredits = 20_000
export const topUpBelow = 100
export const topUpsPerMonth = 3

/** The two tiers of the metered price `business_words`. Keep them equal to those in Stripe. */
export const includedWords = 1000
export const centsPerWord = 1
export const defaultCapDollars = 10
export const highestCapDollars = 1000

export const planNames: Record<string, string | undefined> = { pro: 'Pro', business: 'Business' }

/** The plan that a form asks for, or undefined if it is not on offer. */
export function chosenPlan(price: unknown, seats: unknown) {
  if (price === 'business_monthly') return { product: 'business', price, quantity: 1 } as const
  const quantity = Number(seats)
  if (price !== 'pro_monthly' && price !== 'pro_yearly') return undefined
  if (!Number.isInteger(quantity) || quantity < 1 || quantity > mostSeats) return undefined
  return { product: 'pro', price, quantity } as const
}
