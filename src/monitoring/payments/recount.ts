import type { Database } from '../../base/postgres/executor.ts'
import { askedSources, coverageOf, type TakingsConfig } from './coverage.ts'
import { judgeLines, storeCounts } from './judge.ts'
import { findSkipped } from './skipped.ts'

/** Brings the headline and the questions up to date with the sales that were just served. */
export async function recount(db: Database, config: TakingsConfig): Promise<void> {
  for (const source of coverageOf(config).covered)
    await storeCounts(db, source, await judgeLines(db, source, {}))
  for (const source of askedSources(config)) await findSkipped(db, source)
}
