/**
 * Stage 4: writes decisions and removes their events from the ready list, usually in one statement. The
 * `*-parts.ts` files build its parts. Names are written first, so that the statement sees every event that waits for them.
 */
import { reach } from '../../../base/core/failpoints.ts'
import type { Limits } from '../../../base/core/limits.ts'
import { isPseudonym } from '../../../base/core/recorded-text.ts'
import { wakeLater, wakeParts } from '../../inbox/wake-parts.ts'
import type { FoundDiscrepancy } from '../../ledger/findings.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import { operationParts } from '../../outbox/record/operations-part.ts'
import type { Destinations } from '../../outbox/record/outbox-port.ts'
import type { Database, Executor, Statement } from '../../../base/postgres/executor.ts'
import { checkedWrite, runParts } from '../../../base/postgres/write-parts.ts'
import { linkedOutcome } from '../../workflow/events/caused-by.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import { deadOutcome } from '../../workflow/route/orderless-outcome.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import { BatchOutdated, judgeEventFailure } from '../batch-failure.ts'
import type { BatchTracer } from '../batch-traces.ts'
import {
  diesAgain,
  distinctCustomers,
  evidenceOfDead,
  rowsOf,
  sqlOf,
  waitedCustomers,
} from '../shared/batch-data.ts'
import type { DecidedBatch, Settled } from '../shared/batch-data.ts'
import type { ClaimedEvent, Retried, Selection } from '../shared/batch-data.ts'
import type { ApiVersions } from './api-versions.ts'
import { fetchParts, stopFetchingPart } from './fetch-parts.ts'
import { storeFollowUps } from './follow-ups.ts'
import { inboxParts } from './inbox-parts.ts'
import { deadBatch, ledgerBatch, newNames, wakesOf, type LearnedName } from './ledger-parts.ts'
import { onlyHandled, writeHandled } from './lone-handler.ts'

/** What writing needs. */
export interface WriteContext {
  readonly db: Database
  readonly ledger: Ledger
  readonly registry: Registry
  readonly limits: Limits
  readonly destinations: Destinations
  readonly versions: ApiVersions
  /** Names this worker in decisions. */
  readonly worker: string
}

/**
 * Writes a batch. A second call replaces a first one that was rolled back.
 *
 * Inside a savepoint, pass `afterRelease` and run what it receives. A row that is locked outside a savepoint and
 * deleted inside it gets a multixact, which every claim would look up again until the next vacuum.
 */
export type Write = (
  tx: Executor,
  part: DecidedBatch,
  afterRelease?: (statement: Statement) => void,
) => Promise<void>

/** The writer for one transaction. */
export function batchWriter(ctx: WriteContext, { onEnd }: Executor, tracer?: BatchTracer): Write {
  const { db, ledger, limits, versions } = ctx
  let mistakes: readonly FoundDiscrepancy[] = []
  onEnd?.((end) => end === 'committed' && versions.reported(mistakes))
  return async (tx, part, afterRelease) => {
    const handled = onlyHandled(ctx, part)
    if (handled !== undefined) return writeHandled(db.schema, tx, handled, ctx.worker)
    const { claimed, settled, retried } = part
    const learned = newNames(part)
    await writeNames(ledger, tx, part, learned)
    await awaitCustomers(db, tx, settled)
    const recorded = await storeFollowUps(ctx.registry, db.schema, tx, settled)
    await reach('W3')
    mistakes = versions.found(settled)
    const wakes = wakesOf(part, learned)
    // It precedes the write, so that it cannot wake the event that the write defers.
    if (part.isOptimistic && wakes.length > 0) await tx.execute(wakeLater(db.schema, wakes))
    const inbox = inboxParts(db.schema, {
      selection: claimed.selection,
      taken: [...claimed.finished, ...rowsOf(part)],
      settled,
      retried,
      limits,
    })
    // An event that moves to another table must leave now, because a function can wake it.
    if (inbox.every(({ name }) => name === 'taken'))
      afterRelease?.(checkedWrite(db.schema, inbox.splice(0)))
    const parts = [
      ...operationParts(ctx, settled, (key) => tracer?.contextOf(key) ?? null),
      ...fetchParts(db.schema, part),
      ...inbox,
      ...(part.isOptimistic ? [] : wakeParts(db.schema, wakes)),
    ]
    await reach('W4')
    await ledger.apply(
      tx,
      ledgerBatch({ ...part, settled: recorded }, ledger, ctx.worker, mistakes),
      parts,
      part.isOptimistic,
    )
    const outdated = settled.flatMap(({ isOutdated, waits }) => (isOutdated === true ? waits : []))
    if (outdated.length > 0) await runParts(tx, wakeParts(db.schema, outdated))
    await runProjections(tx, settled, ctx.registry, part.after)
    if (part.fetching.length > 0) await reach('G7')
  }
}

