/** Tests a command's postcondition and reads the table, with only the requests that its cell depends on. */
import type { BillingActions, Change, CurrentBill } from '../../rules/actions.ts'
import type { CurrentPrice, CurrentSubscription, Plan } from '../../rules/actions.ts'
import type { Ending } from '../../rules/action-endings.ts'
import type { Preparation, Step } from '../../rules/actions.ts'
import { clockOffsetSql } from '../../rules/clock.ts'
import * as conditions from '../../rules/commands/conditions.ts'
import { isSameInterval, isSameItems, itemsOf, narrowed } from '../../rules/commands/items.ts'
import { isCutShort, targetOf } from '../../rules/commands/items.ts'
import { ruleOf } from '../../rules/commands/rules.ts'
import { decide, type Intent, type Standing } from '../../rules/commands/table.ts'
import { readBills, unbilledSince, withForecast } from './command-losses.ts'
import { scheduleFate } from './command-schedule.ts'
import type { Reader, Reading, SubscriptionRequest } from './command-types.ts'
import { billingOf } from '../sellers.ts'

/** Once the provider has accepted the command, only its result is of interest. */
export async function readCommand(
  reader: Reader,
  request: SubscriptionRequest,
  current: CurrentSubscription,
  isAccepted = false,
): Promise<Reading> {
  const { command } = request
  const reading =
    command.kind === 'change'
      ? await readChange(reader, request, command, current, isAccepted)
      : await readCancelOrResume(reader, request, current, isAccepted)
  return isAccepted ? reading : withForecast(reader, request, reading)
}

async function readCancelOrResume(
  reader: Reader,
  { command: asked, forecast }: SubscriptionRequest,
  current: CurrentSubscription,
  isAccepted: boolean,
): Promise<Reading> {
  const { actions, api } = reader
  const intent = asked.kind === 'resume' ? 'resume' : asked.when === 'now' ? 'end' : 'cancel'
  const hasEnded = current.ends === 'ended'
  const can = (step: Step): boolean => actions.supports?.includes(step) === true
  // The final invoice of an earlier end is not this command's business.
  const hasFinalBill = can('collect') && (isAccepted || forecast !== undefined)
  let bills: readonly CurrentBill[] | undefined
  if (intent === 'cancel' && !hasEnded) bills = await actions.bills?.(api, current, false)
  else if (intent !== 'resume' && (!hasEnded || hasFinalBill))
    bills = await readBills(reader, current)
  const standing = standingOf(reader, current, bills, intent)
  const { refusal, steps } = cellsOf(reader, current, standing, intent)
  const isNow = intent === 'end' || steps.includes('endNow')
  const command = isNow ? { ...asked, when: 'now' as const } : asked
  const mustMoveEnd = intent === 'cancel' && !isAccepted && isCutShort(current)
  const holds = ruleOf(command).holds(current, command) && !refusal && !mustMoveEnd
  // An end now would abandon a draft's usage. Otherwise the renewal's payment decides whether any time is paid.
  const collects = bills?.some(
    (bill) =>
      bill.isUnattempted &&
      (hasEnded || (isNow ? bill.hasArrears : bill.reason === 'period' && !isAccepted)),
  )
  // The invoice of an earlier period can be retried beside a paid one.
  const stops = !isNow && bills?.some(({ willRetry }) => willRetry)
  const preparations: Preparation[] = steps
    .filter(isPreparation)
    .filter((step) => step !== 'stopRetries')
  const collection = isNow && !hasEnded ? 'collectArrears' : 'collect'
  if (collects && can(collection)) preparations.push(collection)
  if (stops && can('stopRetries')) preparations.push('stopRetries')
  return {
    ...{ current, command, preparations, refusal, bills },
    held: holds ? { status: 'done' } : undefined,
    resumes: undefined,
  }
}

