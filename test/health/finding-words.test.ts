import { expect, it } from 'vitest'
import { findingKinds } from '../../src/feature-registry/finding-kinds.ts'
import { wordsFor } from '../../src/health/causes/finding-words.ts'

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
