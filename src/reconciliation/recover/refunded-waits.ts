/** Ends the wait of sales that have no subject and were refunded in full, because nothing is owed for them. */
import { readSubjectWaits, waitFinding, type SubjectWait } from '../../engine/subject-waits.ts'
import type { Database } from '../../postgres/executor.ts'
import { MalformedRecord, type PaymentFact } from '../../workflow/records.ts'
import { idsOf } from '../compare/judge-facts.ts'
import { namedRecords } from '../compare/unconfirmed.ts'
import type { FindingsWriter } from '../findings/write.ts'
import type { ProviderClient } from '../provider/client.ts'
import { accountSource, type ApiSource } from '../provider/sources.ts'

interface WaitDeps {
  readonly db: Database
  readonly findings: FindingsWriter
}

interface WaitRun {
  readonly source: ApiSource
  readonly client: ProviderClient
  count(findings: { readonly closed: number }): void
}

/** The others get their finding first, and are checked by later runs. */
const maxPerRun = 100

/** The next sweep ignores their events. A link still wakes them, which records the sale and its refund. */
export async function releaseRefunded(
  { db, findings }: WaitDeps,
  run: WaitRun,
  sourceId: number,
): Promise<void> {
  const s = db.schema
  const waits = (await readSubjectWaits(s, db)).filter(
    ({ first, isDue, orderIds }) =>
      isDue && first.sourceId === sourceId && orderIds.every((id) => /^[^:]+:sale:/.test(id)),
  )
  if (waits.length === 0) return
  const idOf = ({ first }: SubjectWait): string =>
    findings.id('wait_overdue', first.source, waitFinding(first).about)
  // A refund arrives as a further waiting event, so a sale is fetched again only after one.
  const rows = await db.query<{ id: string; ms: number }>({
    text: `select finding_id::text as id, extract(epoch from last_seen_at)::float8 * 1000 as ms
      from ${s}findings where finding_id = any ($1::uuid[]) and times_seen > 1`,
    values: [waits.map(idOf)],
  })
  const checkedMs = new Map(rows.map(({ id, ms }) => [id, ms]))
  const unchecked = waits.filter((wait) => wait.changedMs > (checkedMs.get(idOf(wait)) ?? 0))
  for (const wait of unchecked.sort((a, b) => b.keys.length - a.keys.length).slice(0, maxPerRun)) {
    if (!(await isRefunded(db, run, wait))) continue
    const closed = await db.transaction(async (tx) => {
      await tx.query({
        text: `update ${s}inbox_deferred set at_deadline = 'ignore', deadline_at = now(), overdue = false where event_key in (
          select event_key from ${s}inbox_deferred where event_key = any ($1::bigint[]) order by event_key for update skip locked)`,
        values: [wait.keys.map(String)],
      })
      const ids = wait.keys.map((key) => idOf({ ...wait, first: { ...wait.first, key } }))
      return findings.close(tx, ids, 'the sale was refunded in full')
    })
    run.count({ closed })
  }
}

async function isRefunded(
  db: Database,
  { source, client }: WaitRun,
  wait: SubjectWait,
): Promise<boolean> {
  const at = await accountSource(db, source, source.account)
  for (const orderId of wait.orderIds) {
    const paid: PaymentFact[] = []
    for (const reference of await namedRecords(db, db.schema, at, orderId)) {
      const record = await client.fetch(reference).catch((error: unknown) => {
        if (!(error instanceof MalformedRecord)) throw error
        return null
      })
      for (const fact of record === null ? [] : source.source.records.factsOf(record))
        if (fact.fact === 'payment' && fact.standing === 'paid' && fact.amount > 0n) paid.push(fact)
    }
    // Several records can show one payment, and only some of them its refunds.
    const refunded = paid.filter((fact) => fact.refunded >= fact.amount).flatMap(idsOf)
    const isKept = (fact: PaymentFact): boolean => !idsOf(fact).some((id) => refunded.includes(id))
    if (paid.length === 0 || paid.some(isKept)) return false
  }
  return true
}
