/** The demo shop, whole, on a cluster of a test's own: nine processes from source behind the address that they are given. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Violation } from '../../../support/oracle.ts'
import { judge } from '../../../../campaign/judge.ts'
import { openShop, type Shop, type ShopOptions } from '../../../../campaign/shop.ts'
import { setup } from '../../../../examples/shop/setup.ts'
import type { Database } from '../../../../src/base/postgres/executor.ts'
import { migrate } from '../../../../src/base/postgres/schema/migrate.ts'
import { createDatabase, createPool } from '../../../../src/base/postgres/connection/pool.ts'
import type { SimulationResult } from '../../../../demo/simulation/simulation-report.ts'
import type { Cluster } from './cluster.ts'

/** Makes the schema and the shop's tables. */
export async function prepare(url: string): Promise<void> {
  await onPool(url, (db) => migrate(db, { environment: 'test', partitionsAheadDays: 3 }))
  await makeTables(url)
}

/** Makes the shop's tables. */
export async function makeTables(url: string): Promise<void> {
  await onPool(url, (db) => setup({ query: (text) => db.query({ text }) }))
}

async function onPool(url: string, work: (db: Database) => Promise<unknown>): Promise<void> {
  const pool = createPool({
    connectionString: url,
    max: 2,
    applicationName: 'infrastructure',
    statementTimeoutMs: 60_000,
  })
  try {
    await work(createDatabase(pool, 'hookledger'))
  } finally {
    await pool.end()
  }
}

/** A shop that is judged on a cluster, with the directory of its logs. */
export interface ShopOn extends Shop {
  /** What is broken once everything has come to rest on this cluster. */
  judgeOn(result: SimulationResult): Promise<readonly Violation[]>
  /** What is broken of all that holds at any time. */
  judgeSafety(): Promise<readonly Violation[]>
}

/** Opens the shop behind this port; `judged` is where the tables are read. */
export async function openShopOn(
  port: number,
  judged: Pick<Cluster, 'url'>,
  options: Pick<ShopOptions, 'seed'> & Partial<ShopOptions>,
): Promise<ShopOn> {
  const directory = mkdtempSync(join(tmpdir(), 'hookledger-infrastructure-shop-'))
  const url = new URL(judged.url)
  url.port = String(port)
  // another round lives other lives
  const round = process.env['HOOKLEDGER_ROUND'] ?? '1'
  const shop = await openShop({
    directory,
    databaseUrl: url.href,
    judgeUrl: url.href,
    ...options,
    seed: `${options.seed} ${round}`,
  })
  return {
    ...shop,
    judgeOn: (result) => judge({ ...shop.judged, result }, true),
    judgeSafety: () => judge({ ...shop.judged, result: {} as SimulationResult }, false),
    async close() {
      await shop.close()
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
