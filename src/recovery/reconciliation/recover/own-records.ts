/**
 * Tells this app's payments from those of other apps that share the provider's account, so that reconciliation
 * recovers only its own.
 *
 * A listed record can name its *recipient*, such as the webhook URL of a Mollie payment. A recipient counts as
 * this app's from the first webhook that arrived here for it, because other code may have had that URL before.
 */
import { hash } from 'node:crypto'
import type { Database } from '../../../base/postgres/executor.ts'
import { storedValues } from '../../../base/postgres/stored-values.ts'
import type { ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'

/**
 * From when, in milliseconds, the record's webhooks have come here. Infinity if none has, and zero if the record
 * names no recipient.
 */
export type OwnSince = (record: ProviderRecord) => Promise<number>

/** Returns that function for one scan of a list, and caches its results. */
export function ownSince(db: Database, sourceId: number): OwnSince {
  const starts = new Map<string, number>()
  let firstDeliveries: readonly { digest: string; ms: string }[] | undefined

  const startOf = async (recipient: string): Promise<number> => {
    // A URL can contain a secret, so only its hash is stored.
    const digest = hash('sha256', recipient)
    const savedStart = storedValues.recipient(sourceId, digest)
    const stored = await savedStart.read(db)
    if (stored !== undefined) return Number(stored)

    // The recipient is new. `first_deliveries` finds each recipient's first webhook in the stored payloads.
    firstDeliveries ??= await db.query<{ digest: string; ms: string }>({
      text: `select digest, ms::text from ${db.schema}first_deliveries($1)`,
      values: [sourceId],
    })
    const first = firstDeliveries.find((each) => each.digest === digest)
    if (first === undefined) return Infinity

    // The time is saved, because a quiet shop's payloads can expire before it next loses a webhook.
    await savedStart.save(db, first.ms)
    return Number(first.ms)
  }

  return async ({ recipient }) => {
    if (recipient === undefined) return 0
    const start = starts.get(recipient) ?? (await startOf(recipient))
    starts.set(recipient, start)
    return start
  }
}
