/** Runs the repair of `source_removed`, and kills itself after the first batch. */
import { createHookledger, stripe } from 'hookledger'
import { endSubscriptions } from '../../../src/billing/repairs/end-subscriptions.ts'
import { partsOf } from '../../../src/hookledger.ts'

const { database, source, billing } = JSON.parse(process.argv[2]!)
const hookledger = createHookledger({
  database,
  environment: 'test',
  acceptDurability: 'a test',
  sources: { next: stripe(source) },
  billing,
})
await endSubscriptions(partsOf(hookledger), {
  problem: 'source_removed',
  apply: { reason: 'moved', actor: 'owner' },
  onProgress: () => void process.kill(process.pid, 'SIGKILL'),
})
