/** Billing rules that span orders: a purchase or subscription that adds nothing, and an unpaid period that still runs. */
import { mergedSubjectsSql } from '../rules/overview.ts'
import { memoSql } from '../rules/subscription/memo.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { finding, type FindingKind } from '../rules/finding-kinds.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import type { Figures } from '../../engine/workflow/decision.ts'
import { isBilling } from '../../engine/workflow/workflow.ts'
import type { BillingCheckDeps } from '../with-billing.ts'
import { refundKinds } from '../../engine/workflow/kinds/refunds.ts'
import { checkReturns } from './returns.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import { resolveOthers, type CheckResult } from '../../recovery/reconciliation/checks/check.ts'
import { OrderSweep, type Verdict } from '../../recovery/reconciliation/checks/order-sweep.ts'
import type { OpenFinding } from '../../recovery/reconciliation/findings/read.ts'
import { askAboutReturns } from './doubted-returns.ts'
import { checkPaidPeriods } from './paid-periods.ts'

/** The kinds of finding that these checks open. */
const billingKinds: readonly string[] = [
  'paid_twice',
  'refunded_but_running',
  ...Object.keys(refundKinds),
]

/** Whether a finding is one of these checks', and so closes when they no longer find it. */
function isOwn({ kind, evidence }: OpenFinding): boolean {
  if (kind in refundKinds) return 'sale' in evidence
  return kind === 'refunded_but_running' || (kind === 'paid_twice' && 'earlier_order' in evidence)
}

type Twice = { order: string; earlier_order: string; cause_code?: string; older?: string }

const planRules = [
  { sql: sameProductSql, code: 'same_product' },
  { sql: replacedSql, code: 'replaced' },
]

function workflowsOf({ registry }: BillingCheckDeps): string[] {
  return [...registry.workflows.values()].filter(isBilling).map(({ name }) => name)
}

export async function sweepBillingOrders(
  deps: BillingCheckDeps,
  check: CheckRun,
): Promise<CheckResult | void> {
  const own = { kinds: billingKinds, isOwn, because: 'the rows match the decisions' }
  const workflows = workflowsOf(deps)
  if (workflows.length === 0) return resolveOthers(deps, [], own)
  const sweep = await OrderSweep.start(deps, check, {
    ...own,
    name: 'billing',
    judge: (tx, ids, open) => checkBillingOrders(deps, tx, ids, open, !check.run.isRoutine),
  })
  await sweep.visitAll()
  await check.fetchEach(sweep.backlog.waiting('returns'), async (order) => {
    await askAboutReturns(deps, check, order, workflows)
    return { ...(await sweep.judgeAgain([order])), save: sweep.backlog.fetched('returns', [order]) }
  })
}

