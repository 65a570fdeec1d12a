/** Ends the wait of sales that have no subject and were refunded in full, because nothing is owed for them. */
import { deadlines } from '../../base/core/deadlines.ts'
import type { SaleFacts } from '../rules/facts.ts'
import { findOpening, identityOf } from '../rules/openings.ts'
import { priority } from '../../base/core/priority.ts'
import { withTimeout } from '../../base/core/with-timeout.ts'
import { waitFinding } from '../../engine/worker/upkeep/wait-finding.ts'
import { readSubjectWaits, type SubjectWait } from '../checks/subject-waits.ts'
import { RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { BudgetSpent } from '../../recovery/reconciliation/provider/client.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import type { RunDeps } from '../../recovery/reconciliation/run-deps.ts'

/** The others get their finding first, and are checked by later runs. */
const maxPerRun = 100
const salePrefix = /^[^:]+:sale:/

/** The next sweep ignores their events. A link still wakes them, which records the sale and its refund. */
export async function releaseRefunded(
  { db, findings }: RunDeps,
  run: SourceRun,
  sourceId: number,
): Promise<void> {
  const s = db.schema
  const waits = (await readSubjectWaits(s, db)).filter(
    ({ first, isDue, orderIds }) =>
      isDue && first.sourceId === sourceId && orderIds.every((id) => salePrefix.test(id)),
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
    if (!(await isRefunded(run, wait))) continue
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

async function isRefunded(run: SourceRun, { orderIds }: SubjectWait): Promise<boolean> {
  for (const orderId of orderIds)
    if (!isRefundedInFull(await fetchFacts(run, orderId.replace(salePrefix, '')))) return false
  return true
}

export function isRefundedInFull({ sale, refunds = [], refunded }: SaleFacts): boolean {
  // A credit note can name a refund that is also listed by itself.
  const distinct = new Map(refunds.map((each) => [each.id, each]))
  const returned = [...distinct.values()].reduce(
    (sum, { status, money }) => (status === 'succeeded' ? sum + money.amount : sum),
    refunded?.cumulative.amount ?? 0n,
  )
  return sale !== undefined && sale.total.amount > 0n && returned >= sale.total.amount
}

/** The sale with its history, as its adapter reads it now. A failure leaves the finding open. */
export async function fetchFacts(
  { source, client, signal }: Pick<SourceRun, 'source' | 'client' | 'signal'>,
  id: string,
  needsBuyer: boolean = false,
): Promise<SaleFacts> {
  const { name, account } = source
  const { billing, calls, records } = source.source
  // A sale that is not recorded does not say which kind of record it is.
  for (const kind of billing?.records.sales ?? []) {
    try {
      const record = await client.fetch({ kind, id, account })
      const made = record === null ? [] : records.eventsOf(record)
      const opening = findOpening(billing?.sales ?? [], identityOf(source), made)
      if (opening?.id !== id) continue
      const { event, events } = opening
      const limit = withTimeout(signal, deadlines.read)
      const api = calls?.client(account, limit, priority.background)
      const search = { needsBuyer, needsEmail: () => false, withHistory: true }
      const input = { ...search, event, api, account, source: name, signal: limit }
      return events.facts(event, await events.gather?.(input))
    } catch (error) {
      const isDown = error instanceof RecordsError && error.trouble === 'unavailable'
      if (isDown || error instanceof BudgetSpent || signal.aborted) throw error
    }
  }
  return {}
}
