/** Actions ask the provider for a change. Access and credits still follow only the provider's facts. */
import type { BillingActions, CancelFeedback, Change, Command } from '../rules/actions.ts'
import type { When } from '../rules/actions.ts'
import type { Refusal } from '../rules/action-endings.ts'
import { asPlan, isSameItems, itemsOf, targetOf } from '../rules/commands/items.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { actionsOf, perform, refuseUnsupported } from './action-operations.ts'
import type { Action, Prepared } from './action-operations.ts'
import {
  changeFields,
  checkedChange,
  checkedFeedback,
  checkedWhen,
  type PlanChange,
} from './commands/change-request.ts'
import { resolveChange, withCataloguePlan, type Resolved } from './commands/change-target.ts'
import { commandsOf, detailsOf, isOutdated, queuedBehind } from './commands/command-queue.ts'
import { readCommand } from './commands/command-reading.ts'
import type { Reading, SubscriptionRequest } from './commands/command-types.ts'
import { refund, type RefundRequest } from './refunds.ts'
import { checkFields } from './request-fields.ts'
import { checkedSubject, type BillingParts } from './sellers.ts'
import {
  findCancelable,
  findSubscription,
  requireChargeable,
} from './commands/subscription-commands.ts'
import type { Found, SubscriptionChoice } from './commands/subscription-commands.ts'

/** The argument of `billing.resume`. */
export interface ResumeRequest extends SubscriptionChoice {
  /** Identifies this request permanently. Use a request id. */
  readonly key: string
  /** For the audit log. Default: `requested in the app`. */
  readonly reason?: string | undefined
  /** For the audit log. Default: `app`. */
  readonly actor?: string | undefined
}

/** The argument of `billing.cancel`. */
export interface CancelRequest extends ResumeRequest {
  /** Default: `period_end`. */
  readonly when?: When | undefined
  /**
   * The buyer's reason or comment. Only Stripe stores it.
   *
   * It is one of Stripe's cancellation reasons, a comment of up to 500 characters, or
   * `{ reason, comment }`.
   */
  readonly feedback?: string | CancelFeedback | undefined
}

/** The argument of `billing.change`. */
export interface ChangeRequest<Product extends string = string>
  extends ResumeRequest, PlanChange<Product> {}

/**
 * Each action happens once per key. One that the provider cannot do throws
 * `HKL_BILLING_UNSUPPORTED`.
 *
 * Each enters the audit log with its `reason` and `actor`, and `explain` shows it with the order.
 */
export interface Actions<Product extends string = string> {
  /**
   * Changes a subscription's plan, quantity or add-ons. By default that is prorated and invoiced at
   * once.
   *
   * `done` means that the items are the target, the options hold, and no other change is unpaid or
   * scheduled by Hookledger. For a change at the period's end, it means that the next period's
   * items are the target, and no change is unpaid.
   *
   * A change now is refused as `unpaid` while an invoice is past due, a bank debit is under way or
   * a dispute is open, because providers credit unused time whether or not it was paid. So is a
   * downgrade that would credit more than the period's paid invoices, less refunds, lost disputes
   * and earlier credit. In a period that was waived or fully refunded, a downgrade is not prorated.
   * A paused subscription is refused as `paused`, except that Paddle changes it now free of charge.
   *
   * If the card fails on Stripe, the result is `needs_payment`, and the old plan stays. The next
   * change or cancellation voids that invoice. The result is `declined` instead if the change
   * removes an item or withdraws a cancellation. It is also `declined` with a metered item or
   * deferred prorations, because an expired invoice would discard them. A card that demands 3-D
   * Secure gets `needs_payment` despite a metered item, unless the invoice has usage.
   *
   * With a bank debit or a sent invoice on Stripe, the change applies before it is paid. On Lemon
   * Squeezy, it also applies if the card fails, and the paid time then limits the access.
   */
  change(request: ChangeRequest<Product>): Promise<Action>
  /**
   * Cancels a subscription. It refunds nothing.
   *
   * `done` means that the subscription has ended, or that it ends with the plan's period and no
   * failed invoice is retried. Usage and deferred prorations are still billed, unless `losses`
   * lists them. Open invoices stay, because writing off a debt is your decision. A buyer who
   * resumes after the retries were stopped pays in the portal.
   *
   * A cancellation at the period's end applies at once if the subscription is paused, though its
   * paid time keeps its access, or if its renewal has failed and no paid time is left. On Stripe,
   * so does one during a paused collection that `pausedBy` lists, if no paid time is left. A
   * renewal that is still a draft is charged at once, and the subscription ends if that fails. A
   * cancellation now leaves such a draft uncharged, apart from its usage and deferred prorations.
   *
   * A bank debit under way continues. If it fails, Stripe does not retry it, unless it bills only
   * usage or you called `resume` first. Reconciliation reports the usage and deferred prorations
   * that it leaves unpaid.
   *
   * If the subscription renews while the cancellation is pending, the cancellation still applies
   * and `late_cancellation` opens. It also applies if Stripe's key may not write invoices, and
   * `key_refused` then opens. For a subscription that has already ended, the result is `done` if
   * you name it in `subscription`.
   *
   * If a change's invoice or a sent invoice is past due in a paid period, its retries stop, and the
   * paid time remains.
   */
  cancel(request: CancelRequest): Promise<Action>
  /**
   * Undoes a scheduled cancellation.
   *
   * It does not end a pause, because that would bill a new period at once. `done` means that no end
   * is scheduled, and the subscription is not paused.
   */
  resume(request: ResumeRequest): Promise<Action>
  /**
   * Refunds a sale. Its subscription continues.
   *
   * `done` means that the provider has accepted the refund. The call throws `HKL_BILLING_INVALID`
   * above what is left, or during a dispute. Pending refunds count as made, so two operators cannot
   * refund the same money.
   */
  refund(request: RefundRequest): Promise<Action>
}

