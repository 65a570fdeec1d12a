/** The previous release and the current source read copies of one database at one instant, and must agree. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createBillingFixture } from './billing-fixture.ts'
import { changedResults } from './intended-changes.ts'
import { checkOutRelease, current, previous } from './released.ts'
import { changedReads, readCopy } from './stopped-reads.ts'

it('returns the JSON and CSV of the previous release from every read command and GET route', async () => {
  const fixture = await createBillingFixture()
  onTestFinished(fixture.close)
  // The shadow comparison skips orders that changed in the last minute.
  const source = { ...fixture, configName: 'billing.config.js', now: Date.now() + 120_000 }
  const read = async (directory, name) => {
    const results = await readCopy(directory, source)
    // Kept for reading the context of a difference.
    writeFileSync(join(current, `releases/reads-${name}.json`), JSON.stringify(results))
    return results
  }
  const before = await read((await checkOutRelease(previous)).released, previous)
  const now = await read(current, 'current')
  const plans = Object.entries(before).filter(([name]) => name.startsWith('repair plan '))
  expect(plans.filter(([, { error }]) => error === undefined)).not.toEqual([])
  expect(changedReads(before, now, changedResults)).toEqual([])
}, 600_000)
