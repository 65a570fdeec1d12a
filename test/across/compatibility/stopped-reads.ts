/** Reads a copy of a database with one version at a fixed instant, and compares two such readings. */
import { expect, onTestFinished } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { differences } from './differences.ts'
import { runCliIn, runIn } from './released.ts'

/** Values that depend on the version or differ between two runs of one version. */
const varying = [
  /\.duration_ms: \d+ became \d+$/,
  /^(GET \/api\/overview|status) \S+\.(migration|newest): \d+ became \d+$/,
  /^migrate --dry-run \S+\.(version|newest): \d+ became \d+$/,
  // Each version reads a copy of its own.
  /^migrate --dry-run \S+\.database: "database t_/,
  // These are column defaults, which do not use the stopped clock.
  /^shadow list \S+_seen_at: "\S+" became "\S+"$/,
]

/** Stops the database's clock, by putting functions of the same names before the built-in ones. */
async function stopClock(database, now) {
  const pool = database.pool()
  await pool.query('create schema stopped')
  for (const name of ['now', 'clock_timestamp', 'statement_timestamp'])
    await pool.query(`create function stopped.${name}() returns timestamptz language sql stable
      return to_timestamp(${now / 1000})`)
  await pool.query(`alter database ${database.name} set search_path = public, stopped, pg_catalog`)
  await pool.end()
}

/** Migrates the copy with the version in `directory`, and returns what `print-reads.ts` prints there. */
export async function readCopy(directory: string, { database, envOf, configName, now }) {
  const copy = await createTestDatabase({ from: database.name })
  onTestFinished(copy.drop)
  const env = envOf(copy)
  await runCliIn(directory, ['migrate', '--config', `test/across/compatibility/${configName}`], env)
  await stopClock(copy, now)
  const program = ['test/across/compatibility/print-reads.js', String(now), configName]
  return JSON.parse(await runIn(directory, program, env))
}

/** What was lost or changed between two readings, except for the lines that match `corrected`. */
export function changedReads(before, after, corrected: RegExp[]): string[] {
  // Some kinds of findings have no repair. A later version may give them one.
  const names = Object.keys(before).filter(
    (name) => !JSON.stringify(before[name]).includes('HKL_REPAIR_IMPOSSIBLE'),
  )
  expect(names.filter((name) => ![0, 3, 200].includes(before[name].status))).toEqual([])
  return names
    .flatMap((name) => differences(before[name], after[name], `${name} `))
    .filter((line) => ![...varying, ...corrected].some((pattern) => pattern.test(line)))
}
