/** Reads a subject's current entitlements, as an app does on every request. */
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'

/** One entitlement of a subject, combined over its orders by the entitlement's rule. */
export interface CurrentEntitlement {
  readonly entitlement: string
  readonly quantity: number
  /** Null if it does not expire. */
  readonly validUntil: Date | null
}

/** Uses the database's clock. For a merged subject, it reads the subject that it was merged into. */
export async function currentEntitlements(
  db: Pick<Database, 'schema'> & Pick<Executor, 'query'>,
  subject: string,
): Promise<CurrentEntitlement[]> {
  const rows = await db.query<EntitlementRow>({
    text: `select entitlement, quantity, valid_until from ${db.schema}current_entitlements
      where subject = ${presentSubject(db.schema, '$1::text')} order by entitlement`,
    values: [subject],
    repeated: true,
  })
  return rows.map(entitlementOf)
}

export interface EntitlementRow {
  entitlement: string
  quantity: string
  valid_until: Date | string | null
}

export function entitlementOf(row: EntitlementRow): CurrentEntitlement {
  const validUntil = row.valid_until === null ? null : new Date(row.valid_until)
  return { entitlement: row.entitlement, quantity: Number(row.quantity), validUntil }
}

/** The same for several subjects, without following merges. A subject without entitlements is absent. */
export async function entitlementsOf(
  schema: string,
  tx: Pick<Executor, 'query'>,
  subjects: readonly string[],
): Promise<ReadonlyMap<string, readonly CurrentEntitlement[]>> {
  const rows = await tx.query<EntitlementRow & { subject: string }>({
    text: `select subject, entitlement, quantity, valid_until from ${schema}current_entitlements
      where subject = any ($1::text[]) order by subject, entitlement`,
    values: [subjects],
  })
  const bySubject = Map.groupBy(rows, (row) => row.subject)
  return new Map([...bySubject].map(([subject, own]) => [subject, own.map(entitlementOf)]))
}
