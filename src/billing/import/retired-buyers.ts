/**
 * `billing sync` for the buyers of a source that was removed, or that now has the key of another account. No workflow
 * can decide their orders and nothing can be fetched, so this restates their entitlements from what is recorded. The
 * source's ids have left the catalogue, so a product is found by its name.
 */
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import { stateEntitlements } from '../../engine/workflow/fold/apply-changes.ts'
import type { OrderLedger } from '../../engine/workflow/order.ts'
import { billingOf, type BillingParts } from '../calls/sellers.ts'
import { accountOfSale, readClock } from '../checks/money/read.ts'
import { sumEntitlements, type Catalogue } from '../rules/catalogue.ts'
import type { SyncProblem } from '../rules/routing.ts'
import { entitlementsOfSale, recordOf } from '../rules/sale/record.ts'
import { isRetiredSql } from '../rules/subscription/left-behind.ts'
import { memoSql, type Memo } from '../rules/subscription/memo.ts'
import type { CommandOptions } from './commands.ts'
import { compareEntitlements, type Restatement } from './sale-changes.ts'

interface Options extends CommandOptions {
  readonly problem?: SyncProblem | undefined
  readonly lower?: boolean | undefined
}

type Change = Readonly<{ order: string; subject: string | null; change: string }>

/** The parts of the sync's report that this adds to. */
interface Report {
  checked: number
  readonly changes: Change[]
  readonly not_lowered: Change[]
}

interface Planned extends Restatement {
  readonly order: OrderLedger
  readonly wanted: ReadonlyMap<string, number>
  /** When the order's access ends. */
  readonly until: Date | null
}

/** Each page commits by itself, and a repeat continues. */
export async function syncRetiredBuyers(
  parts: BillingParts,
  { apply: by, problem, lower }: Options,
  report: Report,
): Promise<void> {
  if ((problem ?? 'entitlement_missing') !== 'entitlement_missing') return
  const db = parts.database()
  const s = db.schema
  const { catalogue, selling } = billingOf(parts.config)
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: { id: string }[] = await db.query({
      text: `select order_id as id from ${s}orders o where order_id > $1 and workflow like 'billing-%'
          and state in ('paid', 'active', 'trialing') and subject is not null and ${isRetiredSql(s, selling)}
          and not exists (select from ${s}shadow_workflows w where w.workflow = o.workflow and w.ended_at is null)
          and ($2::text is null or exists (select from ${s}findings where kind || '' = $2 and state = 'open' and order_id = any (o.order_id
            || array(select ${accountOfSale} from ${s}fulfillment_effects f where f.order_id = o.order_id and f.effect_type = 'sale')) offset 0))
        order by order_id limit 200`,
      values: [after, problem ?? null],
    })
    const ids = page.map(({ id }) => id)
    after = ids.at(-1)
    const planned = await db.transaction(async (tx) => {
      if (by !== undefined)
        await tx.query({
          text: `select from ${s}orders where order_id = any ($1::text[]) order by order_id for no key update`,
          values: [ids],
        })
      const all = await plan(s, tx, catalogue, ids)
      for (const each of all)
        if (by !== undefined && changesOf(each, lower) !== '') await restate(s, tx, each, lower, by)
      return all
    })
    for (const each of planned) {
      const about = { order: each.order.id, subject: each.order.subject }
      const change = changesOf(each, lower)
      if (change !== '') report.changes.push({ ...about, change })
      if (!lower && each.lowered.length > 0)
        report.not_lowered.push({ ...about, change: each.lowered.join(', ') })
    }
    report.checked += ids.length
  }
}

function changesOf({ raised, lowered }: Restatement, lower: boolean | undefined): string {
  return [...raised, ...(lower ? lowered : [])].join(', ')
}

