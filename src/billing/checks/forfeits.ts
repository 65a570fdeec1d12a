/** Opens and closes `money_forfeited`. Amounts come from the provider's history if it has one, or else from list prices. */
import type { BillingActions, CurrentBill, CurrentPrice } from '../rules/actions.ts'
import { smallAmount } from '../rules/commands/losses.ts'
import { formatMoney, money } from '../../base/core/money.ts'
import { priority } from '../../base/core/priority.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { tieredCost } from '../../providers/shared/payments/tiers.ts'
import type { CheckResult } from '../../recovery/reconciliation/checks/check.ts'
import { finding } from '../rules/finding-kinds.ts'
import {
  discrepancy,
  type Discrepancy,
  type Resolution,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import { sum } from './money/lines.ts'
import { describe, readUnbilled, type Change, type Unbilled } from './money/prorations.ts'
import { newestMemoFirst, readAccounts } from './money/read.ts'
import { uncheckedResult } from './unchecked.ts'
import type { BillingCheckDeps } from '../with-billing.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import { Backlog } from '../../recovery/reconciliation/checks/select.ts'
import { hasEndedSql } from '../../recovery/reconciliation/schedule/due.ts'
import { inSnapshot } from '../../base/postgres/transactions.ts'

/** Asks the provider about each suspect of the money check. One that it cannot answer for is left to a later run. */
export async function checkForfeits(deps: BillingCheckDeps, check: CheckRun): Promise<CheckResult> {
  const { db, sources, billing } = deps
  if (billing === null) return {}
  const backlog = await Backlog.load(db)
  let isDown = false
  await check.fetchEach(backlog.waiting('prorations'), async (order) => {
    if (isDown) return 'stop'
    const save = backlog.fetched('prorations', [order])
    const [suspect] = await inSnapshot(db, async (tx) => {
      const subscriptions = (await readAccounts(db.schema, tx, [order])).filter(
        (each) => 'memo' in each,
      )
      return readUnbilled(db.schema, tx, billing.catalogue, subscriptions)
    })
    let isRejected = false
    for (const { name, account, source } of sources) {
      const { calls, provider, billing: { actions } = {} } = source
      const isOwn = order.startsWith(`${provider}:`) && billing.catalogue.byId.has(name)
      if (isDown || !suspect || !isOwn || !calls || !actions) continue
      const signal = await check.request(60_000)
      try {
        const api = calls.client(account, signal, priority.background)
        const found = await judge(deps, actions, api, suspect)
        return { ...uncheckedResult(deps, order, 'prorations', false), found, save }
      } catch (error) {
        check.run.signal.throwIfAborted()
        const { kind, text, errorCode } = calls.failureOf(error)
        // Another source of the provider may have what this one lacks.
        if (errorCode === 'refused') isRejected = true
        else if (kind !== 'refused' && kind !== 'gone')
          check.run.leaveFetch(`fetching ${order}: ${text}`, errorCode)
        isDown = kind === 'later'
      }
    }
    return { ...(isRejected && uncheckedResult(deps, order, 'prorations', true)), save }
  })
  return { resolved: await settledForfeits(db) }
}

async function judge(
  deps: BillingCheckDeps,
  actions: BillingActions,
  api: unknown,
  suspect: Unbilled,
): Promise<Discrepancy[]> {
  const { orderId, subject, memo, sales } = suspect.of
  const current = await actions.subscription(api, orderId.replace(/^[^:]+:subscription:/, ''))
  const isClosedByInvoice =
    Date.parse(memo.endedAt ?? '') >= Date.parse(memo.periodEnd ?? '') &&
    !actions.forfeits?.(current, { kind: 'cancel', when: 'period_end' }).includes('proration')
  const bills = (await actions.bills?.(api, current, false)) ?? []
  const { uncollected: changes, since } = isClosedByInvoice
    ? { uncollected: onStoppedRenewal(suspect, bills), since: undefined }
    : besideBills(suspect, bills)
  if (changes.length === 0) return []
  const estimated: Change[] = []
  const stated = new Map<string, number>()
  for (const change of changes) {
    const { changeLog: log } = actions
    if (log && (await wasJudged(deps, orderId, change.atMs + log.keptMs))) return []
    const isSingle = change.afterMs !== undefined && !change.isLate
    const logged = isSingle ? await log?.prorationsAt(api, current.id, change.atMs) : undefined
    if (logged === undefined) estimated.push(change)
    for (const [id, each] of logged ?? []) stated.set(id, each)
  }
  // The catalogue may list a product, or a lookup key that has moved since.
  const known = [...(current.items ?? []), ...sales.flatMap(({ lines }) => lines).reverse()]
  let amount = sum([...stated.values()])
  let currency = current.currency ?? ''
  for (const id of new Set(estimated.flatMap(({ from, to }) => [...from.keys(), ...to.keys()]))) {
    const own = known.find(({ ids }) => ids.includes(id))?.price ?? id
    const price = await actions.price(api, own, true)
    currency = price?.currency ?? currency
    for (const { from, to, share } of estimated)
      if (from.get(id) !== to.get(id))
        amount += (costOf(price, to.get(id)) - costOf(price, from.get(id))) * share
  }
  if (amount < 1) return []
  const worth = amount ? `about ${formatMoney(money(Math.round(amount), currency))}` : 'any charge'
  const doubt = estimated.length > 0 ? '. Nothing is owed if it was made without proration' : ''
  const draft = finding('money_forfeited', `order:${orderId}:proration`, {
    subject,
    order: orderId,
    lost_proration: `${worth} for the change from ${describe(changes[0]?.from)} to ${describe(changes.at(-1)?.to)}, which no invoice collected before the end${doubt}`,
    ...(since !== undefined && { unbilled_since: since }),
  })
  return [discrepancy(amount >= smallAmount ? draft : { ...draft, severity: 'low' }, { orderId })]
}

/**
 * The changes that no unpaid bill will collect. Such a bill carries all that came before it, unless it is
 * abandoned. `since` is its time if only later changes count.
 */
function besideBills(
  { changes, sincePayment }: Unbilled,
  bills: readonly CurrentBill[],
): { readonly uncollected: readonly Change[]; readonly since?: string | undefined } {
  const unpaid = bills.filter(
    ({ status, reason, isEarlier }) =>
      !isEarlier && status !== 'paid' && (status !== 'waived' || reason === 'period'),
  )
  if (unpaid.length === 0) return { uncollected: changes }
  const since = unpaid[0]?.createdAt
  const billMs = Date.parse(since ?? '')
  // A change whose webhook was lost shows late, so the old items must have been seen with the bill.
  const later = sincePayment.filter(
    ({ afterMs = 0, atMs }) => afterMs > billMs - 60_000 && atMs > billMs + 60_000,
  )
  const carried = unpaid.every(isAbandonedRenewal)
    ? changes.filter(({ isLate, atMs }) => !isLate && !later.some((each) => each.atMs === atMs))
    : []
  return { uncollected: [...carried, ...later], since: carried.length > 0 ? undefined : since }
}

/** A closing invoice bills the prorations that still wait, but not those that an unpaid renewal has taken. */
function onStoppedRenewal({ changes }: Unbilled, bills: readonly CurrentBill[]): Change[] {
  const renewal = bills.find(
    (bill) => !bill.isEarlier && isAbandonedRenewal(bill) && (bill.prorated ?? 0) > 0,
  )
  const billMs = Date.parse(renewal?.createdAt ?? '')
  return changes.filter(({ isLate, atMs }) => !isLate && atMs < billMs)
}

/** True if the provider's history has expired, and a run saw the end in time. That run knew better. */
async function wasJudged(
  { db, settings }: BillingCheckDeps,
  orderId: string,
  expiryMs: number,
): Promise<boolean> {
  if (Date.now() < expiryMs) return false
  const rows = await db.query({
    text: `select from ${db.schema}reconciliation_runs where ${hasEndedSql} and how <> 'range' and finished_at < $2::timestamptz
      and started_at > (select min(decided_at) + $3 * interval '1 ms' from ${db.schema}ledger_decisions where order_id = $1 and to_state = 'ended') limit 1`,
    values: [orderId, new Date(expiryMs).toISOString(), settings.lagMs],
  })
  return rows.length > 0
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
async function settledForfeits(db: Database): Promise<Resolution[]> {
  const s = db.schema
  return db.query<Resolution>({
    text: `select f.finding_id::text as id, case when f.evidence ? 'lost_usage' then 'usage_mismatch reports these units with their price'
        else 'an invoice bills it after all' end as because
      from ${s}findings f cross join lateral (select * from ${s}orders where order_id = f.order_id offset 0) o
      where f.kind = 'money_forfeited' and f.state = 'open' and case
        when f.evidence ? 'lost_usage' then not f.evidence ? 'lost_proration' and exists (select from ${s}findings u
          where u.order_id = f.order_id and u.kind || '' = 'usage_mismatch' and u.state = 'open' and u.first_seen_at >= f.first_seen_at offset 0)
        -- A later change has billed time from before the cancellation.
        when f.evidence ? 'operation' and exists (select from ${s}orders p join ${s}fulfillment_effects e using (order_id),
            jsonb_array_elements(case when e.effect_type = 'sale' then e.data -> 'lines' end) l
          where p.subject = o.subject and e.data ->> 'subscription' = split_part(f.order_id, ':', 3) and e.data ->> 'reason' = 'change'
            and (e.data ->> 'paidAt')::timestamptz > f.first_seen_at + interval '1 minute'
            and (l #>> '{period,start}')::timestamptz < f.first_seen_at offset 0) then true
        -- The cancellation was withdrawn.
        when f.evidence ? 'operation' then o.state <> 'ended' and (select d.decided_at > f.first_seen_at and d.evidence #> '{memo,endsAt}' is null
          from ${s}ledger_decisions d where d.order_id = f.order_id and d.evidence ? 'memo' order by ${newestMemoFirst} limit 1)
        -- The final invoice was recorded late. Paying an invoice from before the change settles nothing.
        else exists (select from ${s}orders p join ${s}fulfillment_effects e using (order_id)
          where p.subject = o.subject and e.effect_type = 'sale' and e.recorded_at > f.last_seen_at
            and (not f.evidence ? 'unbilled_since' or exists (select from jsonb_array_elements(e.data -> 'lines') l
              where (l #>> '{period,start}')::timestamptz > (f.evidence ->> 'unbilled_since')::timestamptz + interval '1 minute'))
            and e.data ->> 'subscription' = split_part(f.order_id, ':', 3) offset 0) end`,
  })
}