/** Checks those of the orders that are billing's. */
export async function checkBillingOrders(
  deps: BillingCheckDeps,
  tx: Executor,
  given: readonly string[],
  open: readonly OpenFinding[],
  isDaily: boolean,
): Promise<Verdict> {
  const { db, billing } = deps
  const workflows = workflowsOf(deps)
  // Each rule would otherwise look up the shop's other orders too.
  const own = await tx.query<{ id: string }>({
    text: `select k.id from unnest($1::text[]) k(id) ${ofOrder(`${db.schema}orders`, 'k.id', 'o')} where o.workflow like 'billing-%'`,
    values: [given],
  })
  if (own.length === 0) return { found: [] }
  const ids = own.map(({ id }) => id)
  const values = [ids, workflows]
  const twice = await tx.query<Twice>({
    text: `${twiceSql(db.schema)} union all ${subscribedTwiceSql(db.schema)}`,
    values,
  })
  const products = [...(billing?.catalogue.products.values() ?? [])]
  const plans = products.flatMap(({ name, group, ids }) => {
    const plan = group === undefined ? `product ${name}` : `group ${group}`
    return [`product ${name}`, ...[...ids.values()].flat().map((id) => `price ${id}`)].map(
      (key) => [key, plan],
    )
  })
  const planValues = [...values, JSON.stringify(Object.fromEntries(plans))]
  // Where several rules apply, the oldest keeps its evidence, so that a dismissal holds.
  for (const { sql, code } of planRules) {
    const rows = await tx.query<Twice>({ text: sql(db.schema), values: planValues })
    for (const row of rows.filter(({ order }) => !twice.some((each) => each.order === order)))
      twice.push({ ...row, cause_code: code })
  }
  const running = await tx.query<{ order: string; subscription: string }>({
    text: runningSql(db.schema),
    values,
  })
  const found = (kind: FindingKind, row: { order: string; cause_code?: string }): Discrepancy =>
    discrepancy(finding(kind, `order:${row.order}`, row), { orderId: row.order })
  const returns = await checkReturns(db.schema, tx, ids, workflows)
  const reported = open.filter(({ kind }) => kind in refundKinds)
  // A bank can return its part after the verdict, and an earlier fetch can have failed.
  const doubted = [...reported.map(({ orderId }) => orderId), ...returns.mayBeOwed].flatMap(
    (order) => (isDaily && order !== null && returns.doubts.get(order)?.length ? order : []),
  )
  const renewing = running.map(({ order }) => order)
  const ofPeriods = await checkPaidPeriods(deps, tx, ids, renewing)
  const others = [
    ...(await withOlderSource(db.schema, tx, twice)).map((row) => found('paid_twice', row)),
    ...running.map((row) => found('refunded_but_running', { ...row, cause_code: 'running' })),
  ]
  // A finding that both rules report takes the evidence that says more.
  const byId = new Map([...others, ...ofPeriods].map((each) => [deps.findings.idOf(each), each]))
  return {
    found: [...(await keepingDismissals(db.schema, tx, byId)), ...returns.found],
    unjudged: reported.flatMap(({ id, orderId }) =>
      returns.unasked.includes(orderId ?? '') ? id : [],
    ),
    toFetch: { returns: [...returns.unasked, ...doubted] },
  }
}

/** Two subscriptions at two sources are a move, in which only the older one must be canceled. */
async function withOlderSource(
  s: string,
  tx: Executor,
  rows: readonly Twice[],
): Promise<readonly Twice[]> {
  const pairs = rows.filter(({ order }) => /^[^:]+:subscription:/.test(order))
  if (pairs.length === 0) return rows
  const moves = await tx.query<{ order: string }>({
    text: `select k.later as "order" from unnest($1::text[], $2::text[]) k(later, earlier)
      ${ofOrder(`${s}orders`, 'k.later', 'o')} ${ofOrder(`${s}orders`, 'k.earlier', 'p')}
      where o.source_id <> p.source_id or ${memoSql(s, 'p.order_id')} ? 'isUnreadable'`,
    values: [pairs.map(({ order }) => order), pairs.map(({ earlier_order }) => earlier_order)],
  })
  return rows.map((row) => {
    const { cause_code: _, ...figures } = row
    return moves.some(({ order }) => order === row.order)
      ? { ...figures, older: row.earlier_order }
      : row
  })
}

/**
 * New evidence would reopen a dismissed finding. The evidence of these also selects their advice, which changes with
 * time, so a dismissed one keeps what it has for as long as it is about the same orders.
 */
async function keepingDismissals(
  s: string,
  tx: Executor,
  byId: ReadonlyMap<string, Discrepancy>,
): Promise<Discrepancy[]> {
  if (byId.size === 0) return []
  const dismissed = await tx.query<{ id: string; figures: Figures }>({
    text: `select finding_id::text as id, dismissed_evidence as figures from ${s}findings
      where finding_id = any ($1::uuid[]) and state = 'dismissed' and dismissed_until > now()`,
    values: [[...byId.keys()]],
  })
  return [...byId].map(([id, found]) => {
    const figures = dismissed.find((each) => each.id === id)?.figures
    const isSame = figures?.['earlier_order'] === found.draft.figures['earlier_order']
    return figures && isSame ? { ...found, draft: { ...found.draft, figures } } : found
  })
}

/** Joins a table's rows of one order. `offset 0` keeps the lookup on that key, also without statistics. */
function ofOrder(table: string, order: string, alias: string): string {
  return `cross join lateral (select * from ${table} where order_id = ${order} collate "C" offset 0) ${alias}`
}

