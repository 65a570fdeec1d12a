/** A process with many callers. It prints the key of each job that was charged, until all are done. */
import { createHookledger, stripe } from 'hookledger'

const [database, jobs] = process.argv.slice(2)
const hookledger = createHookledger({
  database,
  sources: { stripe: stripe({ signingSecrets: ['whsec_0123456789abcdef'] }) },
  billing: { products: { pack: { ids: { stripe: 'pack' }, credits: { tokens: 1 } } } },
})
const { billing } = hookledger

let next = 0
async function caller() {
  for (let n = next++; n < Number(jobs); n = next++) {
    // Half of the jobs are one busy team's.
    const subject = `team${n % 2 === 0 ? 0 : n % 20}`
    const job = { subject, credit: 'tokens', key: `job${n}`, amount: 1 + (n % 7) } as const
    const { replayed } =
      n % 3 === 0
        ? await billing.reserve({ ...job, amount: 5 }).then(() => billing.settle(job))
        : await billing.spend(job)
    // Waiting for the write keeps this process from running far ahead of a slow reader.
    await new Promise((resolve) => process.stdout.write(`${job.key} ${replayed}\n`, resolve))
  }
}
await Promise.all(Array.from({ length: 32 }, caller))
await hookledger.stop()
