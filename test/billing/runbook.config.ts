import { createHookledger, stripe } from 'hookledger'

export default createHookledger({
  sources: {
    stripe: stripe({
      signingSecrets: ['whsec_billing_0123456789abcdef'],
      apiKey: 'sk_test_store',
      apiBase: process.env['BILLING_TEST_API_BASE'] ?? 'missing',
    }),
  },
  billing: JSON.parse(process.env['BILLING_TEST_CATALOGUE'] ?? '{}'),
  gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
  reconcile: { callsPerSecond: 10_000, lagMs: 1000 },
})
