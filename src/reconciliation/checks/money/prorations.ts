/**
 * Finds upgrades that no invoice billed before their subscription ended, whoever ended it. No provider
 * lists what it has discarded, so the amount comes from the stored items and the list prices.
 */
import type { BillingActions, CurrentBill, CurrentPrice } from '../../../billing/actions.ts'
import { formatMoney, money } from '../../../core/money.ts'
import { priority } from '../../../core/priority.ts'
import type { Database, Executor } from '../../../postgres/executor.ts'
import { tieredCost } from '../../../providers/tiers.ts'
import { finding } from '../../../workflow/finding-kinds.ts'
import { discrepancy, type Discrepancy, type Resolution } from '../../findings/discrepancy.ts'
import type { CheckDeps } from '../check.ts'
import { addUnits, buysTime, productOf, signOf, sum, type Units } from './lines.ts'
import { ms, newestMemoFirst } from './read.ts'
import { dayMs, type Item, type Line, type Subscription, type Terms } from './records.ts'

/** What one fetch showed. */
interface Seen {
  readonly items: readonly Item[]
  readonly ms: number
  readonly isPaused: boolean
  /** The latest `billing.change` before it, if that had `prorate: 'none'`. */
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
/** Less than this many minor units is not worth an alert. */
const smallAmount = 500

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
          'waiver', (select case when a.details ->> 'prorate' = 'none' then a.act_id::text end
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

function describe(units: Units = new Map()): string {
  const held = [...units].flatMap(([id, quantity]) => (quantity > 0 ? `${id} × ${quantity}` : []))
  return held.sort().join(', ')
}

/** Asks the provider about each suspect. One that it cannot answer for is left to a later run. */
export async function lostProrations(
  { sources, billing }: CheckDeps,
  signal: AbortSignal,
  suspects: Iterable<Unbilled>,
): Promise<Discrepancy[]> {
  const found: Discrepancy[] = []
  for (const suspect of suspects)
    for (const { name, account, source } of sources) {
      const { calls, provider, billing: { actions } = {} } = source
      const isOwn = suspect.of.orderId.startsWith(`${provider}:`)
      if (!isOwn || !calls || !actions || !billing?.catalogue.byId.has(name)) continue
      const limited = AbortSignal.any([signal, AbortSignal.timeout(60_000)])
      try {
        const api = calls.client(account, limited, priority.background)
        found.push(...(await judge(actions, api, suspect)))
        break
      } catch (error) {
        signal.throwIfAborted()
        if (calls.failureOf(error).kind === 'later') return found
      }
    }
  return found
}

async function judge(
  actions: BillingActions,
  api: unknown,
  { of: { orderId, subject, memo, sales }, changes: all }: Unbilled,
): Promise<Discrepancy[]> {
  const current = await actions.subscription(api, orderId.replace(/^[^:]+:subscription:/, ''))
  const isClosedByInvoice =
    Date.parse(memo.endedAt ?? '') >= Date.parse(memo.periodEnd ?? '') &&
    !actions.forfeits?.(current, { kind: 'cancel', when: 'period_end' }).includes('proration')
  if (isClosedByInvoice) return []
  const bills = (await actions.bills?.(api, current, false)) ?? []
  const unpaid = bills.filter(
    ({ status, reason, isEarlier }) =>
      !isEarlier && status !== 'paid' && (status !== 'waived' || reason === 'period'),
  )
  if (!unpaid.every(isAbandonedRenewal)) return []
  const changes = all.filter(({ isLate }) => !isLate || unpaid.length === 0)
  // The catalogue may list a product, or a lookup key that has moved since.
  const known = [...(current.items ?? []), ...sales.flatMap(({ lines }) => lines).reverse()]
  let amount = 0
  let currency = ''
  for (const id of new Set(changes.flatMap(({ from, to }) => [...from.keys(), ...to.keys()]))) {
    const own = known.find(({ ids }) => ids.includes(id))?.price ?? id
    const price = await actions.price(api, own, true)
    currency = price?.currency ?? currency
    for (const { from, to, share } of changes)
      if (from.get(id) !== to.get(id))
        amount += (costOf(price, to.get(id)) - costOf(price, from.get(id))) * share
  }
  if (amount < 1) return []
  const worth = amount ? `about ${formatMoney(money(Math.round(amount), currency))}` : 'any charge'
  const draft = finding('money_forfeited', `order:${orderId}:proration`, {
    subject,
    order: orderId,
    lost_proration: `${worth} for the change from ${describe(changes[0]?.from)} to ${describe(changes.at(-1)?.to)}, which no invoice collected before the end`,
  })
  return [discrepancy(amount >= smallAmount ? draft : { ...draft, severity: 'low' }, { orderId })]
}

/** The end has stopped its collection, together with the prorations that it carries. */
function isAbandonedRenewal(bill: CurrentBill): boolean {
  const { reason, status, willRetry, isSent, hasArrears } = bill
  const isStopped =
    bill.isStopped === true || status === 'waived' || (status === 'failed' && !willRetry && !isSent)
  return reason === 'period' && isStopped && hasArrears !== false
}

/** NaN if it is unknown. */
function costOf(price: CurrentPrice | null, units = 0): number {
  if (units === 0) return 0
  const tiers = price?.tiers?.map((tier) => ({
    upTo: tier.upTo ?? undefined,
    unit: tier.unitAmount,
    flat: tier.flatAmount,
  }))
  const tiered = tieredCost(price?.tiersMode ?? '', tiers ?? [], units)
  return price?.costOf?.(units) ?? tiered ?? (price?.amount ?? NaN) * units
}

/** The reported losses that staff must not collect, because the buyer would pay twice. */
export async function settledForfeits(db: Database): Promise<Resolution[]> {
  const s = db.schema
  return db.query<Resolution>({
    text: `select f.finding_id::text as id, case when f.evidence ? 'lost_usage' then 'usage_mismatch reports these units with their price'
        else 'an invoice bills it after all' end as because
      from ${s}findings f cross join lateral (select * from ${s}orders where order_id = f.order_id offset 0) o
      where f.kind = 'money_forfeited' and f.state = 'open' and case
        when f.evidence ? 'lost_usage' then not f.evidence ? 'lost_proration' and exists (select from ${s}findings u
          where u.order_id = f.order_id and u.kind || '' = 'usage_mismatch' and u.state = 'open' and u.first_seen_at >= f.first_seen_at offset 0)
        -- The cancellation was withdrawn.
        when f.evidence ? 'operation' then o.state <> 'ended' and (select d.decided_at > f.first_seen_at and d.evidence #> '{memo,endsAt}' is null
          from ${s}ledger_decisions d where d.order_id = f.order_id and d.evidence ? 'memo' order by ${newestMemoFirst} limit 1)
        -- The final invoice was recorded late.
        else exists (select from ${s}orders p join ${s}fulfillment_effects e using (order_id)
          where p.subject = o.subject and e.effect_type = 'sale' and e.recorded_at > f.last_seen_at
            and e.data ->> 'subscription' = split_part(f.order_id, ':', 3) offset 0) end`,
  })
}
