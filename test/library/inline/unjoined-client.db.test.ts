// @module-tag isolated
/** An app that never gives postgres.js to `joinable`, so that nothing guards the driver. */
import postgres from 'postgres'
import { expect, it, onTestFinished } from 'vitest'
import { watchOutsideWrites } from '../../../src/testing/drill/outside-writes.ts'
import { useScene } from './scene.ts'
import { signed } from './sender.ts'

const scene = useScene()

it('lets dev see the write of a client that is not joinable', async () => {
  const [sql, seen] = [postgres(scene.database.url), []]
  onTestFinished(() => sql.end())
  await sql`select 1`
  onTestFinished(watchOutsideWrites('hookledger', (text) => seen.push(text)))
  await scene
    .inline(async () => void (await sql`insert into credits values (${'a'})`))
    .apply(signed())
  expect(seen).toEqual([expect.stringContaining('insert into credits')])
})
