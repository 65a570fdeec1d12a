/** The file of `drill --setup`, which is often the output of `pg_dump`. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { utf8Text } from '../../../library/import/text-file.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { usageError } from '../../command.ts'

const dumpCommand = 'pg_dump --schema-only --no-owner --no-privileges --exclude-schema'

/** Reads the file now, and returns the function that runs it. Both throw HKL_CLI_USAGE. */
export function readSetup(cwd: string, file: string): (db: Database) => Promise<void> {
  // pg_dump wraps its output in these two commands of psql. Their lines stay, so that line numbers hold.
  const text = readText(cwd, file).replace(/^\\(?:un)?restrict \w+/gm, '')
  return async (db) => {
    try {
      await db.query({ text })
    } catch (error) {
      if (sqlstateOf(error) === undefined) throw error
      const { message, position } = error as Error & { position?: string }
      // PostgreSQL counts characters, and gives a position only for errors in a statement's text.
      const before = position && [...text].slice(0, Number(position) - 1).join('')
      const place = before === undefined ? file : `${file}:${before.split('\n').length}`
      const fix = text.includes('-- PostgreSQL database dump')
        ? `; make the dump with "${dumpCommand} ${db.schemaName}", from a server of the drill's version`
        : ''
      throw usageError(`--setup: ${place}: ${message}${fix}`)
    }
  }
}

function readText(cwd: string, file: string): string {
  try {
    return utf8Text(readFileSync(resolve(cwd, file)))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw usageError(`--setup: ${file} cannot be read (${code ?? message})`)
  }
}
