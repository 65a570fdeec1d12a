/** The configuration that the `import-rows` benchmark gives to `hookledger billing import`. */
import { createHookledger, stripe } from '../src/index.ts'

const { BENCH_URL: database = '', BENCH_SCHEMA: schema = '', BENCH_API: apiBase = '' } = process.env

export default createHookledger({
  database,
  schema,
  sources: {
    stripe: stripe({
      signingSecrets: ['whsec_bench_0123456789'],
      apiKey: 'sk_test_bench',
      apiBase,
    }),
  },
  billing: {
    products: {
      pro: { ids: { stripe: 'price_pro' }, entitlements: { seats: 1 }, credits: { tokens: 100 } },
    },
  },
  // The provider's rate limit would hide the time of the run itself.
  gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
  reconcile: { callsPerSecond: 10_000 },
})
