import { mostCreditsPerSummary } from './plans'

/** What the account page says after a form. */
export const messages = {
  done: 'Your subscription is updated.',
  pending: 'We are still updating your subscription. Reload in a minute.',
  refused: 'We could not update your subscription. Check it below, and try again.',
  subscribed: 'You already have a subscription. You can change it below.',
  credits: `You need ${mostCreditsPerSummary} credits to start a summary. Buy a pack or upgrade.`,
  cap: 'That document would pass your spending cap. Raise the cap, or wait for the next period.',
  capSaved: 'Your spending cap is saved.',
  card: 'Buy a pack or subscribe first, so that we have a card to charge.',
  seats: 'All seats are taken. Add seats to your plan first.',
}

export type Message = keyof typeof messages