/** Records that an event made its batch fail. It is retried later or becomes a dead letter. */
export async function writeFailure(
  { db, ledger, limits, registry, worker }: WriteContext,
  tx: Executor,
  selection: Selection,
  { row, event, decisionId }: ClaimedEvent,
  error: unknown,
  undone: Settled['undone'],
): Promise<Pick<DecidedBatch, 'settled' | 'retried'>> {
  const verdict = judgeEventFailure(error, row.attempts, limits)
  const settled: Settled[] = []
  const retried: Retried[] = []
  if (verdict.dead) {
    const evidence = evidenceOfDead(undone)
    const outcome = linkedOutcome({ ...deadOutcome(event, decisionId, verdict), evidence })
    settled.push({ row, outcome, waits: [], poison: verdict.poison === true, undone })
  } else
    retried.push({
      row,
      delayMs: verdict.delayMs,
      error: verdict.error,
      errorCode: verdict.errorCode,
      undone,
    })
  const writes = { selection, taken: [row], settled, retried, limits }
  const parts = inboxParts(db.schema, writes)
  if (verdict.dead) parts.push(stopFetchingPart(db.schema, [row.key.toString()]))
  const recorded = await storeFollowUps(registry, db.schema, tx, settled)
  const dead = recorded
    .filter((each) => !diesAgain(each))
    .map(({ outcome }) => ({ outcome, undone, attempts: row.attempts + 1 }))
  await ledger.apply(tx, deadBatch(dead, worker, ledger), parts)
  return { settled, retried }
}

/** Binds the new names, and writes a placeholder for each name or missing order that an event waits for. */
async function writeNames(
  ledger: Ledger,
  tx: Executor,
  { settled, after, isOptimistic }: DecidedBatch,
  learned: readonly LearnedName[],
): Promise<void> {
  const placeholders = settled
    .flatMap(({ waits }) => waits)
    .filter((name) => name.sourceId !== 0 || after.get(name.value)?.stored !== true)
    .map((name) => ({ ...name, orderId: null }))
  const conflicts = await ledger.writeNames(tx, [...learned, ...placeholders], isOptimistic)
  if (conflicts.length > 0) throw new BatchOutdated()
}

/**
 * Locks the link rows of the customers that events wait for. A concurrent link either has committed, or waits
 * for this transaction and then sees the waiting events.
 *
 * @throws BatchOutdated if a customer was linked since it was read, because nothing would wake its event
 */
async function awaitCustomers(
  db: Database,
  tx: Executor,
  settled: readonly Settled[],
): Promise<void> {
  const customers = distinctCustomers(settled.flatMap(({ outcome }) => waitedCustomers(outcome)))
  if (customers.length === 0) return
  // The order prevents deadlocks between batches. The update locks rows that already exist.
  const rows = await tx.query<{ subject: string | null }>({
    text: `insert into ${db.schema}customer_links as l (source_id, customer_id)
      select * from unnest($1::integer[], $2::text[]) as w(source_id, customer_id)
      order by source_id, customer_id collate "C"
      on conflict (source_id, customer_id) do update set subject = l.subject
      returning subject`,
    values: [customers.map((each) => each.sourceId), customers.map((each) => each.id)],
  })
  if (rows.some(({ subject }) => subject !== null && !isPseudonym(subject)))
    throw new BatchOutdated()
}

/** Runs after the ledger's write. Workflows in shadow mode project nothing. */
export async function runProjections(
  tx: Executor,
  settled: readonly { readonly outcome: Outcome }[],
  registry: Registry,
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<void> {
  for (const { name, builtIn, shadowOf } of registry.workflows.values()) {
    const projection = builtIn?.projection
    if (projection === undefined || shadowOf !== undefined) continue
    const decided = settled.flatMap(({ outcome }) => {
      const order = orders.get(outcome.orderId ?? '')
      return order?.workflow === name ? { outcome, order } : []
    })
    const changes = decided.filter(({ outcome }) => outcome.effects.length > 0)
    if (changes.length > 0) await projection.project(sqlOf(projection.schema, tx), changes)
    if (decided.length > 0) await projection.projectEvery?.(sqlOf(projection.schema, tx), decided)
  }
}
