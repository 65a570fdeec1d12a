/**
 * `billing cancel --now` for a subscription that no source can read. It ends the access and the later months' credits in
 * the ledger alone. The app's `billing.cancel` refuses instead, because the old provider would go on charging its buyer.
 */
import { HookledgerError } from '../../base/core/errors.ts'
import { fingerprint } from '../../base/core/fingerprint.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { requireRecordable } from '../../recovery/reconciliation/findings/actions.ts'
import { recordedAction } from '../calls/action-operations.ts'
import { chooseOrder, type SubscriptionChoice } from '../calls/commands/subscription-commands.ts'
import { billingOf, checkedSubject, type BillingParts } from '../calls/sellers.ts'
import { readClock } from '../checks/money/read.ts'
import { mergedSubjectsSql } from '../rules/overview.ts'
import { leftBehindSql } from '../rules/subscription/left-behind.ts'
import { applyBatch, repairTarget, requireDeployed } from './end-subscriptions.ts'
import type { End, Plan } from './subscription-ends.ts'

type LeftBehind = Omit<End, 'until'> & Readonly<Record<'provider' | 'account', string>>

/** Undefined if a source can read the subscription. */
export async function readLeftBehind(
  parts: BillingParts,
  order: string,
  tx: Pick<Executor, 'query'> = parts.database(),
): Promise<LeftBehind | undefined> {
  const { selling } = billingOf(parts.config)
  const [row] = await tx.query<LeftBehind>({
    text: `select order_id as "order", subject, memo, provider, account
      from (${leftBehindSql(parts.database().schema, selling, 'array[$1::text]')}) b`,
    values: [order],
  })
  return row
}

/** Returns the order that this key has ended, or undefined if the cancellation is for a provider to make. */
export async function cancelLeftBehind(
  parts: BillingParts,
  { key, reason, actor, ...choice }: SubscriptionChoice & ActReason & { readonly key: string },
): Promise<string | undefined> {
  const db = parts.database()
  const s = db.schema
  const subject = checkedSubject(choice.subject)
  const digest = fingerprint([key])
  // A repeat must not end the subscription that has since become the only running one.
  const [earlier] = await db.query<{ order: string }>({
    text: `select o.order_id as "order" from ${s}operator_acts a join ${s}orders o on o.order_id = (a.details ->> 'order') collate "C"
      where a.target = any (array(select 'source:' || provider || ':' || provider_account from ${s}sources))
        and a.details ->> 'key_digest' = $2 and o.subject = any (${mergedSubjectsSql(s, '$1::text')})`,
    values: [subject, digest],
  })
  if (earlier !== undefined) return earlier.order
  const order = await chooseOrder(parts, choice, undefined).catch(unlessInvalid)
  if (order === undefined) return undefined
  const found = await readLeftBehind(parts, order)
  if (found === undefined || (await recordedAction(parts, { key, subject })) !== undefined)
    return undefined
  requireRecordable({ reason, actor })
  await parts.registration.ensure()
  await requireDeployed(parts)
  const plan = async (tx: Executor): Promise<Plan> => {
    const locked = await readLeftBehind(parts, order, tx)
    if (locked === undefined) return { ends: [], unfinished: [] }
    await tx.query({ text: `select ${s}end_later_months($1)`, values: [order] })
    const endMs = Math.min(await readClock(s, tx), Date.parse(locked.memo.endsAt ?? '') || Infinity)
    return { ends: [{ ...locked, until: new Date(endMs).toISOString() }], unfinished: [] }
  }
  const { ends } = await applyBatch(
    parts,
    {
      ids: [order],
      plan,
      problem: 'source_removed',
      target: repairTarget(found.provider, found.account),
      action: 'billing cancel',
      details: { order, key_digest: digest },
    },
    { reason, actor },
  )
  return ends[0]?.order
}

/** The ordinary cancellation reports a choice that names no subscription. */
function unlessInvalid(error: unknown): undefined {
  if (error instanceof HookledgerError && error.code === 'HKL_BILLING_INVALID') return undefined
  throw error
}