async function readChange(
  reader: Reader,
  request: SubscriptionRequest,
  asked: Change,
  fetched: CurrentSubscription,
  isAccepted: boolean,
): Promise<Reading> {
  const { actions, api } = reader
  const { from, fromItems = [from], named } = request
  const fate = await scheduleFate(reader, request, asked, fetched)
  const isPresent = isSameItems(itemsOf(fetched), targetOf(asked))
  const isHidden = fate === 'kept' && (asked.when === 'now' || isPresent)
  const dropsLast = actions.keepsSchedule === true && fate !== undefined && !isHidden
  // A change that has applied, and has yet to drop the schedule, only looks like a confirmation.
  const hasApplied = dropsLast && isPresent && !isSameItems(fromItems, targetOf(asked))
  const visible = isHidden ? { ...fetched, scheduled: undefined } : fetched
  const { change, current } = narrowed(asked, hasApplied ? undefined : named, visible)
  const isKept = isSameItems(itemsOf(current), targetOf(change))
  const when = isKept ? 'now' : change.when
  const order = when === 'period_end' ? 'before' : (actions.resumes ?? 'after')
  const resumes = change.resume === true && current.ends !== 'never' ? order : undefined
  const command: Change = {
    ...change,
    when,
    items: change.items ?? (current.itemCount > 1 ? [change.to] : undefined),
    resume: resumes === 'with',
    endTrial: change.endTrial === true && current.status === 'trialing',
    // A coupon for one invoice is gone once the change has used it.
    coupon:
      isAccepted || current.coupons?.includes(change.coupon ?? '') ? undefined : change.coupon,
  }
  const held = heldBy(actions, request, command, current)
  const keepsSchedule = fate === 'kept' || (fate !== undefined && current.scheduled === undefined)
  const reading = { current: fetched, command, held, resumes, fate, keepsSchedule }
  if (isAccepted || held?.status === 'needs_payment') {
    const mayDrop =
      fate === 'own' ||
      request.allowLoss?.includes('schedule') ||
      request.forecast?.named.includes('schedule')
    const drops = dropsLast && mayDrop && when === 'now' && current.scheduled !== undefined
    return { ...reading, preparations: drops ? ['dropChange'] : [] }
  }

  const isKeep = isKept && command.endTrial !== true
  const price = isKeep
    ? undefined
    : ((await actions.price(api, change.to.price, false, current.currency)) ?? undefined)
  const isNewInterval = price !== undefined && !isSameInterval(price.interval, current.interval)
  const sent = { ...command, isNewInterval }
  const plain = isKeep ? 'keep' : when === 'period_end' ? 'later' : undefined
  const { intent, standing, bills, unbilled } = plain
    ? ({ intent: plain, standing: standingOf(reader, current, [], plain) } as Weighed)
    : await weigh(reader, current, sent, price)
  // Only a cancellation at the period's end can be restored if the change is then refused.
  const isResumable = resumes === 'before' && current.ends === 'period_end'
  const shown = isResumable ? { ...current, ends: 'never' as const } : current
  const { refusal, steps } = cellsOf(reader, shown, standing, intent)
  const step = steps.find((each) => each === 'noCredit' || each === 'noCharge')
  const resumed = resumes === undefined ? current : { ...current, ends: 'never' as const }
  const harm = held ? undefined : actions.refuses?.(resumed, { ...sent, step }, price)
  return {
    ...{ ...reading, bills, unbilled, price },
    command: { ...sent, step },
    preparations: steps
      .filter(isPreparation)
      .filter((each) => each !== 'dropChange' || !dropsLast || held),
    refusal: refusal ?? (harm === undefined ? undefined : { code: 'provider', detail: harm }),
  }
}

/** The postcondition of a change, without the parts that other requests bring about. */
function heldBy(
  { supports = [] }: BillingActions,
  { from, fromItems = [from] }: SubscriptionRequest,
  change: Change,
  current: CurrentSubscription,
): Ending | undefined {
  const { unpaid, scheduled, ends } = current
  const target = targetOf(change)
  if (ends === 'ended') return undefined
  const done = ruleOf(change).holds(current, change) ? ({ status: 'done' } as const) : undefined
  if (change.when === 'period_end') return done
  const { resume, endTrial, coupon } = change
  const isInvoiced =
    unpaid !== undefined &&
    isSameItems(unpaid.items ?? [unpaid.plan], target) &&
    (unpaid.endsTrial === true) === endTrial &&
    (coupon === undefined || unpaid.coupons?.includes(coupon))
  if (isInvoiced && resume !== true) return { status: 'needs_payment', invoice: unpaid.invoice }
  // Without the step, asking for the present plan is what withdraws a scheduled change.
  const withdraws = scheduled && !supports.includes('dropChange') && isSameItems(fromItems, target)
  return withdraws ? undefined : done
}

interface Weighed extends Pick<Reading, 'bills' | 'unbilled'> {
  readonly intent: Intent
  readonly standing: Standing
}

