import { createHookledger, standardWebhooks, stripe } from 'hookledger'
import { expect, test } from 'vitest'
import { resolveOptions } from '../../src/library/config/resolve-options.ts'

const signingSecrets = ['whsec_0123456789abcdef']
const sources = {
  stripe: stripe({ signingSecrets }),
  mail: standardWebhooks({ signingSecrets: [`whsec_${Buffer.alloc(32).toString('base64')}`] }),
}
const ids = { stripe: 'price_1' }
const resolve = (billing: object) => () =>
  resolveOptions({ sources, billing: { products: { pro: { ids } }, ...billing } })

test.each([
  [{ ids: undefined }, 'pro.ids must be an object'],
  [{ ids: {} }, 'pro.ids is empty'],
  [{ ids: { stripe: undefined } }, 'pro.ids.stripe is undefined'],
  [{ ids: { stripe: 'price_1 ' } }, 'pro.ids.stripe must be a string'],
  [{ ids: { strip: 'a' } }, 'pro.ids "strip", did you mean "stripe"'],
  [{ ids: { mail: 'a' } }, 'pro.ids.mail: the provider standard-webhooks does not support'],
  [{ entitlement: ['a'] }, 'pro "entitlement", did you mean "entitlements"'],
  [{ entitlements: 'a' }, 'pro.entitlements must be'],
  [{ entitlements: { seats: 0 } }, 'pro.entitlements.seats must be an integer'],
  [{ entitlements: { seats: { flat: 0 } } }, 'pro.entitlements.seats.flat must be an integer'],
  [{ entitlements: { seats: -Infinity } }, 'pro.entitlements.seats must be an integer'],
  [{ group: '' }, 'pro.group must be a string'],
  [{ trialDays: 0.5 }, 'pro.trialDays must be an integer from 1 to 730'],
  [{ credits: { tokens: 1.5 } }, 'pro.credits.tokens must be an integer'],
  [{ credits: { tokens: { amount: 1, every: 'week' } } }, 'pro.credits.tokens.every'],
  [{ credits: { tokens: { amount: 1, expires: { days: 0 } } } }, 'pro.credits.tokens.expires.days'],
  [{ credits: { tokens: { amount: 1, trial: {} } } }, 'pro.credits.tokens.trial must be'],
  [
    { credits: { tokens: { amount: 1, trial: { flat: 1, perUnit: 1 } } } },
    'pro.credits.tokens.trial must be',
  ],
  [
    { credits: { tokens: { amount: 1, trial: { perUnit: 0.5 } } } },
    'pro.credits.tokens.trial.perUnit must be',
  ],
  [{ afterCommit: { paid: 'crm' } }, 'pro.afterCommit.paid "crm"'],
  [{ inTransaction: { paid: 'crm' } }, 'pro.inTransaction.paid must be a function'],
])('the product %j is refused', (fields, message) => {
  expect(resolve({ products: { pro: { ids, ...fields } } })).toThrow(`billing.products.${message}`)
})

test.each([
  [{ products: {} }, 'billing.products is empty'],
  [
    { products: { a: { ids }, b: { ids } } },
    'b.ids.stripe: "price_1" is already listed by product "a"',
  ],
  [{ free: {} }, 'billing.free.unless must be a list'],
  [{ free: { unless: ['pro'] } }, 'billing.free.unless "pro"'],
  [
    { free: { unless: [], credits: { tokens: { amount: 1 } } } },
    'billing.free.credits.tokens.every',
  ],
  [{ app: 'a:b' }, 'billing.app'],
  [{ grace: { days: -1 } }, 'billing.grace.days'],
  [{ partialRefund: 'drop' }, 'billing.partialRefund'],
  [{ pausedBy: ['avoid'] }, 'did you mean "void"'],
  [{ afterCommit: { payed: 'crm' } }, 'billing.afterCommit "payed"'],
])('the option %j is refused', (billing, message) => expect(resolve(billing)).toThrow(message))

test('the start needs an API key, and calls need the option', async () => {
  const hookledger = createHookledger({
    sources,
    billing: { app: 'shop', products: { pro: { ids } } },
  })
  expect(hookledger.billing.tag('user:1')).toEqual({ hookledger: 'shop:user:1' })
  await expect(hookledger.start()).rejects.toThrow('source "stripe": set its apiKey')
  await expect(createHookledger({ sources }).billing.has('a', 'b')).rejects.toThrow(
    'billing is not configured',
  )
})

test('a plain number of trial credits has the version of a flat one', () => {
  const [plain, flat, perUnit] = [7, { flat: 7 }, { perUnit: 7 }].map((trial) => {
    const products = { pro: { ids, credits: { tokens: { amount: 1, trial } } } }
    return resolve({ products })().billing.providers[0].sale.version
  })
  expect([plain === flat, plain === perUnit]).toEqual([true, false])
})
