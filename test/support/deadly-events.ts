/** Events that end the worker that decides them, and a supervisor that starts it again each time. */
import { expect } from 'vitest'
import { startDriver, type Driver, type DriverSettings } from './failpoint-process.ts'
import { createProbe, probe, probeWorkflow, type Probe } from './probe.ts'
import { until } from './until.ts'

/** What a deadly event does, the options of the process that it does it to, and how that ends. */
export interface Deadly {
  readonly deadly: 'exit' | 'memory' | 'loop' | 'reject'
  readonly nodeOptions: readonly string[]
  readonly ending: string
  /** Its function returns, and its commit is sent before the process ends. */
  readonly commits?: boolean
  /** All events start as suspects, and are enough to be requeued. */
  readonly isBacklog?: boolean
}

/** A supervisor: starts the worker again whenever it ends, until it is told to stop. */
function supervise(
  bench: Probe,
  settings: DriverSettings,
  nodeOptions: readonly string[],
): { readonly endings: readonly string[]; stop(): Promise<void> } {
  let running = true
  let driver: Driver | undefined
  const endings: string[] = []
  const loop = (async () => {
    while (running) {
      driver = await startDriver(settings, '', nodeOptions)
      const { code, signal } = await driver.exited
      if (running) endings.push(signal ?? String(code))
      // A worker that starts within the marker's grace period claims the event again, in a crash that does not count.
      await until(
        () =>
          bench.rows(
            `select from inbox_batches where started_at > clock_timestamp() - interval '250 milliseconds'`,
          ),
        (rows) => rows.length === 0,
      )
    }
  })()
  return {
    endings,
    async stop() {
      running = false
      await driver?.end()
      await loop
    },
  }
}

async function stateOf(bench: Probe, id: string): Promise<Record<string, unknown> | undefined> {
  const [row] = await bench.rows(
    `select state, attempts, last_error from webhook_inbox where event_id = $1`,
    [id],
  )
  return row
}

/** Plays one deadly event among good ones to its end, and asserts all that must hold of it. */
export async function playDeadly({
  deadly,
  nodeOptions,
  ending,
  commits,
  isBacklog,
}: Deadly): Promise<void> {
  const good = isBacklog ? 120 : 40
  const bench = await createProbe({ workflows: [probeWorkflow()] })
  const bodies = Array.from({ length: good }, (_, at) => probe('pay', { order: `good-${at}` }))
  bodies.splice(20, 0, probe('pay', { id: 'evt_deadly', order: 'deadly', deadly }))
  await bench.deliver(...bodies)
  if (isBacklog)
    await bench.rows(`with gone as (delete from inbox_ready returning *)
      insert into inbox_suspects (event_key, received_on, attempts, due_at)
      select event_key, received_on, 0, now() + interval '1 hour' from gone`)
  const worker = supervise(
    bench,
    {
      url: bench.database.url,
      app: 'probe',
      works: true,
      loops: 1,
      // On a busy machine, filling the heap can block the process for longer than the loop's limit.
      watchdogMs: deadly === 'loop' ? 700 : 60_000,
      limits: { workBatch: 50 },
    },
    nodeOptions,
  )
  try {
    await until(
      () => stateOf(bench, 'evt_deadly'),
      (row) => row?.['state'] === (commits ? 'processed' : 'dead'),
    )
    await until(
      () => bench.rows(`select 1 from orders where state = 'paid'`),
      (rows) => rows.length === (commits ? good + 1 : good),
    )
    // what came later was never held up by it
    await bench.deliver(probe('pay', { order: 'later' }))
    await until(
      () => bench.rows(`select 1 from orders where order_id = 'later' and state = 'paid'`),
      (rows) => rows.length === 1,
    )
  } finally {
    await worker.stop()
  }
  if (commits) {
    expect(worker.endings).toEqual([ending])
    expect(await bench.rows('select kind from findings')).toEqual([])
    expect(
      await bench.rows(`select from fulfillment_effects where effect_type = 'grant'`),
    ).toHaveLength(good + 2)
    return bench.close()
  }
  expect(await stateOf(bench, 'evt_deadly')).toMatchObject({
    attempts: 3,
    last_error: expect.stringContaining('crashed its worker') as unknown,
  })
  expect(await bench.rows(`select kind, state from findings`)).toEqual([
    { kind: 'dead_event', state: 'open' },
  ])
  // once in the batch, and three times alone
  expect(worker.endings).toEqual(Array.from({ length: 4 }, () => ending))
  expect(
    await bench.rows(`select order_id from fulfillment_effects where effect_type = 'grant'`),
  ).toHaveLength(good + 1)
  // a redelivery does not bring back what kills workers
  await bench.deliver({ id: 'evt_deadly', type: 'pay', order: 'deadly' })
  await bench.work()
  expect(await stateOf(bench, 'evt_deadly')).toMatchObject({ state: 'dead' })
  await bench.close()
}
