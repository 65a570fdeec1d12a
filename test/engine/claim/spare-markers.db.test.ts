import { handle } from 'hookledger'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SpareMarkers } from '../../../src/engine/claim/spare-markers.ts'
import { runBatch } from '../../../src/engine/recover-batch.ts'
import { adoptDeadBatches } from '../../../src/engine/upkeep/crashed-batches.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { eventRecord } from '../../../src/operator/explain/event-record.ts'
import { createProbe, probe, until } from '../../support/probe.ts'

/** Each run records its transaction, and the most events that one of its committed markers lists. */
async function backlog(events) {
  const note = handle('probe', 'plain', async ({ db, event }) => {
    const [{ key, marked }] = await bench.rows(
      `select event_key as key, (select max(cardinality(event_keys)) from inbox_batches where event_key = any (event_keys)) as marked
       from inbox_events where event_id = '${event.id}'`,
    )
    await db.query('insert into public.runs values ($1, txid_current(), $2)', [key, marked])
  })
  const bench = await createProbe({ workflows: [], handlers: [note] })
  await bench.rows('create table public.runs (key int, tx bigint, marked int)')
  await bench.deliver(...Array.from({ length: events }, () => probe('plain')))
  // Only claims in quick succession get spare markers, which must not depend on the machine.
  const [now, start] = [performance.now.bind(performance), performance.now()]
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => start + (now() - start) / 100)
  onTestFinished(async () => {
    clock.mockRestore()
    await bench.close()
  })
  return bench
}

async function eightSpare(bench) {
  const { work, sweep } = await partsOf(bench.hookledger).contexts()
  const markers = new SpareMarkers(work)
  for (let claim = 1; claim < 8; claim++) expect(await markers.take(0n, 40)).toBeUndefined()
  return { work, sweep, marker: await markers.take(0n, 40), markers }
}

it('runs a backlog on two workers, each event under a marker and in its own transaction', async () => {
  const bench = await backlog(150)
  const workers = [bench.another({}), bench.another({})]
  await Promise.all(workers.map((worker) => worker.start()))
  await until(
    () => bench.rows('table runs'),
    (runs) => runs.length >= 150,
  )
  await Promise.all(workers.map((worker) => worker.stop()))
  expect(
    await bench.rows(`select count(*) as runs, count(distinct key) as events, count(distinct tx) as commits,
      count(marked) as marked, max(marked) as most from runs`),
  ).toEqual([{ runs: '150', events: '150', commits: '150', marked: '150', most: 32 }])
  expect(await bench.rows('table inbox_batches')).toEqual([])
})

it('deletes the markers that no claim takes, and gives none for an earlier event', async () => {
  const bench = await backlog(40)
  const { markers, marker } = await eightSpare(bench)
  expect(await markers.take(-1n, 40)).toBeUndefined()
  await expect
    .poll(() => bench.rows('select batch_id from inbox_batches'))
    .toEqual([{ batch_id: marker }])
})

it('makes suspects of the events of an abandoned marker, and then runs none under it', async () => {
  const bench = await backlog(40)
  const { work, sweep, markers, marker } = await eightSpare(bench)
  await markers.discard()
  await expect.poll(() => adoptDeadBatches(sweep)).toBe(1)
  expect(await bench.rows('table inbox_suspects')).toHaveLength(32)
  expect((await runBatch(work, { kind: 'next', after: 0n, limit: 1, marker })).claimed).toEqual([])
})

it('shows a marked event as in work only once it is locked', async () => {
  const bench = await backlog(40)
  const { work, markers } = await eightSpare(bench)
  await markers.discard()
  const inWork = async (key) => (await eventRecord(work.db, key, new Set())).head.in_work
  await bench.rows('select from inbox_ready where event_key = 1 for update')
  expect([await inWork('1'), await inWork('2')]).toEqual([true, false])
})
