/** An app that publishes to NATS. As a program, it sends SIGKILL to itself at the given step. */
import { createHookledger } from 'hookledger'
import { nats } from 'hookledger/nats'
import { hmac } from 'hookledger/providers'
import { installFailpoints } from '../../../../src/base/core/failpoints.ts'

export function natsApp(database, servers) {
  const contract = {
    callMs: 2000,
    leaseMs: 2500,
    firstRetryMs: 50,
    maxRetryMs: 200,
    maxAttempts: 500,
    breakerMs: 100,
  }
  return createHookledger({
    database,
    sources: {
      any: hmac({
        signingSecrets: ['secret'],
        header: 'x-signature',
        describe: ({ field }) => ({ type: field('type') ?? field('event') }),
      }),
    },
    destinations: {
      bus: nats({ connection: { servers }, stream: 'SALES', subject: 'sales.paid', contract }),
    },
  })
}

if (import.meta.main) {
  const [database, servers, fatal] = process.argv.slice(2)
  installFailpoints((step) => void (step === fatal && process.kill(process.pid, 'SIGKILL')))
  await natsApp(database, servers).start()
}
