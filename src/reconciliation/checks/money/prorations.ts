/** Finds plan or seat changes that were never billed because the subscription ended first. */
import type { Executor } from '../../../postgres/executor.ts'
import { addUnits, buysTime, productOf, signOf, sum, type Units } from './lines.ts'
import { ms, newestMemoFirst } from './read.ts'
import { dayMs, type Item, type Line, type Subscription, type Terms } from './records.ts'

/** What one fetch showed. */
interface Seen {
  readonly items: readonly Item[]
  readonly ms: number
  readonly isPaused: boolean
  /** The latest `billing.change` before it, if that was not prorated. */
  readonly waiver: string | null
}

/** Units by catalogue id before and after a change, and the share of the period that was left. */
interface Change {
  readonly from: Units
  readonly to: Units
  readonly share: number
  /** True if it showed only after the period: its webhook was lost, or it was scheduled for the renewal. */
  readonly isLate: boolean
}

/** An ended subscription whose items changed after its last invoice. */
export interface Unbilled {
  readonly of: Subscription
  readonly changes: readonly Change[]
}

/** A downgrade is priced again at each visit, so older ends are left alone. */
const recentMs = 35 * dayMs

/** Leaves out a subscription whose loss is already reported. */
export async function readUnbilled(
  s: string,
  tx: Pick<Executor, 'query'>,
  terms: Terms,
  all: readonly Subscription[],
): Promise<Unbilled[]> {
  const ended = all.filter((of) => of.state === 'ended' && !of.isUnsettled && of.sales.length > 0)
  if (ended.length === 0) return []
  // A fetch without a webhook has no time of the provider's, so the next webhook or our own clock bounds it.
  const changedAt = `least(${s}billing_time(d.decided_at), (select e.occurred_at from ${s}ledger_decisions n
    cross join lateral (select * from ${s}inbox_events where event_key = n.event_key offset 0) e
    where n.order_id = d.order_id and n.decision_id >= d.decision_id and e.event_id not like 'object:%' order by n.decision_id limit 1))`
  const rows = await tx.query<{ id: string; seen: Seen[] }>({
    text: `select k.id, (select json_agg(json_build_object('items', coalesce(d.evidence #> '{memo,items}', '[]'),
          'ms', ${ms(changedAt)},
          'isPaused', d.to_state = 'paused',
          'waiver', (select case when a.details ->> 'prorate' = 'none' or (select p.receipt ->> 'share' from ${s}outbox_operations p
              where p.operation_id = (a.details ->> 'operation')::uuid) = '0' then a.act_id::text end
            from (select * from ${s}operator_acts where target = 'order:' || k.id offset 0) a
            where a.act = 'billing change' and a.acted_at <= d.decided_at order by a.act_id desc limit 1)) order by ${newestMemoFirst})
        from ${s}ledger_decisions d where d.order_id = k.id collate "C" and d.evidence ? 'memo') as seen
      from unnest($1::text[]) k(id)
      where exists (select from ${s}ledger_decisions d where d.order_id = k.id collate "C" and d.decided_at > now() - ${recentMs} * interval '1 ms' offset 0)
        and not exists (select from ${s}findings f where f.order_id = k.id collate "C" and f.evidence ? 'lost_proration' and f.state <> 'closed' offset 0)`,
    values: [ended.map(({ orderId }) => orderId)],
  })
  const histories = new Map(rows.map(({ id, seen }) => [id, seen.reverse()]))
  return ended.flatMap((of) => {
    const changes = unbilledChanges(terms, of, histories.get(of.orderId) ?? [])
    return changes.some(addsUnits) ? { of, changes } : []
  })
}

function unbilledChanges(terms: Terms, { sales }: Subscription, seen: readonly Seen[]): Change[] {
  const billing = sales.filter(({ lines }) => lines.some(buysTime))
  const last = billing.at(-1)
  const endOf = ({ period }: Line): number => Date.parse(period?.end ?? '')
  const sold = last?.lines.filter((line) => buysTime(line) && signOf(line) > 0) ?? []
  const endMs = Math.max(...(sold.length > 0 ? sold : (last?.lines ?? [])).map(endOf))
  const lines = billing
    .flatMap((sale) => sale.lines)
    .filter((line) => buysTime(line) && Math.abs(endOf(line) - endMs) < dayMs / 2)
  // A discount of 100% would have made the upgrade free as well.
  const isFree = last?.total === 0 && sum(last.lines.map(({ amount = 0 }) => amount)) > 0
  if (last === undefined || lines.length === 0 || isFree) return []
  const startMs = Math.min(...lines.map(({ period }) => Date.parse(period?.start ?? '')))
  const paidMs = Date.parse(last.paidAt)
  const steps = seen
    .map((each, at) => ({ ...each, units: heldUnits(each.items), before: seen[at - 1] }))
    .filter(({ units, before }) => !before || describe(units) !== describe(heldUnits(before.items)))
    .map((each, at, all) => ({
      ...each,
      isWaived: each.isPaused || (each.waiver !== null && each.waiver !== all[at - 1]?.waiver),
    }))
  // Otherwise the lines do not add up to the items, and only the fetches since the last invoice can tell.
  const isComplete =
    !steps.some((each) => each.isWaived && each.ms >= startMs) &&
    new Set(seen.at(-1)?.items.flatMap((o) => (o.isUsage ? [] : o.interval?.unit))).size === 1 &&
    lines.some(({ share }) => share === 1)
  let billed = isComplete ? billedUnits(terms, lines) : undefined
  return steps.flatMap(({ units: to, ms: atMs, before, isWaived }, at) => {
    const isLater = atMs > paidMs + 60_000 || (billed !== undefined && at === steps.length - 1)
    const from = billed ?? steps[at - 1]?.units
    if (!isLater || isWaived || from === undefined) return []
    billed = undefined
    const isLate = atMs >= endMs
    const sinceMs = Math.max(paidMs, isLate ? (before?.ms ?? 0) : atMs)
    return sinceMs < endMs ? { from, to, isLate, share: (endMs - sinceMs) / (endMs - startMs) } : []
  })
}

function heldUnits(items: readonly Item[]): Units {
  const units: Units = new Map()
  for (const { price, quantity, isUsage } of items)
    if (price !== undefined && isUsage !== true) addUnits(units, price, quantity)
  return units
}

/** Undefined if a line is not in the catalogue. */
function billedUnits(terms: Terms, lines: readonly Line[]): Units | undefined {
  const units: Units = new Map()
  for (const line of lines) {
    const listed = [...(productOf(terms, line)?.ids.values() ?? [])].flat()
    const id = line.ids.find((each) => listed.includes(each))
    if (id === undefined) return undefined
    // A change of unknown share has only a line for the new plan.
    if (line.share === null) units.clear()
    addUnits(units, id, (line.share === null ? 1 : signOf(line)) * line.quantity)
  }
  return units
}

function addsUnits({ from, to }: Change): boolean {
  return [...to].some(([id, quantity]) => quantity > (from.get(id) ?? 0))
}

/** The same units always give the same text. */
export function describe(units: Units = new Map()): string {
  const held = [...units].flatMap(([id, quantity]) => (quantity > 0 ? `${id} × ${quantity}` : []))
  return held.sort().join(', ')
}
