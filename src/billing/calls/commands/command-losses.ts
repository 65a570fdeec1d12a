/**
 * Reads a subscription's stakes before and after a command, and reports what was lost.
 *
 * An unexpected loss is added to `losses`, and opens `action_differs`. The audit log has the
 * expected losses, and the operation's receipt the final ones. Reconciliation checks paid time and
 * usage once more, also for what buyers do in a portal.
 *
 * These losses can go unnoticed:
 *
 * - On Lemon Squeezy, any discount, because its subscriptions do not name theirs.
 * - On Paddle before a change, a discount if the new price is not in Paddle's catalogue, or a flat
 *   discount also covers an add-on. It is then unknown whether the discount would still apply in
 *   full.
 * - On Paddle afterwards, a discount that stays attached but covers no item, or is in its last
 *   period. Paddle does not document whether it detaches such a discount.
 * - On Polar, a limited discount during a trial, or if meters have their own cycle, because Polar
 *   does not say when its duration ends.
 * - Outside Stripe, usage on unpaid invoices, which is not compared afterwards.
 * - After a crash in an action that had waited behind another, all but the losses on unpaid
 *   invoices.
 */
import type { Command, CurrentBill, CurrentSubscription } from '../../rules/actions.ts'
import type { Ending } from '../../rules/action-endings.ts'
import type { Loss, LossKind } from '../../rules/actions.ts'
import type { UnbilledChange } from '../../rules/action-endings.ts'
import { clockOffsetSql } from '../../rules/clock.ts'
import { isOver } from '../../rules/commands/conditions.ts'
import { itemsOf } from '../../rules/commands/items.ts'
import {
  expectedLosses,
  hasBilledUsage,
  lossesAsFields,
  lossRefusal,
  lostBetween,
} from '../../rules/commands/losses.ts'
import { smallAmount, stakesOf, withEarlier, type Stakes } from '../../rules/commands/losses.ts'
import { ruleOf } from '../../rules/commands/rules.ts'
import { finding } from '../../rules/finding-kinds.ts'
import { openFinding, type Attempt } from '../action-attempt.ts'
import type { Forecast, Reader, Reading, SubscriptionRequest } from './command-types.ts'

/** Adds the forecast to the reading of a command that still has something to send. */
export async function withForecast(
  reader: Reader,
  request: SubscriptionRequest,
  reading: Reading,
): Promise<Reading> {
  const { current, held, preparations, resumes, fate } = reading
  const isComplete = held !== undefined && preparations.length === 0 && resumes === undefined
  if (isComplete || reading.refusal !== undefined || isOver(current)) return reading
  const stakes = await readStakes(reader, current, request.command, reading.bills)
  const shown = resumes === undefined ? current : { ...current, ends: 'never' as const }
  const forfeitsOf = (sent: Command): readonly LossKind[] =>
    reader.actions.forfeits?.(shown, sent) ?? []
  let { command } = reading
  const forfeits = [
    ...(held ? [] : forfeitsOf(command)),
    ...(fate === 'lost' ? (['schedule'] as const) : []),
  ]
  if (command.kind === 'change' && command.coupon !== undefined) {
    const added = command.coupon
    const hidden = stakes.discounts.filter(({ inherited, coupon }) => inherited && coupon !== added)
    if (hidden.some(({ inherited }) => inherited === 'fixed')) forfeits.push('discount')
    else command = { ...command, keptCoupons: hidden.map(({ coupon }) => coupon) }
  }
  const named = [...ruleOf(command).names, ...(fate === 'own' ? (['schedule'] as const) : [])]
  // A charge that is deferred now is lost too, if the scheduled end bills none.
  const { listFrom = 0, listTo = 0, share = 0 } = reading.unbilled ?? {}
  const isNeverBilled =
    share > 0 &&
    current.status === 'active' &&
    current.ends === 'period_end' &&
    resumes === undefined &&
    forfeitsOf({ kind: 'cancel', when: 'period_end' }).includes('proration')
  if (isNeverBilled) forfeits.push('proration')
  const atStake = isNeverBilled ? { ...stakes, deferred: [(listTo - listFrom) * share] } : stakes
  const losses = expectedLosses(atStake, command, forfeits).filter(
    ({ kind }) => !named.includes(kind),
  )
  const result = { ...reading, command, losses, forecast: { stakes, losses, named } }
  if (command.kind !== 'change') return result
  const keepsUsageLater = !forfeitsOf({ ...command, when: 'period_end' }).includes('usage')
  return { ...result, refusal: lossRefusal(losses, request.allowLoss ?? [], keepsUsageLater) }
}

/** The forecast before the next request. It keeps what the command's earlier requests have already removed. */
export function nextForecast(
  earlier: Forecast | undefined,
  { forecast, held }: Reading,
): Forecast | undefined {
  if (forecast === undefined || (held !== undefined && earlier !== undefined)) return earlier
  const { losses = [], named = [] } = (forecast.stakes.schedule === undefined && earlier) || {}
  return {
    stakes: withEarlier(forecast.stakes, earlier?.stakes),
    losses: [...forecast.losses, ...losses.filter(({ kind }) => kind === 'schedule')],
    named: [...forecast.named, ...named.filter((kind) => kind === 'schedule')],
  }
}

