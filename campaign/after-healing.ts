/**
 * What everybody must have done once nothing struck any more: a pass over all that the provider has, gone through to its
 * end, or nothing was asked of what no delivery brought; and every process heard from, or one that stands still goes
 * unseen as long as another does its work.
 */
import type pg from 'pg'
import type { Violation } from '../test/support/oracle.ts'
import type { Fleet } from './fleet.ts'
import { roleOf } from './schedule.ts'
import { passLagMs } from './shop-options.ts'
import type { World } from './world.ts'

/** The moment at which everything was healed, and who must be at work since. */
export interface Healed {
  /** Milliseconds since 1970, by the clock of this machine, which is the database's. */
  readonly at: number
  readonly fleet: Pick<Fleet, 'members' | 'absent'>
}

/** What of it has not been seen. */
export async function notDoneSince(
  { at, fleet }: Healed,
  { pool, world }: { readonly pool: pg.Pool; readonly world: World },
): Promise<readonly Violation[]> {
  const made = world.double.log.entries('event').at(-1)?.at ?? 0
  const { rows: passes } = await pool.query<{ done: boolean }>(
    `select bool_or(state = 'complete' and how in ('scheduled', 'deep') and started_at >= to_timestamp($1::float8 / 1000)) as done
     from hookledger.reconciliation_runs group by source`,
    // one that began sooner did not look at what was made last
    [Math.max(at, made + passLagMs)],
  )
  const { rows: heard } = await pool.query<{ told: string }>(
    `select role || ' ' || pid as told from hookledger.processes, unnest(roles) role
     where seen_at >= to_timestamp($1::float8 / 1000)`,
    [at],
  )
  const told = new Set(heard.map((row) => row.told))
  return [
    ...(passes.length > 0 && passes.every(({ done }) => done)
      ? []
      : [
          { invariant: 'L2_no_pass', key: 'a source had no complete pass after everything healed' },
        ]),
    ...fleet.absent.map((key) => ({ invariant: 'L1_not_at_work', key })),
    ...fleet.members
      .filter(({ name, pid }) => !told.has(`${roleOf(name)} ${pid}`))
      .map(({ name }) => ({
        invariant: 'L4_not_heard',
        key: `${name} was not heard from after everything healed`,
      })),
  ]
}

/**
 * Whether reconciliation may still queue an ignored event again. After a deploy, each run replays the events that
 * were first ignored since the start of the run before it, so an empty queue can fill once more.
 */
export async function isReplayDue(pool: pg.Pool): Promise<boolean> {
  const { rowCount } = await pool.query(
    `with positions as (select max(replayed_at) as replayed_at from hookledger.catch_ups group by source, workflow)
     select from hookledger.inbox_ignored join hookledger.ledger_decisions using (event_key)
     where kind = 'ignored'
     group by event_key having min(decided_at) >= (select min(replayed_at) from positions)`,
  )
  return rowCount !== 0
}
