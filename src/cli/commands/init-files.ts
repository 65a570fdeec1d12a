/** What `hookledger init` writes: a configuration with a billing catalogue. */
import type { VariableNames } from './init-project.ts'

/** For an app whose usual variable holds the secret of its old endpoint. */
export const secondSecret = 'STRIPE_HOOKLEDGER_WEBHOOK_SECRET'

/** The text of the configuration. */
export function configFile(names: VariableNames, hasOldEndpoint: boolean): string {
  const hasOwnNames = hasOldEndpoint || Object.keys(names).length > 0
  // Hookledger's names come first, because "hookledger dev" sets those.
  const read = (name: keyof VariableNames): string =>
    [name, names[name] ?? []]
      .flat()
      .map((each) => `process.env.${each}`)
      .join(' || ')
  const secret = hasOldEndpoint
    ? `// Each endpoint has its own secret. Set ${secondSecret} in production only.
const STRIPE_WEBHOOK_SECRET = process.env.${secondSecret} || process.env.STRIPE_WEBHOOK_SECRET`
    : `const STRIPE_WEBHOOK_SECRET = ${read('STRIPE_WEBHOOK_SECRET')}`
  const variables = hasOwnNames
    ? `// "hookledger dev" sets these under Hookledger's names. For the real Stripe, leave STRIPE_API_BASE unset.
const database = ${read('DATABASE_URL')}
const apiKey = ${read('STRIPE_API_KEY')}
const apiBase = process.env.STRIPE_API_BASE
${secret}`
    : `// "hookledger dev" sets all three for its simulated Stripe. For the real one, leave STRIPE_API_BASE unset.
const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env`
  return `// Your app and the hookledger command both load this file.${hasOwnNames ? '' : ' The database is DATABASE_URL.'}
import { createHookledger, stripe } from 'hookledger'

${variables}

export const hookledger = createHookledger({${hasOwnNames ? '\n  database,' : ''}
  environment: apiKey?.includes('_live_') ? 'live' : 'test',
  sources: { stripe: stripe({ signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }) },
  billing: {
    // What you sell. An id is a Stripe lookup key, price id or product id.
    products: {
      lifetime: { ids: { stripe: 'pro_lifetime' }, entitlements: ['pro'] },
      pack: { ids: { stripe: 'token_pack' }, credits: { tokens: 500 } },
      team: { ids: { stripe: 'team_monthly' }, entitlements: ['pro'], credits: { tokens: 2000 } },
    },
  },
})

// Optional: what the simulated Stripe charges, in minor units. Real prices are set in Stripe.
export const simulatedPrices = {
  // team: { amount: 2000, interval: 'month' },
}

export default hookledger
`
}
