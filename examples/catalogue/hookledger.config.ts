import { createHookledger, stripe } from 'hookledger'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env

export const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  billing: {
    products: {
      lifetime: { ids: { stripe: 'pro_lifetime' }, entitlements: ['pro'] },
      pack: { ids: { stripe: 'token_pack' }, credits: { tokens: 500 } },
      team: { ids: { stripe: 'team_monthly' }, entitlements: ['pro'], credits: { tokens: 2000 } },
    },
    // Who gets a sale that did not start with billing.checkout(), such as a Payment Link's.
    subject: ({ email }) => email && `email:${email}`,
  },
})