/** The active entitlements of the subject of `e`, as `other`. */
function othersSql(s: string): string {
  return `(select * from ${s}entitlements where subject = any (${mergedSubjectsSql(s, 'e.subject')}) and active offset 0) other`
}

/**
 * Paid sales, each of whose entitlements an earlier sale already gives. A sale with credits adds something,
 * so it counts only as a double click: if the same products were paid for within the hour before.
 */
function twiceSql(s: string): string {
  const items = (order: string): string =>
    `from ${s}fulfillment_effects i where i.order_id = ${order}.order_id and i.effect_type = 'item' and i.data ? 'line'`
  const products = (order: string): string =>
    `array(select i.data ->> 'product' ${items(order)} order by 1)`
  return `select o.order_id as "order", min(earlier.order_id) as earlier_order
    from unnest($1::text[]) k(id) ${ofOrder(`${s}orders`, 'k.id', 'o')}
    ${ofOrder(`${s}fulfillment_effects`, 'o.order_id', 'sale')} ${ofOrder(`${s}entitlements`, 'sale.order_id', 'e')}
    left join lateral (
      select other.order_id from ${othersSql(s)} ${ofOrder(`${s}fulfillment_effects`, 'other.order_id', 'f')}
      where f.effect_type = 'sale' and other.entitlement = e.entitlement and other.quantity >= e.quantity
        and (f.data ->> 'paidAt', f.decision_id) < (sale.data ->> 'paidAt', sale.decision_id)
        and (not exists (select ${items('o')} and i.data -> 'lots' <> '[]')
          or (f.data ->> 'paidAt')::timestamptz > (sale.data ->> 'paidAt')::timestamptz - interval '1 hour'
            and ${products('o')} = ${products('other')})
        and not exists (select from ${s}entitlement_rules r where r.entitlement = e.entitlement and r.combine = 'sum')
      order by 1 limit 1) earlier on true
    where o.workflow = any ($2::text[]) and sale.effect_type = 'sale' and sale.amount > 0 and e.active
      and sale.data @> '{"reason": "purchase", "imported": false}'
      and jsonb_array_length(sale.data -> 'lines') = (
        select count(*) ${items('o')} and i.data -> 'entitlements' <> '{}')
    group by o.order_id having bool_and(earlier.order_id is not null)`
}

/** Renewing subscriptions without credits, each of whose entitlements an earlier one already gives. */
function subscribedTwiceSql(s: string): string {
  return `select o.order_id, min(earlier.order_id)
    from unnest($1::text[]) k(id) ${ofOrder(`${s}orders`, 'k.id', 'o')} ${ofOrder(`${s}entitlements`, 'o.order_id', 'e')}
    left join lateral (
      select other.order_id from ${othersSql(s)} ${ofOrder(`${s}orders`, 'other.order_id', 'p')}
      where other.entitlement = e.entitlement and other.valid_until is null and other.quantity >= e.quantity
        and p.workflow = any ($2::text[]) and p.state = 'active' and (p.opened_at, p.order_id) < (o.opened_at, o.order_id)
        and not exists (select from ${s}entitlement_rules r where r.entitlement = e.entitlement and r.combine = 'sum')
      order by 1 limit 1) earlier on true
    where o.workflow = any ($2::text[]) and o.state = 'active' and e.active and e.valid_until is null
      and ${memoSql(s, 'o.order_id')} -> 'givesOnlyAccess' = 'true'
    group by o.order_id having bool_and(earlier.order_id is not null)`
}

/**
 * Running subscriptions to a product or group that an earlier one of the subject also has. $3 maps products
 * and prices to plans. The price identifies a product that was renamed since the subscription's last event.
 */
