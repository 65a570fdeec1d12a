/** The testing guides agree with the example projects. */
import { describe, expect, it } from 'vitest'
import { page, section, tableRows } from '../docs/pages.ts'

describe('the testing guides', () => {
  it('name every broken example with the fault that its test expects', () => {
    const { text } = page('test/support/drilled-examples.ts')
    const tested = [...text.matchAll(/\['([a-z-]+)', '([a-z_]+)', 'P\d+', '\w+'\]/g)]
    const rows = tableRows(section(page('docs/guides/drills.md').text, 'What a drill finds'))
    const shown = rows.flatMap(([fault, , example]) => (example ? [[example, fault]] : []))
    expect(tested.length).toBeGreaterThanOrEqual(12)
    expect(shown.sort()).toEqual(tested.map((match) => match.slice(1)).sort())
  })
})
