import { createHookledger, stripe } from 'hookledger'
import { github } from 'hookledger/providers'
import { expect, it } from 'vitest'
import { localAccess } from '../../../src/cli/dev/console-access.ts'
import { developmentKey, developmentSecret } from '../../../src/cli/dev/dev-file.ts'
import { partsOf } from '../../../src/hookledger.ts'

const providerUrl = 'http://127.0.0.1:2'
const signingSecrets = [developmentSecret]
const simulated = { signingSecrets, apiKey: developmentKey, apiBase: providerUrl }

it.each([
  ['open', 'the simulated Stripe', { stripe: stripe(simulated) }, true],
  ['open', 'simulated webhooks alone', { stripe: stripe({ signingSecrets }) }, true],
  ['key', "the user's database", { stripe: stripe(simulated) }, false],
  ['key', "Stripe's API", { stripe: stripe({ ...simulated, apiBase: undefined }) }, true],
  [
    'key',
    'real webhooks',
    { stripe: stripe({ ...simulated, signingSecrets: [`whsec_${'a'.repeat(32)}`] }) },
    true,
  ],
  [
    'key',
    'another provider',
    { stripe: stripe(simulated), github: github({ signingSecrets }) },
    true,
  ],
])('is %s with %s', (access, _, sources, hasOwnDatabase) => {
  const parts = partsOf(createHookledger({ environment: 'test', sources }))
  expect(localAccess(parts, { providerUrl, hasOwnDatabase } as never)).toBe(access)
})