async function plan(
  s: string,
  tx: Executor,
  catalogue: Catalogue,
  ids: readonly string[],
): Promise<Planned[]> {
  const orders = await readOrders(s, tx, ids)
  const nowMs = await readClock(s, tx)
  const rows = await tx.query<{ id: string; memo: Memo | null }>({
    text: `select k.id, ${memoSql(s, 'k.id collate "C"')} as memo from unnest($1::text[]) k(id)`,
    values: [ids],
  })
  return rows.flatMap(({ id, memo }) => {
    const order = orders.get(id) as OrderLedger
    const record = recordOf(order)
    const ends = order.entitlements.flatMap(({ active, validUntil }) =>
      active ? (validUntil?.getTime() ?? Infinity) : [],
    )
    const endMs = Date.parse(memo?.returned?.at ?? memo?.endsAt ?? '') || Infinity
    const untilMs = ends.length > 0 ? Math.max(...ends) : endMs
    const wanted = record ? entitlementsOfSale(catalogue, '', record) : ofItems(catalogue, memo)
    if (wanted === undefined || untilMs <= nowMs) return []
    const until = Number.isFinite(untilMs) ? new Date(untilMs) : null
    return { order, wanted, until, ...compareEntitlements(order, wanted) }
  })
}

/** Undefined if a product has left the catalogue, because the subscription then keeps what it has. */
function ofItems({ products }: Catalogue, memo: Memo | null): Map<string, number> | undefined {
  const items = memo?.items ?? []
  if (items.length === 0 || items.some(({ product }) => !products.has(product))) return undefined
  return sumEntitlements(
    items.map((item) => ({ entitlements: {}, ...products.get(item.product), ...item })),
  )
}

/** The caller has locked the order. */
async function restate(
  s: string,
  tx: Executor,
  planned: Planned,
  lower: boolean | undefined,
  { reason, actor }: ActReason,
): Promise<void> {
  const { order, wanted, until } = planned
  const subject = order.subject ?? ''
  const quantities = new Map(wanted)
  for (const { entitlement, quantity, stated } of lower ? [] : order.entitlements)
    if (stated) quantities.set(entitlement, Math.max(quantity, wanted.get(entitlement) ?? 0))
  const claims = [...quantities].map(
    ([entitlement, quantity]) =>
      [
        `${subject}\u0000${entitlement}`,
        { subject, entitlement, quantity, validUntil: until },
      ] as const,
  )
  const next = { ...order }
  const { granted, revoked, stated } = stateEntitlements(next, new Map(claims), true, 0n)
  await tx.query({
    text: `with changed as (update ${s}orders set version = version + 1, updated_at = clock_timestamp() where order_id = $1 returning *),
      decided as (
        insert into ${s}ledger_decisions (order_id, workflow, kind, final, from_state, to_state, entitles, reason, actor, evidence)
        select o.order_id, o.workflow, 'moved', false, o.state, o.state, w.entitles, $2, $3, $4::text::jsonb
        from changed o join ${s}workflow_states w using (workflow, state) returning decision_id),
      restated as (
        insert into ${s}entitlements as e (order_id, subject, entitlement, quantity, valid_until, active, stated, granted_by, changed_by)
        select $1, n.subject, n.entitlement, n.quantity, n."validUntil", n.active, n.stated, d.decision_id, d.decision_id
        from jsonb_to_recordset($5::text::jsonb) n(subject text, entitlement text, quantity bigint, "validUntil" timestamptz, active boolean, stated boolean), decided d
        order by n.subject, n.entitlement
        on conflict (order_id, subject, entitlement) do update set quantity = excluded.quantity, valid_until = excluded.valid_until,
          active = excluded.active, stated = excluded.stated, granted_by = case when e.active then e.granted_by else excluded.granted_by end,
          changed_by = excluded.changed_by, version = e.version + 1
        where (e.quantity, e.valid_until, e.stated) is distinct from (excluded.quantity, excluded.valid_until, excluded.stated))
      insert into ${s}entitlement_changes (subject, order_id, decision_id, because)
      select o.subject, $1, d.decision_id, 'repair' from changed o, decided d`,
    values: [
      order.id,
      `${changesOf(planned, lower)}: ${reason}`,
      actor,
      JSON.stringify({ granted, revoked, stated }),
      JSON.stringify(next.entitlements.map(({ grantedBy: _, ...row }) => row)),
    ],
  })
}
