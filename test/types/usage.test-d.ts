/** Meter names are inferred, and types that were written for earlier releases still fit. */
import { createHookledger, stripe, type Billing, type Hookledger } from 'hookledger'
import { check, type Equal } from './expect.ts'

const sources = { stripe: stripe({ signingSecrets: ['whsec_x'] }) }
const pro = { ids: { stripe: 'pro' }, entitlements: ['pro'] } as const
const metered = createHookledger({
  sources,
  billing: { products: { pro, calls: { ids: { stripe: 'calls' }, meter: 'events' } } },
})
const { billing } = metered

check<Equal<Parameters<typeof billing.usage>[1], 'events'>>()
// @ts-expect-error a misspelled meter
void billing.report({ subject: 'a', meter: 'event', amount: 1, key: 'k' })
void (metered satisfies Hookledger)
void (billing satisfies Billing<'pro' | 'calls', 'pro', never>)

const plain = createHookledger({ sources, billing: { products: { pro } } })
check<Equal<Parameters<typeof plain.billing.usage>[1], never>>()
void (plain satisfies Hookledger<Billing<'pro', 'pro', never>>)
