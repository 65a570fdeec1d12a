/**
 * `billing sync --problem source_removed` and `--problem refunded_but_running`: gives subscriptions an end in the ledger.
 * It calls no provider and needs no workflow, so no hook runs. Each batch commits by itself, and a repeat continues.
 */
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { keyedPlans } from '../../base/postgres/keyed-plans.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { retry } from '../../base/runtime/retry.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import { requireRecordable } from '../../recovery/reconciliation/findings/actions.ts'
import { inSlices } from '../../recovery/reconciliation/in-slices.ts'
import { invalid } from '../calls/action-operations.ts'
import { billingOf, type BillingParts } from '../calls/sellers.ts'
import type { CommandOptions, Unfinished } from '../import/commands.ts'
import { findNewerCatalogue } from '../rules/context.ts'
import { newestMemoFirst, type EndingProblem } from '../rules/subscription/memo.ts'
import { endingRules, type End, type Plan } from './subscription-ends.ts'

/** What was given an end, or would be. */
export interface EndedSubscriptions {
  readonly applied: boolean
  readonly ending: readonly Pick<End, 'order' | 'subject' | 'until'>[]
  readonly unfinished: readonly Unfinished[]
}

const batchSize = 100

/** The target of a batch's entry in the audit log. Reconciliation finds it once the source is back. */
export function repairTarget(provider: string, account: string): string {
  return `source:${provider}:${account}`
}

export async function endSubscriptions(
  parts: BillingParts,
  { apply: by, source, problem, onProgress }: CommandOptions & { readonly problem: EndingProblem },
): Promise<EndedSubscriptions> {
  const db = parts.database()
  const billing = billingOf(parts.config)
  if (by !== undefined) {
    requireRecordable(by)
    await parts.registration.ensure()
  }
  await requireDeployed(parts)
  const rule = endingRules[problem]
  const groups = await rule.select(db, billing)
  const chosen = groups.filter(({ name, account }) => [undefined, name, account].includes(source))
  if (chosen.length === 0 && groups.length > 0)
    throw invalid(
      `source "${source}" does not have this problem: pass one of ${groups.map(({ name }) => name).join(', ')}`,
    )
  const [ending, unfinished]: [EndedSubscriptions['ending'][number][], Unfinished[]] = [[], []]
  for (const { provider, account, orders } of chosen)
    for (const ids of inSlices(orders, batchSize)) {
      const plan = (tx: Executor): Promise<Plan> => rule.plan(db.schema, tx, billing, ids)
      const batch = { ids, plan, problem, target: repairTarget(provider, account) }
      const done = await (by === undefined ? db.transaction(plan) : applyBatch(parts, batch, by))
      ending.push(...done.ends.map(({ order, subject, until }) => ({ order, subject, until })))
      unfinished.push(...done.unfinished)
      onProgress?.(ending.length)
    }
  return { applied: by !== undefined, ending, unfinished }
}

/** A source that only this configuration lacks must not count as removed. */
export async function requireDeployed(parts: BillingParts): Promise<void> {
  const sales = billingOf(parts.config).providers.map(({ sale }) => sale)
  if ((await findNewerCatalogue(parts.database(), sales)) === 'running')
    throw invalid(
      'a newer catalogue is running, and may have a source that this one lacks: run this command with the deployed configuration',
    )
}

interface Batch {
  readonly ids: readonly string[]
  readonly plan: (tx: Executor) => Promise<Plan>
  readonly problem: EndingProblem
  readonly target: string
  /** For the audit log. Default: `billing sync`. */
  readonly action?: 'billing cancel'
  readonly details?: object
}

