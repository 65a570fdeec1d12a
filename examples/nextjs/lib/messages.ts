import { mostCreditsPerSummary } from './plans'

/** What the account page says after a form. */
export const messages = {
  credits: `You need ${mostCreditsPerSummary} credits to start a summary. Buy a pack or upgrade.`,
  cap: 'That document would pass your spending cap. Raise the cap, or wait for the next period.',
  capSaved: 'Your spending cap is saved.',
  seats: 'All seats are taken. Add seats to your plan first.',
}

export type Message = keyof typeof messages
