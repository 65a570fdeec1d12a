import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isolatedDeclarationSync } from 'rolldown/experimental'
import { expect, it } from 'vitest'

// The build writes declarations file by file, without type inference. Only operator/ exports inferred
// schemas, and the build fails if a package entry's types reach one. The compiler's own option cannot
// exempt a folder.
it('keeps every source file outside operator/ within isolated declarations', () => {
  const source = join(import.meta.dirname, '../../src')
  const files = readdirSync(source, { recursive: true, encoding: 'utf8' }).filter(
    (name) => name.endsWith('.ts') && !name.startsWith('operator/'),
  )
  const errors = files.flatMap((name) =>
    isolatedDeclarationSync(name, readFileSync(join(source, name), 'utf8')).errors.map(
      (error) => `${name}: ${error.message}`,
    ),
  )
  expect(files.length).toBeGreaterThan(500)
  expect(errors).toEqual([])
})
