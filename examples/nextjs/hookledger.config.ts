import { readFileSync } from 'node:fs'
import { createHookledger, stripe } from 'hookledger'
import { db } from '@/lib/db'
import * as plans from '@/lib/plans'
import { notices } from '@/lib/schema'

const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env

export const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  billing: {
    free: {
      unless: ['pro'],
      entitlements: { seats: 1 },
      credits: { credits: { amount: plans.freeCredits, every: 'month' } },
    },
    products: {
      pro: {
        ids: { stripe: ['pro_monthly', 'pro_yearly'] },
        group: 'plan',
        trialDays: plans.trialDays,
        entitlements: { pro: { flat: 1 }, seats: 1 },
        credits: {
          credits: {
            amount: plans.proCredits,
            every: 'month',
            expires: 'period',
            trial: { flat: plans.trialCredits },
          },
        },
      },
      business: {
        ids: { stripe: 'business_monthly' },
        group: 'plan',
        with: ['words'],
        entitlements: { pro: 1, keywords: 1, seats: plans.businessSeats },
        credits: { credits: { amount: plans.businessCredits, expires: 'period' } },
      },
      // Hookledger counts the words. The price's tiers decide what is included and what the rest costs.
      words: { ids: { stripe: 'business_words' }, meter: 'words' },
      archive: {
        ids: { stripe: ['archive_monthly', 'archive_yearly'] },
        entitlements: ['archive'],
      },
      pack: { ids: { stripe: 'credit_pack' }, credits: { credits: plans.packCredits } },
    },
    // A notice commits together with its cause, so it appears exactly once.
    inTransaction: {
      trialEnding: ({ subject }) =>
        db.insert(notices).values({ subject, text: 'Your trial ends soon.' }),
      pastDue: ({ subject }) => db.insert(notices).values({ subject, text: 'A payment failed.' }),
      refunded: ({ subject }) =>
        db.insert(notices).values({ subject, text: 'We issued a refund.' }),
    },
  },
})

// Only `hookledger dev` uses the exports below.
export const simulatedPrices = {
  pro_monthly: { amount: 2000 },
  pro_yearly: { amount: 20_000 },
  business_monthly: { amount: 15_000 },
  business_words: { amount: plans.centsPerWord, included: plans.includedWords },
  archive_monthly: { amount: 500 },
  archive_yearly: { amount: 5000 },
  credit_pack: { amount: 900 },
}

export async function setup(client: { query(text: string): Promise<unknown> }) {
  await client.query(readFileSync('schema.sql', 'utf8'))
}
