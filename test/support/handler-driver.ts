/** A worker with plain handlers in a process of its own. Its one argument is JSON with the database's `url`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createHookledger, handle } from 'hookledger'
import { probeOptions } from './probe.ts'

const { url } = JSON.parse(process.argv[2] ?? '{}')
const note = (db, event, size) =>
  db.query('insert into public.seen values ($1, $2, $3)', [event.id, size, process.pid])

/** Reads a counter and writes it back, which loses an update if two handlers overlap. */
async function count({ event, db }) {
  const { id } = event.data.object
  const { rows } = await db.query('select n from public.counters where id = $1', [id])
  await sleep(event.ms)
  await db.query('update public.counters set n = $2 where id = $1', [id, rows[0].n + 1])
  await note(db, event, 0)
}

const hookledger = createHookledger(
  probeOptions([], {
    database: url,
    gather: { concurrency: 24, callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
    handlers: [
      handle('probe', 'created', count, { oneAtATime: true }),
      handle('probe', 'updated', count, { oneAtATime: (event) => event.data.object.id }),
      handle('probe', 'large', ({ event, db }) => note(db, event, event.items.length)),
      handle('probe', 'gathers', ({ event, db, evidence }) => note(db, event, evidence.length), {
        async gather({ event }) {
          await sleep(50)
          return event.items ?? 'x'.repeat(event.responseBytes)
        },
      }),
    ],
  }),
)
await hookledger.start()
console.log('ready 0')