/** Whether a change now raises or lowers, and whether the period's money covers its credit. */
async function weigh(
  reader: Reader,
  current: CurrentSubscription,
  change: Change,
  price: CurrentPrice | undefined,
): Promise<Weighed> {
  const { actions, api } = reader
  const bills = await actions.bills?.(api, current, true)
  const standing = standingOf(reader, current, bills, 'raise')
  if (change.endTrial === true || current.status === undefined)
    return { intent: 'raise', standing, bills }
  const costs = await costsOf(reader, current, change, price)
  const { from: listFrom, to: listTo } = costs
  const afterBill = bills?.[0]?.id
  const isUnbilled =
    change.prorate !== undefined &&
    (actions.preview === undefined || actions.deferred === undefined)
  // A period whose money went back is lowered without proration.
  const isWaived = standing === 'unfunded' && conditions.lowers(costs)
  const share = change.prorate === 'none' || isWaived ? 0 : costs.unused
  const unbilled =
    (isUnbilled || isWaived) && afterBill !== undefined && listFrom !== null && listTo !== null
      ? { afterBill, listFrom, listTo, share }
      : undefined
  if (!conditions.lowers(costs)) return { intent: 'raise', standing, bills, unbilled }
  const lower = { intent: 'lower', standing, bills, unbilled } as const
  const givesCredit = current.status !== 'trialing' && change.prorate !== 'none'
  if (standing !== 'paid' || bills === undefined || !givesCredit) return lower
  const kept = Math.max(0, conditions.moneyKept(bills))
  const underfunded = { ...lower, standing: 'underfunded' } as const
  if (actions.preview === undefined) {
    const earlier = await unbilledSince(reader, afterBill)
    return conditions.estimatedCredit(costs, bills, earlier) > kept ? underfunded : lower
  }
  const { least, most } = conditions.creditRange(costs, bills)
  // Earlier credit that waits for the next invoice may be in no bill, and small steps would add up.
  const mayAddUp = change.prorate !== undefined || bills.some(({ returned = 0 }) => returned > 0)
  if (most <= kept && !mayAddUp) return lower
  const now = { ...change, prorate: undefined }
  const previewed = await actions.preview(api, current, change.to, now).catch((cause: unknown) => {
    if (most > kept || actions.failureOf(cause) !== 'refused') throw cause
    return undefined
  })
  const { credit = least } = previewed ?? {}
  return credit > kept ? underfunded : lower
}

async function costsOf(
  { actions, api, parts }: Reader,
  current: CurrentSubscription,
  change: Change,
  price: CurrentPrice | undefined,
): Promise<conditions.Costs> {
  const [present, target] = [itemsOf(current), targetOf(change)]
  // Unchanged items cancel out, so a tiered one does not make the whole cost unknown.
  const costOf = async (
    items: readonly Plan[],
    others: readonly Plan[],
  ): Promise<number | null> => {
    let sum = 0
    for (const { price: id, quantity } of items) {
      if (quantity === 0) continue
      let amount = id === price?.id ? price.amount : present.find((o) => o.price === id)?.amount
      const whole =
        id === price?.id || typeof amount === 'number'
          ? price
          : await actions.price(api, id, false, current.currency)
      amount ??= whole?.amount ?? null
      const cost = amount === null ? whole?.costOf?.(quantity) : amount * quantity
      if (cost !== undefined) sum += cost
      else if (!others.some((o) => o.price === id && o.quantity === quantity)) return null
    }
    return sum
  }
  const db = parts.database()
  const [clock] = await db.query<{ ms: number }>({
    text: `select ${clockOffsetSql(db.schema)} as ms`,
  })
  const end = Date.parse(current.periodEnd ?? '')
  const left = (end - Date.now() - (clock?.ms ?? 0)) / (end - Date.parse(current.periodStart ?? ''))
  return {
    from: await costOf(present, target),
    to: await costOf(target, present),
    isNewInterval: change.isNewInterval === true,
    unused: left > 0 && left < 1 ? left : 1,
  }
}

function standingOf(
  { parts }: Reader,
  current: CurrentSubscription,
  bills: readonly CurrentBill[] = [],
  intent: Intent,
): Standing {
  const { pausedBy } = billingOf(parts.config).catalogue
  return conditions.standingOf(current, bills, { pausedBy, isCancel: intent === 'cancel' })
}

/** An adapter that reports no status knows no steps either, and is not refused for lacking one. */
function cellsOf(
  { actions }: Reader,
  current: CurrentSubscription,
  standing: Standing,
  intent: Intent,
): ReturnType<typeof decide> {
  const shown = current.status === undefined ? { ...current, unpaid: undefined } : current
  return decide([standing, ...conditions.furtherConditions(shown)], intent, actions.supports ?? [])
}

function isPreparation(step: Step): step is Preparation {
  return step !== 'noCredit' && step !== 'noCharge' && step !== 'endNow'
}