/** It plans under the orders' locks, so a decision that has just committed is not overwritten. */
export async function applyBatch(parts: BillingParts, batch: Batch, by: ActReason): Promise<Plan> {
  const db = parts.database()
  const s = db.schema
  const { ids, plan, problem, target, action = 'billing sync' } = batch
  const apply = async (tx: Executor): Promise<Plan> => {
    await tx.query({
      text: `select from ${s}orders where order_id = any ($1::text[]) order by order_id for no key update`,
      values: [ids],
    })
    const planned = await plan(tx)
    const { ends } = planned
    if (ends.length === 0) return planned
    const values = [JSON.stringify(ends.map((each) => withNewMemo(each, problem)))]
    await tx.query({ text: writeSql(s), values: [...values, by.reason, by.actor] })
    await tx.query({
      text: `select ${s}state_usage(n."order", n.subject, false, n.memo -> 'metered') from (
        select * from jsonb_to_recordset($1::text::jsonb) n("order" text, subject text, memo jsonb) order by subject offset 0) n`,
      values,
    })
    const details = { problem, subscriptions: ends.length, ...batch.details }
    await recordAction(s, tx, { action, target, by, details })
    return planned
  }
  const isBusy = (error: unknown): boolean => ['55P03', '40P01'].includes(sqlstateOf(error) ?? '')
  const setup = `set local lock_timeout = 300; ${keyedPlans}`
  return retry(() => db.transaction(apply, { setup }), { when: isBusy, forMs: 15_000 }).catch(
    (cause: unknown) => {
      if (!isBusy(cause)) throw cause
      const message = 'a long transaction holds a subscription: run the command again to continue'
      throw new HookledgerError('HKL_BILLING_UNAVAILABLE', message, { cause })
    },
  )
}

/** Without `terms`, the subscription's next event causes a fetch. */
function withNewMemo({ memo, ...end }: End, problem: EndingProblem): End {
  const { until: endsAt } = end
  const repair = { problem, providerEnd: memo.repair ? memo.repair.providerEnd : memo.endsAt }
  const metered = memo.metered && { ...memo.metered, endsAt }
  return { ...end, memo: { ...memo, endsAt, repair, metered, terms: undefined } }
}

/** The memo keeps the number of the last fetch, so that the next fetch replaces it. No entitlement gets a later end. */
function writeSql(s: string): string {
  const until = `least(e.valid_until, n.until)`
  return `with ends as (select * from jsonb_to_recordset($1::text::jsonb) n("order" text, until timestamptz, memo jsonb)),
    changed as (
      update ${s}orders o set version = version + 1, updated_at = clock_timestamp() from ends n where o.order_id = n."order"
      returning o.order_id, o.workflow, o.state, n.until, n.memo),
    decided as (
      insert into ${s}ledger_decisions (order_id, workflow, kind, final, from_state, to_state, entitles, reason, actor, evidence)
      select n.order_id, n.workflow, 'moved', false, n.state, n.state, w.entitles, 'set to end on ' || (n.memo ->> 'endsAt') || ': ' || $2::text, $3,
        jsonb_build_object('memo', n.memo || jsonb_build_object('afterFetch', (
            select coalesce(d.evidence #>> '{fetch,number}', d.evidence #>> '{memo,afterFetch}') from ${s}ledger_decisions d
            where d.order_id = n.order_id and d.evidence ? 'memo' order by ${newestMemoFirst} limit 1)),
          'stated', (select coalesce(jsonb_object_agg(e.subject || ' ' || e.entitlement,
              jsonb_build_object('quantity', e.quantity, 'valid_until', to_char(${until} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'))), '{}')
            from ${s}entitlements e where e.order_id = n.order_id and e.active))
      from changed n join ${s}workflow_states w using (workflow, state) order by n.order_id returning order_id, decision_id),
    limited as (
      update ${s}entitlements e set valid_until = n.until, changed_by = d.decision_id, version = e.version + 1
      from changed n join decided d using (order_id)
      where e.order_id = n.order_id and e.active and coalesce(e.valid_until, 'infinity') > n.until
      returning e.subject, e.order_id, d.decision_id)
    insert into ${s}entitlement_changes (subject, order_id, decision_id, because)
    select distinct subject, order_id, decision_id, 'repair' from limited`
}
