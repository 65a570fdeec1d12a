/** The numbers under which accounts of a provider stand in the database, made where they are missing. */
import { registerSources } from '../../inbox/source.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import type { ConfiguredSourceLike } from '../ports.ts'

/** Account → its number. */
export async function sourceIds(
  db: Database,
  { source: { provider }, environment }: ConfiguredSourceLike,
  accounts: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const known = await readIds(db, provider, environment, accounts)
  if (accounts.every((account) => known.has(account))) return known
  await registerSources(
    db,
    db.schema,
    accounts.map((account) => ({ provider, account, environment })),
  )
  return readIds(db, provider, environment, accounts)
}

async function readIds(
  db: Database,
  provider: string,
  environment: string,
  accounts: readonly string[],
): Promise<Map<string, number>> {
  const rows = await db.query<{ account: string; source_id: number }>({
    text: `select provider_account as account, source_id from ${db.schema}sources
      where provider = $1 and environment = $2 and provider_account = any ($3::text[])`,
    values: [provider, environment, accounts],
  })
  return new Map(rows.map((row) => [row.account, row.source_id]))
}

/** The time by which windows are cut: the database's. */
export async function databaseNow(tx: Pick<Executor, 'query'>): Promise<Date> {
  const [row] = await tx.query<{ ms: string }>({
    text: `select floor(extract(epoch from clock_timestamp()) * 1000)::bigint::text as ms`,
  })
  return new Date(Number(row?.ms))
}
