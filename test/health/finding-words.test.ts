import { expect, it, onTestFinished } from 'vitest'
import { allKinds, findingKinds } from '../../src/features/finding-kinds.ts'
import { wordsFor } from '../../src/health/causes/finding-words.ts'

it('has plain words for every kind of finding, which quote none of its evidence', () => {
  const evidence = new Proxy({}, { get: () => 'customer Lovelace to be linked' })
  // As in the built package.
  for (const record of Object.values(allKinds)) {
    const { meaning } = record
    delete record.meaning
    onTestFinished(() => void (record.meaning = meaning))
  }
  for (const kind of [...findingKinds, 'constructor']) {
    const { title, reason, action } = wordsFor({ kind, evidence })
    expect(title.length, kind).toBeLessThanOrEqual(70)
    expect(reason, kind).not.toBe(`${title}.`)
    expect(reason, kind).toMatch(/^\w.+\.$/)
    expect(`${title} ${reason} ${action}`, kind).not.toMatch(/Lovelace|[{}]|\]\(/)
  }
})