/** A command that is ready to be recorded, with the table's answer if that can be a refusal. */
export interface Planned extends Found {
  readonly request: SubscriptionRequest
  readonly reading?: Reading
}

/** The fields that every command has. */
export const commandFields: readonly string[] = [
  'subject',
  'subscription',
  'key',
  'reason',
  'actor',
]

/** Creates them. */
export function createActions(parts: BillingParts): Actions {
  return {
    async change(request) {
      checkFields(parts, 'change', request, [...commandFields, ...changeFields])
      const options = checkedChange(request)
      const { product, price, quantity } = request
      const { when, ...more } = options
      // A key of an earlier release keeps its digest.
      const values: unknown[] = [product, price, quantity, when]
      if (Object.keys(more).length > 0) values.push(more)
      return command(parts, 'change', request, values, async () =>
        planChange(parts, await resolveChange(parts, request, options)),
      )
    },
    async cancel(request) {
      checkFields(parts, 'cancel', request, [...commandFields, 'when', 'feedback'])
      const when = checkedWhen(request?.when ?? 'period_end')
      const feedback = checkedFeedback(request?.feedback)
      return command(parts, 'cancel', request, [when], async () => {
        const found = await withCataloguePlan(parts, await findCancelable(parts, request))
        const planned = supported(found, { kind: 'cancel', when, feedback })
        // The attempt reads again and reports a failure, which must not keep the buyer from canceling.
        return withReading(parts, planned).catch(() => planned)
      })
    },
    async resume(request) {
      checkFields(parts, 'resume', request, commandFields)
      return command(parts, 'resume', request, [], async () => {
        const found = await findSubscription(parts, request)
        await requireChargeable(parts, request.subject, found)
        return withReading(parts, supported(found, { kind: 'resume' }))
      })
    },
    refund: (request) => refund(parts, request),
  }
}

function requestOf({ current }: Found, command: Command): SubscriptionRequest {
  const { id: subscription, plan: from, periodEnd, latestSale, itemCount } = current
  const fromItems = itemCount > 1 ? current.items?.map(asPlan) : undefined
  return { subscription, command, from, fromItems, periodEnd, latestSale: latestSale?.id }
}

function supported(found: Found, command: Command): Planned {
  const { seller, current } = found
  refuseUnsupported(seller, actionsOf(seller).cannotUpdate(current, command, false))
  return { ...found, request: requestOf(found, command) }
}

