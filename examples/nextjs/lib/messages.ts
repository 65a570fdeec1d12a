import { mostCreditsPerSummary } from './plans'

/** What the account page says after a form. */
export const messages = {
  done: 'Your subscription is updated.',
  pending: 'We are still updating your subscription. Reload in a minute.',
  refused: 'We could not update your subscription. Check it below, and try again.',
  subscribed: 'You already have a subscription. You can change it below.',
  credits: `You need ${mostCreditsPerSummary} credits to start a summary. Buy a pack or upgrade.`,
  seats: 'All seats are taken. Add seats to your plan first.',
}

export type Message = keyof typeof messages
