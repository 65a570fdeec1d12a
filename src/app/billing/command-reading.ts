/** Tests a command's postcondition and reads the table, with only the requests that its cell depends on. */
import type { BillingActions, Change, Command, CurrentBill } from '../../billing/actions.ts'
import type {
  CurrentPrice,
  CurrentSubscription,
  Ending,
  Loss,
  Plan,
} from '../../billing/actions.ts'
import type { Preparation, Refusal, Step, UnbilledChange } from '../../billing/actions.ts'
import { clockOffsetSql } from '../../billing/clock.ts'
import * as conditions from '../../billing/commands/conditions.ts'
import { isSameInterval, isSameItems, itemsOf, narrowed } from '../../billing/commands/items.ts'
import { nextItemsOf, targetOf, type Named } from '../../billing/commands/items.ts'
import { decide, type Intent, type Standing } from '../../billing/commands/table.ts'
import { billingOf, type BillingParts } from './sellers.ts'

/** A command, and the state in which it was given. */
export interface SubscriptionRequest {
  readonly subscription: string
  readonly command: Command
  readonly from: Plan
  /** All items, if there were several. */
  readonly fromItems?: readonly Plan[] | undefined
  /** The changes that were still under way, and that this command may follow. */
  readonly follows?: readonly (Plan & Pick<Change, 'items'>)[]
  readonly named?: Named | undefined
  readonly periodEnd: string | undefined
  readonly latestSale: string | undefined
  /** The ids of its bills. */
  readonly bills?: readonly string[] | undefined
  /** For its receipt. */
  readonly unbilled?: UnbilledChange | undefined
  /** True if it was set to cancel at the period's end. */
  readonly wasEnding?: boolean | undefined
  readonly isBehindCancellation?: boolean | undefined
  /** The table's answer at that time. It is the command's result. */
  readonly refusal?: Refusal | undefined
}

/** A provider's client, and billing's configuration and clock. */
export interface Reader {
  readonly parts: Pick<BillingParts, 'config' | 'database'>
  readonly actions: BillingActions
  readonly api: unknown
  readonly order: string
}

/** What a command needs in the subscription's present state. */
export interface Reading {
  readonly current: CurrentSubscription
  /** The command as the adapter gets it. */
  readonly command: Command
  /** Set if that command needs no call. The two fields below may still ask for one. */
  readonly held: Ending | undefined
  readonly preparations: readonly Preparation[]
  /** Set if a change has yet to withdraw the cancellation. */
  readonly resumes: BillingActions['resumes']
  readonly refusal?: Refusal | undefined
  readonly losses?: readonly Loss[] | undefined
  readonly bills?: readonly CurrentBill[] | undefined
  readonly unbilled?: UnbilledChange | undefined
  readonly price?: CurrentPrice | undefined
  /** True if a worker of 0.3.0 would send something else. */
  readonly isNew: boolean
}

/** Once the provider has accepted the command, only its result is of interest. */
export async function readCommand(
  reader: Reader,
  request: SubscriptionRequest,
  current: CurrentSubscription,
  isAccepted = false,
): Promise<Reading> {
  const { command } = request
  if (command.kind === 'change') return readChange(reader, request, command, current, isAccepted)
  const { actions, api } = reader
  const { ends } = current
  const intent = command.kind === 'cancel' && command.when === 'now' ? 'end' : command.kind
  const bills =
    intent === 'cancel' && ends !== 'ended' ? await actions.bills?.(api, current, false) : undefined
  const standing = standingOf(reader, current, bills, intent)
  const { refusal, steps } = cellsOf(reader, current, standing, intent)
  const when = intent === 'end' || steps.includes('endNow') ? 'now' : 'period_end'
  const holds =
    intent === 'resume' ? ends === 'never' && !refusal : ends === 'ended' || ends === when
  // The invoice of an earlier period can be retried beside a paid one.
  const stops =
    when === 'period_end' &&
    bills?.some(({ willRetry }) => willRetry) &&
    actions.supports?.includes('stopRetries')
  const others = steps.filter(isPreparation).filter((step) => step !== 'stopRetries')
  return {
    current,
    command: intent === 'resume' ? command : { kind: 'cancel', when },
    held: holds ? { status: 'done' } : undefined,
    preparations: stops ? [...others, 'stopRetries'] : others,
    resumes: undefined,
    refusal,
    isNew: refusal !== undefined,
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
  const { change, current } = narrowed(asked, request.named, fetched)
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
  const isNarrowed = change !== asked || current !== fetched
  const reading = { current: fetched, command, held, resumes, isNew: isNarrowed }
  if (isAccepted || held?.status === 'needs_payment') return { ...reading, preparations: [] }

  const isKeep = isKept && command.endTrial !== true
  const price = isKeep ? undefined : ((await actions.price(api, change.to.price)) ?? undefined)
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
  const harm = held ? undefined : actions.refuses?.(shown, { ...sent, step }, price)
  return {
    ...{ ...reading, bills, unbilled, price },
    command: { ...sent, step },
    preparations: steps.filter(isPreparation),
    refusal: refusal ?? (harm === undefined ? undefined : { code: 'provider', detail: harm }),
    isNew: isNarrowed || refusal !== undefined || harm !== undefined || steps.length > 0,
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
  if (change.when === 'period_end')
    return isSameItems(nextItemsOf(current), target) ? { status: 'done' } : undefined
  const { resume, endTrial, coupon } = change
  const isInvoiced =
    unpaid !== undefined &&
    isSameItems(unpaid.items ?? [unpaid.plan], target) &&
    (unpaid.endsTrial === true) === endTrial &&
    (coupon === undefined || unpaid.coupons?.includes(coupon))
  if (isInvoiced && resume !== true) return { status: 'needs_payment', invoice: unpaid.invoice }
  // Without the step, asking for the present plan is what withdraws a scheduled change.
  const withdraws = scheduled && !supports.includes('dropChange') && isSameItems(fromItems, target)
  const isMissing = withdraws || endTrial || coupon !== undefined
  return !isMissing && isSameItems(itemsOf(current), target) ? { status: 'done' } : undefined
}

interface Weighed {
  readonly intent: Intent
  readonly standing: Standing
  readonly bills?: readonly CurrentBill[] | undefined
  readonly unbilled?: UnbilledChange | undefined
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
  const isUnbilled = change.prorate !== undefined && actions.preview === undefined
  const share = change.prorate === 'none' ? 0 : costs.unused
  const unbilled =
    isUnbilled && afterBill !== undefined && listFrom !== null && listTo !== null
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

async function unbilledSince({ parts, order }: Reader, bill = ''): Promise<UnbilledChange[]> {
  const db = parts.database()
  const rows = await db.query<{ receipt: UnbilledChange }>({
    text: `select receipt from ${db.schema}outbox_operations
      where order_id = $1 and name = 'change' and receipt ->> 'afterBill' = $2 order by sequence`,
    values: [order, bill],
  })
  return rows.map(({ receipt }) => receipt)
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
        id === price?.id || typeof amount === 'number' ? price : await actions.price(api, id)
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
