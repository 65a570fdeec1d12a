import { readFileSync } from 'node:fs'
import { drizzle } from 'drizzle-orm/node-postgres'
import { createHookledger, stripe } from 'hookledger'
import { freeCredits, packCredits, proCredits, trialCredits, trialDays } from '@/lib/plans'
import { notices } from '@/lib/schema'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env

export const hookledger = createHookledger({
  environment: apiKey?.includes('_live_') ? 'live' : 'test',
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  billing: {
    free: {
      unless: ['pro'],
      entitlements: { seats: 1 },
      credits: { credits: { amount: freeCredits, every: 'month' } },
    },
    products: {
      pro: {
        ids: { stripe: ['pro_monthly', 'pro_yearly'] },
        trialDays,
        entitlements: { pro: { flat: 1 }, seats: 1 },
        credits: {
          credits: {
            amount: proCredits,
            every: 'month',
            expires: 'period',
            trial: { flat: trialCredits },
          },
        },
      },
      pack: { ids: { stripe: 'credit_pack' }, credits: { credits: packCredits } },
    },
    // A notice commits together with its cause, so it appears exactly once.
    inTransaction: {
      trialEnding: ({ db, subject }) =>
        drizzle({ client: db }).insert(notices).values({ subject, text: 'Your trial ends soon.' }),
      pastDue: ({ db, subject }) =>
        drizzle({ client: db }).insert(notices).values({ subject, text: 'A payment failed.' }),
      refunded: ({ db, subject }) =>
        drizzle({ client: db }).insert(notices).values({ subject, text: 'We issued a refund.' }),
    },
  },
})

// Only `hookledger dev` uses the exports below.
export const simulatedPrices = {
  pro_monthly: { amount: 2000 },
  pro_yearly: { amount: 20_000 },
  credit_pack: { amount: 900 },
}

export async function setup(db: { query(text: string): Promise<unknown> }) {
  await db.query(readFileSync('schema.sql', 'utf8'))
}
