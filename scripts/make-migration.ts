/**
 * `npm run migration -- NAME` writes the next migration, with each definition in sql/ that differs from
 * its last migrated text. If the last migration has that name and is not released, only its generated
 * section is rewritten, so tables can be written by hand above it and triggers below it.
 * With --check it only compares, and fails if a migration is needed.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  currentDefinitions,
  migratedDefinitions,
  readSqlFiles,
  restatement,
} from './sql-definitions.ts'

/** The last migration of the newest release. */
const released = 123

const begin = '-- Generated from sql/ by "npm run migration". Edit the definitions there.\n'
const end = '-- End of the generated section.\n'

const root = join(import.meta.dirname, '..')
const migrations = readSqlFiles(join(root, 'migrations'))
const changesAfter = (texts: Iterable<string>): string =>
  restatement(migratedDefinitions(texts), currentDefinitions(readSqlFiles(join(root, 'sql'))))

function check(): void {
  if (changesAfter(migrations.values()) !== '')
    throw new Error('sql/ differs from the migrations: run "npm run migration -- NAME"')
}

function write(name: string): void {
  if (!/^[a-z][a-z\d_]*$/.test(name))
    throw new Error('name the migration in snake case, as in "npm run migration -- refund_order"')
  const last = [...migrations.keys()].at(-1)!
  const id = Number.parseInt(last, 10)
  const isDraft = id > released && last.slice(5) === `${name}.sql`
  const file = isDraft ? last : `${String(id + 1).padStart(4, '0')}_${name}.sql`
  const draft = migrations.get(file) ?? ''
  const [above = ''] = draft.split(begin)
  const [, below = ''] = draft.split(end)
  const changes = changesAfter(new Map([...migrations, [file, above]]).values())
  if (changes === '' && !isDraft) throw new Error('sql/ equals the migrations: nothing was written')
  const section = changes === '' && below === '' ? '' : `${begin}\n${changes}\n${end}`
  writeFileSync(join(root, 'migrations', file), above + section + below)
  console.log(`Wrote migrations/${file}`)
}

try {
  const [argument = ''] = process.argv.slice(2)
  if (argument === '--check') check()
  else {
    write(argument)
    await import('./make-last-migration.ts')
  }
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 1
}
