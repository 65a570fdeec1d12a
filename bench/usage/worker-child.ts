/** A worker with one meter, in a process of its own so that its memory can be read. */
import { createHookledger, stripe } from '../../src/index.ts'
import { benchSecret } from '../license.ts'
import { createBenchPool } from '../server.ts'

const [url = '', schema = '', apiBase = ''] = process.argv.slice(2)

await createHookledger({
  database: createBenchPool(url, 10),
  schema,
  environment: 'live',
  sources: { stripe: stripe({ signingSecrets: [benchSecret], apiKey: 'sk_live_bench', apiBase }) },
  billing: { products: { events: { ids: { stripe: 'price_events' }, meter: 'events' } } },
  reconcile: false,
}).start()

const report = (): unknown => process.send?.({ memoryMb: process.resourceUsage().maxRSS / 1024 })
process.on('message', report).on('disconnect', () => process.exit(0))
report()
