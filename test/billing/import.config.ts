import { createHookledger, stripe } from 'hookledger'

export default createHookledger({
  sources: {
    stripe: stripe({
      signingSecrets: ['whsec_billing_0123456789abcdef'],
      apiKey: 'sk_test_store',
      apiBase: process.env['BILLING_TEST_API_BASE'] ?? 'missing',
    }),
  },
  billing: {
    products: {
      lifetime: { ids: { stripe: 'lifetime' }, entitlements: ['pro'] },
      pack: { ids: { stripe: 'price_pack' }, credits: { tokens: 500 } },
    },
  },
})
