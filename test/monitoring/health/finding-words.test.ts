import { expect, it } from 'vitest'
import { findingKinds } from '../../../src/monitoring/registry/finding-kinds.ts'
import { wordsFor } from '../../../src/monitoring/health/causes/finding-words.ts'
import { findingCauses } from '../../../src/monitoring/health/causes/findings.ts'

it('has plain words for every kind of finding, which quote none of its evidence', () => {
  const evidence = new Proxy({}, { get: () => 'customer Lovelace to be linked' })
  for (const kind of [...findingKinds, 'constructor']) {
    const { title, reason, action } = wordsFor({ kind, evidence })
    expect(action, kind).not.toMatch(/run hookledger status/i)
    expect(title.length, kind).toBeLessThanOrEqual(70)
    expect(reason, kind).not.toBe(`${title}.`)
    expect(reason, kind).toMatch(/^\w.+\.$/)
    expect(`${title} ${reason} ${action}`, kind).not.toMatch(/Lovelace|[{}]|\]\(/)
  }
})

it.each([
  ['paid_twice', 'cancel and refund one of the subscriptions', 'Cancel and refund one of'],
  ['action_differs', 'Lovelace has no card; then void the invoice', 'Void the invoice of'],
  ['key_refused', 'the key of Lovelace is revoked', 'key'],
  ['own_kind', 'call Lovelace', 'Read the evidence'],
])(
  'notifies of %s with the advice of its check, unless that can name a buyer',
  (kind, fix, advice) => {
    const group = { kind, evidence: { fix }, count: 1, overdue: 0, since: 1, newestAt: 1 }
    const [{ brief }] = findingCauses([{ ...group, money: [], order: null }])
    expect(brief).toContain(advice)
    expect(brief).not.toContain('Lovelace')
  },
)
