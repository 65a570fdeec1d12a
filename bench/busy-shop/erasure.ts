/** `erasure`: the database's CPU time for erasing a buyer of the busy shop, beside the SQL of 0.9.0. */
import { execFileSync } from 'node:child_process'
import type pg from 'pg'
import { median, rounded } from '../figures.ts'
import type { BenchContext, Report } from '../report.ts'
import { fillShop } from './data.ts'
import { meterOf, type Meter } from './meter.ts'
import { withDatabase } from './server.ts'

const otherNames = { id: [], address: ['ada@example.com'] }

/** The commit of release 0.9.0. */
const baseline = 'eb8f5e95'

function releasedSql(): string {
  const files = ['matching', 'scope', 'erase'].map((name) => `${baseline}:sql/erasure/${name}.sql`)
  return execFileSync('git', ['show', ...files], { encoding: 'utf8' }).replaceAll(
    '/* schema */',
    'hookledger.',
  )
}

/** It rolls back, so that every turn has the same work. */
async function cpuMs(pool: pg.Pool, meter: Meter, sql: string, also: string[]): Promise<number> {
  const client = await pool.connect()
  try {
    await client.query(`begin; ${sql}`)
    const cost = await meter.measure(async () => {
      const { rows } = await client.query<{ report: { applied?: boolean } }>(
        `select erase_subject_data(subject collate "default", $1, 'bench', 'bench', false, true) as report
        from (select subject from credit_accounts except select subject from entitlements order by 1 limit 1) s`,
        [also],
      )
      if (rows[0]?.report.applied !== true) throw new Error(JSON.stringify(rows))
    })
    return cost.cpu_ms
  } finally {
    await client.query('rollback')
    client.release()
  }
}

export function benchErasure({ server, options }: BenchContext): Promise<Report> {
  return withDatabase(server, async (pool) => {
    const meter = await meterOf(server, pool)
    await fillShop(pool, options.records, { hasAllBodies: true })
    const [ratios, results]: [Record<string, number>, object[]] = [{}, []]
    for (const [name, also] of Object.entries(otherNames)) {
      const [current, released]: [number[], number[]] = [[], []]
      for (let round = 0; round < options.rounds; round++) {
        current.push(await cpuMs(pool, meter, '', also))
        released.push(await cpuMs(pool, meter, releasedSql(), also))
      }
      results.push({ name, cpu_ms: median(current), released_cpu_ms: median(released) })
      ratios[`released_vs_${name}`] = rounded(median(released) / median(current))
    }
    const floors = { released_vs_id: 3, released_vs_address: 3 }
    return { bench: 'erasure', unit: 'ms', conditions: {}, results, ratios, floors }
  })
}
