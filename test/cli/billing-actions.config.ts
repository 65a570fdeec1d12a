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
      pack: { ids: { stripe: 'price_pack' }, credits: { tokens: 500 } },
      solo: { ids: { stripe: 'solo' }, entitlements: ['pro'] },
    },
    operatorActions: ['refund', 'cancel'],
  },
})
