/** `suspects`: draining events that crashed batches have left, against the same number of ordinary ones. */
import { partsOf } from '../src/hookledger.ts'
import { handle } from '../src/index.ts'
import { checkoutEvents } from './checkout-events.ts'
import { fillInbox, migrateInbox } from './contestants/inbox.ts'
import { median, rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool, dropSchemas } from './server.ts'

type Cost = Record<'roundTrips' | 'ms', number>

/** Suspects may cost five times as much, so each ratio's floor is 0.2. */
export async function benchSuspects(context: BenchContext): Promise<Report> {
  const runs: Record<'ordinary' | 'suspects', Cost[]> = { ordinary: [], suspects: [] }
  for (let round = 0; round < context.options.rounds; round++) {
    runs.suspects.push(await drain(context, true))
    runs.ordinary.push(await drain(context, false))
  }
  const medianOf = (costs: Cost[]): Cost => ({
    roundTrips: median(costs.map(({ roundTrips }) => roundTrips)),
    ms: rounded(median(costs.map(({ ms }) => ms))),
  })
  const [ordinary, suspects] = [medianOf(runs.ordinary), medianOf(runs.suspects)]
  return {
    bench: 'suspects',
    unit: "round trips and ms from a worker's start to its last commit",
    conditions: { events: String(context.options.events), handler: 'one statement' },
    results: [
      { name: 'ordinary', ...ordinary },
      { name: 'suspects', ...suspects },
    ],
    ratios: {
      round_trips: rounded(ordinary.roundTrips / suspects.roundTrips),
      time: rounded(ordinary.ms / suspects.ms),
    },
    floors: { round_trips: 0.2, time: 0.2 },
  }
}

async function drain({ server, options }: BenchContext, hasCrashed: boolean): Promise<Cost> {
  const schema = `suspects_${process.pid}`
  const pool = createBenchPool(server.url, 10)
  let roundTrips = 0
  pool.on('connect', (client) => client.connection.on('readyForQuery', () => roundTrips++))
  const handler = handle('stripe', 'checkout.session.completed', async ({ db }) => {
    await db.query('select')
  })
  const hookledger = await migrateInbox({ pool, schema }, { workflows: [], handlers: [handler] })
  try {
    await fillInbox(hookledger, checkoutEvents(schema, options.events))
    if (hasCrashed)
      await pool.query(`insert into ${schema}.inbox_batches (batch_id, event_keys, alone, worker, started_at)
        select gen_random_uuid(), array_agg(event_key), false, 'crashed', now() - interval '1 second'
        from ${schema}.inbox_ready group by event_key / 500`)
    let left = options.events
    const drained = new Promise<void>((resolve) => {
      partsOf(hookledger).signals.on('inbox.event.decided', ({ outcome }) => {
        if (outcome === 'handled' && --left === 0) resolve()
      })
    })
    roundTrips = 0
    const startedAt = performance.now()
    await hookledger.start()
    await drained
    return { roundTrips, ms: performance.now() - startedAt }
  } finally {
    await hookledger.stop()
    await pool.end()
    await dropSchemas(server.url, [schema])
  }
}