async function withReading(parts: BillingParts, planned: Planned): Promise<Required<Planned>> {
  const { seller, order, current, request } = planned
  const actions = actionsOf(seller)
  const reading = await seller.call((api) =>
    readCommand({ parts, actions, api, order }, request, current),
  )
  const { unbilled, forecast } = reading
  const bills = reading.bills?.map(({ id }) => id)
  return { ...planned, request: { ...request, bills, unbilled, forecast }, reading }
}

/** What a cancellation would do and lose. It writes nothing. */
export async function planCancel(
  parts: BillingParts,
  choice: SubscriptionChoice,
  when: When,
): Promise<Required<Planned>> {
  const found = await withCataloguePlan(parts, await findSubscription(parts, choice))
  return withReading(parts, supported(found, { kind: 'cancel', when }))
}

/** What a change would do and lose, or why it would be refused. It writes nothing. */
async function planChange(parts: BillingParts, resolved: Resolved): Promise<Required<Planned>> {
  const { seller, current, change, named, price, hasCredits, allowLoss, version } = resolved
  const actions = actionsOf(seller)
  const request = { ...requestOf(resolved, change), named, allowLoss, version }
  const planned = await withReading(parts, { ...resolved, request })
  const { command, held, preparations, resumes } = planned.reading
  if (resumes !== undefined)
    refuseUnsupported(seller, actions.cannotUpdate(current, { kind: 'resume' }, false))
  // The table has the answer for a later change of a subscription that is set to cancel.
  const isResumed = resumes === 'before' || change.when === 'period_end'
  const shown = isResumed ? { ...current, ends: 'never' as const } : current
  if (held === undefined || preparations.includes('dropChange'))
    refuseUnsupported(seller, actions.cannotUpdate(shown, command, hasCredits, price))
  return planned
}

/** What `quote` reports of a change. `due` is unknown if the provider has no preview. */
export interface PricedChange {
  readonly reading: Reading
  readonly refusal: Refusal | undefined
  readonly changesItems: boolean
  readonly isBilled: boolean
  readonly due: Awaited<ReturnType<NonNullable<BillingActions['preview']>>> | undefined
}

/** Plans a change, and asks the provider what it would charge now. */
export async function priceChange(parts: BillingParts, resolved: Resolved): Promise<PricedChange> {
  const { seller, current } = resolved
  const { reading } = await planChange(parts, resolved)
  const change = reading.command as Change
  const isRefused = reading.held === undefined || reading.refusal?.code === 'would_lose'
  const refusal = isRefused ? reading.refusal : undefined
  const changesItems = !isSameItems(itemsOf(current), targetOf(change))
  const isCharged = current.status === 'trialing' ? change.endTrial === true : changesItems
  const isNow = !refusal && change.when === 'now'
  const { preview } = actionsOf(seller)
  const due =
    isNow && (isCharged || changesItems)
      ? await seller.call(async (api) => preview?.(api, current, change.to, change))
      : undefined
  return { reading, refusal, changesItems, isBilled: isNow && isCharged, due }
}

const outdated = { code: 'superseded', detail: 'a change with a higher version is recorded' }

/** A command is recorded even if its target holds now, because an earlier one may still be under way. */
function command(
  parts: BillingParts,
  name: Command['kind'],
  given: ResumeRequest,
  values: readonly unknown[],
  plan: () => Promise<Planned>,
): Promise<Action> {
  const subject = checkedSubject(given?.subject)
  const { key, subscription, reason = 'requested in the app', actor = 'app' } = given
  return perform(parts, {
    name,
    key,
    subject,
    arguments: [subscription, ...values],
    by: { reason, actor },
    async prepare() {
      const db = parts.database()
      // A command that ends while this one is planned may be missing from what the plan has read.
      const [start] = await db.query<{ at: string }>({
        text: `select to_json(clock_timestamp()) #>> '{}' as at`,
      })
      const { seller, order, request, reading } = await plan()
      const decide = async (tx: Executor): ReturnType<Prepared['decide']> => {
        const details = detailsOf(request)
        const { version } = request
        if (version !== undefined && (await isOutdated(db.schema, tx, order, version)))
          return { request: { ...request, refusal: outdated }, details }
        const earlier = await commandsOf(db.schema, tx, order, start?.at)
        return { request: queuedBehind(earlier, request, reading), details }
      }
      return { seller, order, decide }
    },
  })
}