/** Compares the forecast with the result, opens the findings, and returns the losses for the receipt. */
export async function settleLosses(
  attempt: Attempt,
  { command }: SubscriptionRequest,
  { stakes: before, losses: expected, named }: Forecast,
  { current, bills: fetched }: Reading,
  { status }: Ending,
): Promise<Loss[]> {
  const { operation } = attempt
  const hasCharges = before.metered.length + before.owed.length + (before.deferred?.length ?? 0) > 0
  const bills =
    hasCharges && before.bills ? (fetched ?? (await readBills(attempt, current))) : undefined
  const after = await readStakes(attempt, current, command, bills)
  const isPaid = status !== 'needs_payment'
  // Only a change that succeeds names the loss of billing's own schedule.
  const seen = lostBetween(before, after, command)
    .filter(({ kind }) => !isPaid || !named.includes(kind))
    .filter(({ kind, bill }) => kind !== 'usage' || bill || !attempt.actions.defersUsage)
  const announced = expected.filter(
    ({ kind, bill }) => bill === undefined && !(kind === 'usage' && hasBilledUsage(before, after)),
  )
  const further = seen.filter(
    ({ kind, bill }) => bill !== undefined || !announced.some((each) => each.kind === kind),
  )
  const surprises = further.filter(({ kind, bill }) =>
    bill === undefined ? !named.includes(kind) : command.kind !== 'cancel',
  )
  const losses = [...announced, ...further]
  // Reconciliation reports the prorations on an abandoned invoice, and closes that finding if it is paid.
  const money = losses.filter(
    (each) =>
      (each.kind === 'usage' || (each.kind === 'proration' && !each.bill)) &&
      !surprises.includes(each),
  )
  const about = `operation:${operation}:losses`
  const figures = (of: readonly Loss[]): Record<string, string> => ({
    operation,
    action: command.kind,
    ...lossesAsFields(of),
  })
  if (surprises.length > 0)
    await openFinding(attempt, finding('action_differs', about, figures(surprises)))
  // A scheduled change has lost nothing yet, and can be withdrawn. Reconciliation reports what its renewal leaves out.
  if (money.length > 0 && !(command.kind === 'change' && command.when === 'period_end')) {
    const draft = finding('money_forfeited', about, figures(money))
    // Units without a price count as nothing here. Reconciliation prices them, and alerts if they matter.
    const total = money.reduce((sum, { amount = 0 }) => sum + amount, 0)
    await openFinding(attempt, total < smallAmount ? { ...draft, severity: 'low' } : draft)
  }
  return losses
}

/** Undefined if the provider refuses, because a key that may not read bills must still be able to cancel. */
export function readBills(
  reader: Reader,
  current: CurrentSubscription,
): Promise<readonly CurrentBill[] | undefined> {
  return unlessRefused(reader, reader.actions.bills?.(reader.api, current, false))
}

/** Undefined if the provider refuses the request. */
export async function unlessRefused<T>(
  { actions }: Reader,
  read: Promise<T> | undefined,
): Promise<T | undefined> {
  return read?.catch((cause: unknown) => {
    if (actions.failureOf(cause) !== 'refused') throw cause
    return undefined
  })
}

async function readStakes(
  reader: Reader,
  current: CurrentSubscription,
  command: Command,
  bills: readonly CurrentBill[] | undefined,
): Promise<Stakes> {
  const { parts, actions, api, order } = reader
  const db = parts.database()
  const s = db.schema
  const [row] = await db.query<{ offsetMs: number; units: Record<string, number> | null }>({
    text: `select ${clockOffsetSql(s)} as "offsetMs", (
        select jsonb_object_agg(i.price, (select coalesce(sum(p.billable), 0) from ${s}usage_periods p
          where p.order_id = i.order_id and p.meter = i.meter and p.ends_at > ${s}billing_time()))
        from ${s}usage_items i where i.order_id = $1) as units`,
    values: [order],
  })
  // The table follows the provider's events, so it can still have a price that was just replaced.
  const isPresent = ([id]: [string, number]): boolean =>
    current.items === undefined || itemsOf(current).some(({ price }) => price === id)
  const addsCoupon = command.kind === 'change' && command.coupon !== undefined
  return stakesOf(current, {
    nowMs: Date.now() + (row?.offsetMs ?? 0),
    bills,
    units: new Map(Object.entries(row?.units ?? {}).filter(isPresent)),
    deferred: bills && (await readDeferred(reader, current, command, bills)),
    discounts: await unlessRefused(reader, actions.discounts?.(api, current, addsCoupon)),
  })
}

async function readDeferred(
  reader: Reader,
  current: CurrentSubscription,
  command: Command,
  [newest]: readonly CurrentBill[],
): Promise<readonly number[] | undefined> {
  const { actions, api } = reader
  if (current.ends === 'ended' || current.status === 'trialing') return []
  if (actions.deferred !== undefined) return unlessRefused(reader, actions.deferred(api, current))
  const changes = await unbilledSince(reader, newest?.id)
  if (changes.length === 0 && command.kind === 'cancel' && command.when === 'now')
    return (await unlessRefused(reader, actions.deferredInPortal?.(api, current))) ?? []
  return changes.map(
    ({ listFrom, listTo, share }, at) => (listTo - (changes[at - 1]?.listTo ?? listFrom)) * share,
  )
}

/** Billing's own changes since this bill that made no bill. */
export async function unbilledSince(
  { parts, order }: Reader,
  bill = '',
): Promise<UnbilledChange[]> {
  const db = parts.database()
  const rows = await db.query<{ receipt: UnbilledChange }>({
    text: `select receipt from ${db.schema}outbox_operations
      where order_id = $1 and name = 'change' and receipt ->> 'afterBill' = $2 order by sequence`,
    values: [order, bill],
  })
  return rows.map(({ receipt }) => receipt)
}
