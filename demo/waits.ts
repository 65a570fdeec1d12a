/** What the demo waits for before it reports. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { DemoStage } from '../src/cli/dev/demo-slot.ts'
import { isWorkedOff } from '../src/cli/dev/worked-off.ts'
import { isMailSettled } from './simulate-mail.ts'

/** After this long the demo goes on, and reports what is missing. */
const patienceMs = 180_000

/** Repeats a query, because a visitor may kill the database, which then comes back. */
export async function persistently<T>(ask: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await ask()
    } catch (error) {
      if (attempt === 10) throw error
      await sleep(500)
    }
  }
}

export async function waitUntil(
  { out, signal }: DemoStage,
  what: string,
  isDone: () => Promise<boolean>,
): Promise<void> {
  const end = performance.now() + patienceMs
  while (!signal.aborted && performance.now() < end && !(await persistently(isDone))) {
    out.progress(`waiting until ${what}`)
    await sleep(200)
  }
}

export function settled(stage: DemoStage): Promise<void> {
  return waitUntil(
    stage,
    'every event is processed and every email is sent',
    async () => (await isWorkedOff(stage.db)) && isMailSettled(stage.db),
  )
}

/** Waits for a complete run that began late enough to see everything that has happened until now. */
export async function reconciled(stage: DemoStage): Promise<void> {
  const { db, project } = stage
  const [after] = await persistently(() =>
    db.query<{ at: string }>({
      text: `select (clock_timestamp() + $1::float8 * interval '1 millisecond')::text as at`,
      values: [project.parts.config.reconcileByHand.lagMs],
    }),
  )
  await waitUntil(stage, 'reconciliation has recovered the lost webhooks', async () => {
    const runs = await db.query({
      text: `select from ${db.schema}reconciliation_runs
        where started_at >= $1::timestamptz and state = 'complete' and how <> 'range' limit 1`,
      values: [after!.at],
    })
    return runs.length > 0
  })
}
