import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { resolveOptions } from '../../src/library/config/resolve-options.ts'
import { stripe } from '../../src/providers/stripe/stripe.ts'
import { defaultReconcileSettings } from '../../src/recovery/reconciliation/settings.ts'
import { page, root, section, tableRows } from './pages.ts'
import { defaultContract, defaultGatherSettings, defaultLimits } from '../support/users-defaults.ts'

const { text } = page('docs/reference/configuration.md')

/** The first table under a heading, without what stands under headings below it. */
function documented(heading: string): string[][] {
  return tableRows(section(text, heading).split(/^#/m)[0] ?? '')
}

function names(heading: string): string[] {
  return documented(heading).flatMap(([name = '']) => name.split(', '))
}

/** The value of each default that the table states. A word such as `off` stays text. */
function statedDefaults(heading: string): Record<string, unknown> {
  const stated = documented(heading).filter(([, , value]) => !['', 'required'].includes(value))
  const parsed = (value) =>
    /^(?!true|false|null)[a-z]/.test(value)
      ? value
      : JSON.parse(value.replaceAll("'", '"').replace(/(\w+):/g, '"$1":'))
  return Object.fromEntries(stated.map(([name, , value]) => [name, parsed(value)]))
}

const sources = {
  stripe: stripe({ signingSecrets: ['whsec_0123456789abcdef'], apiKey: 'sk_test_1' }),
}

describe('docs/reference/configuration.md', () => {
  it.each([
    ['contract', { ...defaultContract, idempotency: undefined }],
    ['Reconciliation', defaultReconcileSettings],
    ['Gather', defaultGatherSettings],
    ['Limits', { ...defaultLimits, creditRetentionDays: 'off' }],
  ])('gives every option under "%s" with its default', (heading, defaults) => {
    expect(statedDefaults(heading)).toEqual(defaults)
  })

  it('gives the defaults of findings', () => {
    const { findings } = resolveOptions({ sources })
    const { lag, contradiction } = findings.dueMs
    expect(statedDefaults('Findings')).toEqual({
      owner: findings.owner,
      dueHours: { lag: lag / 3.6e6, contradiction: contradiction / 3.6e6 },
    })
  })

  it('gives the defaults that the catalogue applies', () => {
    const products = { pro: { ids: { stripe: 'pro' }, entitlements: ['pro'] } }
    const catalogueOf = (given) =>
      resolveOptions({ sources, billing: { products, ...given } }).billing.catalogue
    const defaults = statedDefaults('billing')
    expect(Object.keys(defaults).length).toBeGreaterThan(5)
    expect(catalogueOf(defaults)).toEqual(catalogueOf({}))
  })

  it('lists every environment variable that the code reads, and no other', () => {
    const read = new Set<string>()
    for (const file of readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })) {
      if (!file.endsWith('.ts')) continue
      const code = readFileSync(join(root, 'src', file), 'utf8').replace(
        /^\s*(?:\*|\/\/|\/\*).*$/gm,
        '',
      )
      const reads =
        /(?:\.value\(|environmentVariable|process\.env\.|process\.env\[)\(?'?([A-Z][A-Z_]+)/g
      for (const [, name = ''] of code.matchAll(reads)) read.add(name)
      for (const [, name = ''] of code.matchAll(/\['(HOOKLEDGER_[A-Z_]+)'\]/g)) read.add(name)
    }
    expect(names('Environment variables').sort()).toEqual([...read].sort())
  })
})
