import { createHookledger, type Hookledger } from 'hookledger'
import { check, type Equal } from './expect.ts'

const hookledger = createHookledger({
  sources: {},
  billing: {
    products: {
      lifetime: {
        ids: { stripe: 'a' },
        entitlements: ['pro'],
        afterCommit: { paid: ({ subject }) => subject.length },
      },
      team: {
        ids: { stripe: ['b'] },
        entitlements: { seats: 1 },
        credits: { tokens: { amount: 5, every: 'month' } },
      },
    },
    subject: ({ email }) => email && `email:${email}`,
    inTransaction: {
      async paid({ items, db, subject, key }) {
        check<Equal<(typeof items)[number]['product'], 'lifetime' | 'team'>>()
        await db.query('select $1', [items.length])
        await hookledger.billing.spend({ subject, credit: 'tokens', amount: 1, key })
      },
    },
  },
})

const { billing } = hookledger
check<Equal<Parameters<typeof billing.has>[1], 'pro' | 'seats'>>()
check<Equal<Parameters<typeof billing.balance>[1], 'tokens'>>()
check<Equal<Parameters<typeof billing.checkout>[0]['product'], 'lifetime' | 'team'>>()
void billing.checkout({ ...JSON.parse('{}'), subject: 'a' }).then(({ url }) => url)
void billing
  .checkout({ subject: 'a', product: 'team', successUrl: '', embedded: true })
  .then(({ clientSecret }) => clientSecret)
// @ts-expect-error a misspelled credit
void billing.spend({ subject: 'a', credit: 'token', amount: 1, key: 'k' })

void (hookledger satisfies Hookledger)
void (createHookledger({
  sources: {},
  billing: { products: { a: { ids: {} } } },
}) satisfies Hookledger)

const { billing: _freemium } = createHookledger({
  sources: {},
  billing: {
    free: {
      unless: ['pro'],
      entitlements: { projects: 3 },
      credits: { images: { amount: 5, every: 'day' } },
    },
    products: {
      team: { ids: {}, entitlements: { pro: 1, exports: Infinity, sites: { flat: 5 } } },
      pack: { ids: {}, credits: { tokens: 1 } },
    },
  },
})
type Access = Awaited<ReturnType<typeof _freemium.access>>
check<Equal<keyof Access['entitlements'], 'pro' | 'exports' | 'sites' | 'projects'>>()
check<Equal<keyof Access['balances'], 'tokens' | 'images'>>()
check<Equal<Parameters<typeof _freemium.reserve>[0]['credit'], 'tokens' | 'images'>>()
createHookledger({
  sources: {},
  // @ts-expect-error a misspelled entitlement
  billing: { free: { unless: ['por'] }, products: { a: { ids: {}, entitlements: ['pro'] } } },
})
