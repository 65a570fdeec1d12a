import { readdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { firstColumn, page, root, section } from './pages.ts'

const { forbidden } = createRequire(import.meta.url)(join(root, '.dependency-cruiser.cjs'))
const ordered = (kind) =>
  forbidden.flatMap(({ name }) => (name.startsWith(kind) ? name.slice(kind.length) : []))

it('ARCHITECTURE.md lists the folders of src/ in the order of the import rule', () => {
  const listed = firstColumn(section(page('ARCHITECTURE.md').text, 'Source tree'))
  expect(listed).toEqual(ordered('folder-').filter((name) => !name.endsWith('.ts')))
  const folders = readdirSync(join(root, 'src')).filter((name) => !name.endsWith('.ts'))
  expect(listed.toSorted()).toEqual(folders.sort())
})

it('docs/internals/subsystems.md lists the parts in the order of the import rule', () => {
  const listed = firstColumn(section(page('docs/internals/subsystems.md').text, 'Parts'))
  expect(listed).toEqual(ordered('part-'))
})

it('ARCHITECTURE.md names the file that has the constraint behind each invariant', () => {
  const rows = section(page('ARCHITECTURE.md').text, 'Invariants').match(/^\| .+` \|$/gm) ?? []
  expect(rows.length).toBeGreaterThan(10)
  for (const row of rows) {
    const names = [...row.matchAll(/`([^`]+)`/g)].map(([, name = '']) => name)
    const { text } = page(names.pop() ?? '')
    for (const name of names) expect(text, row).toContain(name)
  }
})

it('docs/internals/fault-matrix.md lists every failpoint', () => {
  const counts = { R: 11, W: 8, D: 7, C: 8, G: 8, B: 4, P: 7 }
  const steps = Object.entries(counts).flatMap(([role, length]) =>
    Array.from({ length }, (_, step) => `${role}${step}`),
  )
  const listed = section(page('docs/internals/fault-matrix.md').text, 'Failpoints')
  expect(firstColumn(listed).sort()).toEqual(steps.sort())
})
