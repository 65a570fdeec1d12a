/** An app that reports, sends and cancels. It kills itself before or after its nth request to Stripe. */
import { createHookledger, stripe } from 'hookledger'

const { database, apiBase, products, subject, nth, when } = JSON.parse(process.argv[2]!)
const send = globalThis.fetch
let requests = 0
globalThis.fetch = async (target, init) => {
  const dies = ++requests === nth
  if (dies && when === 'before') process.kill(process.pid, 'SIGKILL')
  const response = await send(target, init)
  if (dies) process.kill(process.pid, 'SIGKILL')
  return response
}

const hookledger = createHookledger({
  database,
  sources: {
    stripe: stripe({
      signingSecrets: ['whsec_killed_0123456789abcdef'],
      apiKey: 'sk_test_store',
      apiBase,
    }),
  },
  billing: { products },
})
await hookledger.billing.report({ subject, meter: 'events', amount: 17, key: 'job' })
await hookledger.billing.cancel({ subject, key: `cancel-${subject}`, when: 'now' })
await hookledger.stop()
