/** A first deploy: it has a live key, but no signing secret and no stated environment. */
import { createHookledger, stripe } from 'hookledger'

export default createHookledger({
  sources: { stripe: stripe({ signingSecrets: [undefined], apiKey: 'sk_live_example' }) },
  limits: { partitionsAheadDays: 1 },
})