function sameProductSql(s: string): string {
  const renewing = (
    order: string,
  ): string => `cross join lateral (select ${memoSql(s, `${order}.order_id`)} as memo offset 0) ${order}_memo
    cross join lateral jsonb_array_elements(case when not ${order}_memo.memo ? 'endsAt' then ${order}_memo.memo -> 'items' end) ${order}_item`
  const sold = (order: string): string =>
    `coalesce($3::text::jsonb ->> ('product ' || (${order}_item ->> 'product')),
      $3::text::jsonb ->> ('price ' || (${order}_item ->> 'price')), 'product ' || (${order}_item ->> 'product'))`
  return `select o.order_id as "order", min(p.order_id) as earlier_order, o.subject, min(o_item ->> 'product') as product
    from unnest($1::text[]) k(id) cross join lateral (select * from ${s}orders where order_id = k.id collate "C"
      and workflow = any ($2::text[]) and state in ('active', 'trialing', 'past_due') offset 0) o
    cross join lateral (select p.order_id from ${s}orders p where p.subject = any (${mergedSubjectsSql(s, 'o.subject')})
      and p.workflow = any ($2::text[]) and p.state in ('active', 'trialing', 'past_due')
      and (p.opened_at, p.order_id) < (o.opened_at, o.order_id) offset 0) p
    ${renewing('p')} ${renewing('o')}
    where ${sold('o')} = ${sold('p')} group by o.order_id, o.subject`
}

/**
 * Purchases of lasting access beside a renewing subscription that they replace: an earlier one of their
 * plan, or one that gives nothing more. $3 maps products to plans.
 */
function replacedSql(s: string): string {
  const plan = (item: string): string =>
    `$3::text::jsonb ->> ('product ' || (${item} ->> 'product'))`
  const given = (order: string, e: string): string =>
    `select from ${s}entitlements ${e} where ${e}.order_id = ${order}.order_id and ${e}.active`
  return `select o.order_id as "order", min(p.order_id) as earlier_order
    from unnest($1::text[]) k(id) cross join lateral (select * from ${s}orders o where order_id = k.id collate "C"
      and workflow = any ($2::text[]) and state = 'paid' and exists (${given('o', 'e')} offset 0) offset 0) o
    ${ofOrder(`${s}fulfillment_effects`, 'o.order_id', 'sale')}
    cross join lateral (select p.order_id, p.opened_at, ${memoSql(s, 'p.order_id')} as memo from ${s}orders p
      where p.subject = any (${mergedSubjectsSql(s, 'o.subject')}) and p.workflow = any ($2::text[])
        and p.state in ('active', 'trialing', 'past_due') offset 0) p
    where sale.effect_type = 'sale' and sale.data ->> 'subscription' is null and not p.memo ? 'endsAt' and (
      p.opened_at <= o.opened_at and exists (select from ${s}fulfillment_effects i, jsonb_array_elements(p.memo -> 'items') item
        where i.order_id = o.order_id and i.effect_type = 'item' and ${plan('i.data')} = ${plan('item')} offset 0)
      or p.memo -> 'givesOnlyAccess' = 'true' and exists (${given('p', 'e')} offset 0) and not exists (${given('p', 'e')} and not exists (
        ${given('o', 'own')} and own.entitlement = e.entitlement and own.quantity >= e.quantity
          and not exists (select from ${s}entitlement_rules r where r.entitlement = e.entitlement and r.combine = 'sum') offset 0) offset 0))
    group by o.order_id`
}

/** Refunded or lost invoices whose subscription still renews. Imported past periods do not count. */
function runningSql(s: string): string {
  return `select o.order_id as "order", parent.order_id as subscription
    from unnest($1::text[]) k(id) ${ofOrder(`${s}orders`, 'k.id', 'o')} ${ofOrder(`${s}fulfillment_effects`, 'o.order_id', 'sale')}
    ${ofOrder(`${s}orders`, "(split_part(o.order_id, ':', 1) || ':subscription:' || (sale.data ->> 'subscription'))", 'parent')}
    where sale.effect_type = 'sale' and o.workflow = any ($2::text[]) and o.state in ('refunded', 'lost')
      and parent.state in ('trialing', 'active', 'past_due') and parent.subject is not null
      and not exists (select from (select ${memoSql(s, 'parent.order_id')} as memo offset 0) m
        where (memo ->> 'endsAt')::timestamptz <= greatest((memo ->> 'periodEnd')::timestamptz, ${s}billing_time()))
      and (sale.data -> 'imported' = 'false' or exists (
        select from jsonb_array_elements(sale.data -> 'lines') line where (line #>> '{period,end}')::timestamptz > ${s}billing_time()))`
}
