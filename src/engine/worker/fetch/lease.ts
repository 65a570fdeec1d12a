/**
 * Leases due fetches, at most one per target. Each request's number is committed before it is sent, so that
 * responses can be ordered.
 */
import { reach } from '../../../base/core/failpoints.ts'
import type { Priority } from '../../../base/core/priority.ts'
import { keyedPlans } from '../../../base/postgres/keyed-plans.ts'
import { anyEvent, freezeJson } from '../../workflow/events/any-event.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import type { Order } from '../../workflow/order.ts'
import { targetOfRow, type TargetRow } from '../shared/fetch-targets.ts'
import { eventOf, type StoredEvent } from '../shared/stored-events.ts'
import type { GatherContext, LeasedFetch } from './context.ts'
import { assumeDue, dealShares, readDue } from './due.ts'
import type { Due, DueAccount, FetchSelection } from './due.ts'
import { leaseStatement } from './lease-statement.ts'

/** Which fetches to lease. */
export interface LeaseRequest extends FetchSelection {
  readonly most: number
  /** Accounts after this one come first. */
  readonly after?: number | undefined
}

export interface Lease {
  readonly leased: readonly LeasedFetch[]
  /** Milliseconds until another lease may succeed, or null if that is unknown. */
  readonly waitMs: number | null
}

/** Settings of a gatherer's transaction, sent together with BEGIN. */
export function gatherSetup(lockTimeoutMs: number): string {
  return `set local lock_timeout = ${Math.trunc(lockTimeoutMs)}; ${keyedPlans}`
}

/** Leases the due fetches that the budgets allow. */
export async function leaseFetches(ctx: GatherContext, request: LeaseRequest): Promise<Lease> {
  return leaseDue(ctx, request, await readDue(ctx, request))
}

/** The same for fetches that these events have just queued. It tries without the read, whose checks the statement repeats. */
export async function leaseQueued(
  ctx: GatherContext,
  request: LeaseRequest,
  events: readonly InboxEvent[],
): Promise<Lease> {
  const lease = await leaseDue(ctx, request, assumeDue(events, ctx.settings))
  return lease.leased.length > 0 ? lease : leaseFetches(ctx, request)
}

async function leaseDue(
  ctx: GatherContext,
  request: LeaseRequest,
  { due, budgets }: Due,
): Promise<Lease> {
  const inTurn = rotated(due, request.after)
  const { shares, waitMs } = dealShares(inTurn, budgets, ctx.settings, request.most)
  if (shares.size === 0) return { leased: [], waitMs }
  await reach('G0')
  const accounts = inTurn
    .map((account) => ({ ...account, share: shares.get(account.sourceId) ?? 0 }))
    .filter(({ share }) => share > 0)
  const text = `${gatherSetup(ctx.lockTimeoutMs)}; ${leaseStatement(ctx, accounts, request)}`
  await reach('G1')
  // The lease starts when the statement is sent, so that waiting for a connection does not use it up.
  let leasedAt = performance.now()
  const onSend = (): void => void (leasedAt = performance.now())
  const rows = await ctx.db.query<TakenRow>({ text, onSend })
  const leases = rows.filter((row) => row.has_expired).length
  if (leases > 0) ctx.signals.emit('worker.leases.expired', { role: 'gather', leases })
  const leased = rows.flatMap((row) => leasedOf(ctx, row, accounts, leasedAt) ?? [])
  // An account may have used less than its share, so the next lease can divide the rest at once.
  if (leased.length > 0) return { leased, waitMs: 0 }
  return { leased, waitMs: rows[0]?.is_short === true ? 1 : waitMs }
}

function rotated(due: readonly DueAccount[], after: number | undefined): readonly DueAccount[] {
  if (after === undefined) return due
  return [
    ...due.filter(({ sourceId }) => sourceId > after),
    ...due.filter(({ sourceId }) => sourceId <= after),
  ]
}

interface TakenRow extends TargetRow, Omit<StoredEvent, 'source_id'> {
  /** Another process has used up a budget since it was read. The other columns are null if nothing was leased. */
  readonly is_short: boolean
  /** Whether an earlier lease on this fetch expired without a result. */
  readonly has_expired: boolean
  readonly probes_source: boolean
  readonly probes_account: boolean
  readonly stored_type: string
  readonly body: Uint8Array | null
  readonly number: string
  readonly workflow: string
  readonly event_key: string
  readonly attempts: number
  readonly priority: Priority
  readonly is_suspect: boolean
  readonly age_ms: number
  readonly asked_at: Date | string
  readonly requested_at: Date | string
  readonly order_version: string | null
  readonly order_workflow: string | null
  readonly state: string | null
  readonly subject: string | null
  readonly expected_amount: string | null
  readonly currency: string | null
}

function leasedOf(
  ctx: GatherContext,
  row: TakenRow,
  accounts: readonly DueAccount[],
  leasedAt: number,
): LeasedFetch | undefined {
  const source = accounts.find(({ sourceId }) => sourceId === row.source_id)?.identity
  const handler = ctx.workflows.get(row.workflow)?.handlers.get(row.event_type)
  if (source === undefined || handler === undefined) return undefined
  return {
    ...targetOfRow(row),
    number: BigInt(row.number),
    workflow: row.workflow,
    eventKey: row.event_key,
    source,
    handler,
    attempts: row.attempts,
    priority: row.priority,
    isSuspect: row.is_suspect,
    ageMs: Number(row.age_ms),
    askedAt: new Date(row.asked_at).toISOString(),
    requestedAt: new Date(row.requested_at).toISOString(),
    orderVersion: row.order_version,
    order: orderOf(row),
    body: row.body,
    event: () => requestingEvent(ctx, row, source),
    probes: { source: row.probes_source, account: row.probes_account },
    leasedAt,
  }
}

/** Null if the fetch needs no event, or if its body is gone or unreadable. */
function requestingEvent(
  { reading }: GatherContext,
  row: TakenRow,
  source: DueAccount['identity'],
): ReturnType<LeasedFetch['event']> {
  const content = row.body === null ? undefined : reading.parse(row.body, row.via, source.provider)
  if (content?.readable !== true) return null
  const stored = { ...row, event_type: row.stored_type }
  const event = eventOf(BigInt(row.event_key), stored, reading.sources.identify(source), content)
  return anyEvent(event, freezeJson(content.value))
}

function orderOf(row: TakenRow): Order | null {
  const { order_workflow: workflow, state, subject, expected_amount: amount, currency } = row
  if (workflow === null || state === null) return null
  return Object.freeze({
    id: row.order_id,
    workflow,
    state,
    subject,
    expected:
      amount === null || currency === null
        ? null
        : Object.freeze({ amount: BigInt(amount), currency }),
  })
}
