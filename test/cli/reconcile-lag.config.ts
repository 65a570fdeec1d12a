/** An app with the default `reconcile.lagMs`. */
import { createHookledger, stripe } from 'hookledger'

export default createHookledger({
  environment: 'test',
  sources: {
    stripe: stripe({
      signingSecrets: ['whsec_test_0123456789abcdef'],
      apiKey: 'sk_test_cli',
      apiBase: process.env['RECONCILE_TEST_API_BASE'],
    }),
  },
})
