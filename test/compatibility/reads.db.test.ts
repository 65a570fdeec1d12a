/** Release 0.2.0 and the current source read copies of one database at one instant, and must agree. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../support/test-database.ts'
import { config, createBillingFixture } from './billing-fixture.ts'
import { differences } from './differences.ts'
import { current, runCliIn, runIn } from './released.ts'

/** Values that depend on the version or differ between two runs of one version. */
const varying = [
  /\.duration_ms: \d+ became \d+$/,
  /^(GET \/api\/overview|status) \S+\.(migration|newest): \d+ became \d+$/,
  /^migrate --dry-run \S+\.(version|newest): \d+ became \d+$/,
  // These are column defaults, which do not use the stopped clock.
  /^shadow list \S+_seen_at: "\S+" became "\S+"$/,
]

/** Results that were wrong in the release. Each correction belongs in the changelog. */
const corrected = [
  // The list of operations never showed what blocks one.
  /^GET \/api\/operations\S* \S+\.blocked_by: null became /,
  /^GET \/api\/export\/operations\.csv\S* \S+ blocked_by: "" became /,
  // The release ignored the fixture's one unpaid checkout, so it missed a late capture. It now opens an order.
  /^replay --dry-run --since 1d \S+(status: 0 became 3|orders: 25 became 26|differences: 0 became 2)$/,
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

it('returns the JSON and CSV of release 0.2.0 from every read command and GET route', async () => {
  const fixture = await createBillingFixture()
  onTestFinished(fixture.close)
  // The shadow comparison skips orders that changed in the last minute.
  const now = Date.now() + 120_000
  const read = async (directory, name) => {
    const database = await createTestDatabase({ from: fixture.database.name })
    onTestFinished(database.drop)
    const env = fixture.envOf(database)
    if (directory === current) await runCliIn(current, ['migrate', ...config], env)
    await stopClock(database, now)
    const text = await runIn(directory, ['test/compatibility/print-reads.js', String(now)], env)
    // Kept for reading the context of a difference.
    writeFileSync(join(current, `releases/reads-${name}.json`), text)
    return JSON.parse(text)
  }
  const before = await read(fixture.released, 'released')
  const after = await read(current, 'current')

  // Some kinds of findings have no repair. A later version may give them one.
  const names = Object.keys(before).filter(
    (name) => !JSON.stringify(before[name]).includes('HKL_REPAIR_IMPOSSIBLE'),
  )
  expect(names.filter((name) => ![0, 3, 200].includes(before[name].status))).toEqual([])
  expect(names).toContainEqual(expect.stringMatching(/^repair plan /))
  const found = names.flatMap((name) => differences(before[name], after[name], `${name} `))
  const accepted = [...varying, ...corrected]
  expect(found.filter((line) => !accepted.some((pattern) => pattern.test(line)))).toEqual([])
}, 240_000)
