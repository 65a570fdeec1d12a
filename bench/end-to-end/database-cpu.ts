/** The CPU time of an app's PostgreSQL backends. It needs Linux and a server on this machine, and is NaN otherwise. */
import { readFileSync } from 'node:fs'
import type pg from 'pg'

/** Starts to measure. The returned function gives the milliseconds since then, which include the WAL writer's. */
export async function meterDatabase(
  pool: pg.Pool,
  applicationName: string,
): Promise<() => Promise<number>> {
  const read = async (): Promise<Map<number, number>> => {
    const { rows } = await pool.query<{ pid: number }>(
      `select pid from pg_stat_activity where application_name = $1 or backend_type = 'walwriter'`,
      [applicationName],
    )
    return new Map(rows.map(({ pid }) => [pid, cpuMsOf(pid)]))
  }
  const before = await read()
  return async () =>
    [...(await read())].reduce((sum, [pid, ms]) => sum + ms - (before.get(pid) ?? 0), 0)
}

function cpuMsOf(pid: number): number {
  try {
    if (readFileSync(`/proc/${pid}/comm`, 'utf8').trim() !== 'postgres') return NaN
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
  } catch {
    return NaN
  }
}
