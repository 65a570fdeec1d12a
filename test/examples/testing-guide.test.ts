/** The testing guides agree with the example projects and the testing kit. */
import { describe, expect, it } from 'vitest'
import { blocks, page, pages, section, tableRows } from '../docs/pages.ts'

describe('the testing guides', () => {
  it('show the workflow that the example projects run', () => {
    const shown = blocks(page('docs/guides/testing.md')).find(({ file }) => file === 'sale.ts')
    expect(shown?.text).toBe(page('examples/testing/vitest/sale.ts').text)
  })

  it('name every broken example with the fault that its test expects', () => {
    const { text } = page('test/support/drilled-examples.ts')
    const tested = [...text.matchAll(/\['([a-z-]+)', '([a-z_]+)', 'P\d+', '\w+'\]/g)]
    const rows = tableRows(section(page('docs/guides/drills.md').text, 'What a drill finds'))
    const shown = rows.flatMap(([fault, , example]) => (example ? [[example, fault]] : []))
    expect(tested.length).toBeGreaterThanOrEqual(12)
    expect(shown.sort()).toEqual(tested.map((match) => match.slice(1)).sort())
  })

  it('name every function of the testing kit', () => {
    const called = [...page('src/dev/testing/index.ts').text.matchAll(/^export \{ ([^}]+) \}/gm)]
      .flatMap(([, names = '']) => names.split(', '))
      .filter((name) => !name.startsWith('type ') && /^[a-z]/.test(name))
    const guides = pages().filter(({ path }) => /testing|simulated-stripe|adding-a/.test(path))
    expect(called.length).toBeGreaterThan(10)
    expect(called.filter((name) => !guides.some(({ text }) => text.includes(name)))).toEqual([])
  })
})
