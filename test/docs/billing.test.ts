/** The billing reference names everything that the source declares. */
import { expect, it } from 'vitest'
import { resolveOptions } from '../../src/config/resolve-options.ts'
import { stripe } from '../../src/providers/stripe/stripe.ts'
import { membersOf } from './interfaces.ts'
import { firstColumn, page, section, tableRows } from './pages.ts'

const reference = page('docs/reference/billing.md').text
const options = 'src/billing/rules/options.ts'

/** The text under a heading, without its subsections. */
const under = (text: string, heading: string) => section(text, heading).split(/^#/m)[0]

it.each([
  ['billing', reference, options, ['BillingOptions', 'Hooks']],
  ['A product', reference, options, ['Product', 'Hooks']],
  ['A credit rule', reference, 'src/billing/rules/credits/line-lots.ts', ['CreditRule']],
  ['free', reference, options, ['FreePlan']],
  ['An allowance', reference, options, ['Allowance']],
  ['Hooks', reference, options, ['Hook']],
  ['The overview', reference, 'src/billing/rules/overview.ts', ['BillingOverview']],
])('lists under "%s" everything that there is, and nothing else', (heading, text, file, types) => {
  const declared = types.flatMap((type) => membersOf(file, type))
  expect(firstColumn(under(text, heading)).sort()).toEqual([...new Set(declared)].sort())
})

it('gives the defaults that the catalogue applies', () => {
  const source = stripe({ signingSecrets: ['whsec_0123456789abcdef'], apiKey: 'sk_test_1' })
  const products = { pro: { ids: { stripe: 'pro' }, entitlements: ['pro'] } }
  const catalogueOf = (given: object) =>
    resolveOptions({ sources: { stripe: source }, billing: { products, ...given } }).billing
      .catalogue
  const defaults = tableRows(under(reference, 'billing'))
    .filter(([, value]) => !['none', 'required'].includes(value))
    .map(([name, value]) => [
      name,
      JSON.parse(value.replaceAll("'", '"').replace(/(\w+):/g, '"$1":')),
    ])
  expect(defaults.length).toBeGreaterThan(5)
  expect(catalogueOf(Object.fromEntries(defaults))).toEqual(catalogueOf({}))
})
