/** Actions ask the provider for a change. Access and credits still follow only the provider's facts. */
import { isSamePlan, type Command, type Plan, type When } from '../../billing/actions.ts'
import type { Executor } from '../../postgres/executor.ts'
import { currencyOf } from './prices.ts'
import type { SubscriptionRequest } from './action-destinations.ts'
import {
  actionsOf,
  invalid,
  perform,
  refuseUnsupported,
  unsupported,
  type Action,
  type Prepared,
} from './action-operations.ts'
import { refund, type RefundRequest } from './refunds.ts'
import { checkedSubject, type BillingParts } from './sellers.ts'
import { findSubscription, requireChargeable, resolveChange } from './subscription-commands.ts'
import type { Found, PlanChange, SubscriptionChoice } from './subscription-commands.ts'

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
}

/** The argument of `billing.change`. */
export interface ChangeRequest<Product extends string = string>
  extends ResumeRequest, PlanChange<Product> {
  /** Default: `now`. */
  readonly when?: When | undefined
}

/** Each action happens once per key. One that the provider cannot do throws `HKL_BILLING_UNSUPPORTED`. */
export interface Actions<Product extends string = string> {
  /** Changes a subscription's product, price or quantity. A change now is prorated and invoiced at once. */
  change(request: ChangeRequest<Product>): Promise<Action>
  /** What `change` would charge now, in minor units. It writes nothing. */
  previewChange(
    request: PlanChange<Product>,
  ): Promise<{ readonly amount: number; readonly currency: string }>
  /** Cancels a subscription. It refunds nothing. */
  cancel(request: CancelRequest): Promise<Action>
  /** Undoes a scheduled cancellation. */
  resume(request: ResumeRequest): Promise<Action>
  /** Refunds a sale. Its subscription continues. */
  refund(request: RefundRequest): Promise<Action>
}

/** Creates them. */
export function createActions(parts: BillingParts): Actions {
  return {
    async change(request) {
      const when = checkedWhen(request?.when ?? 'now')
      const { product, price, quantity } = request ?? {}
      return command(parts, 'change', request, [product, price, quantity, when], () =>
        resolveChange(parts, request, when),
      )
    },
    async previewChange(request) {
      checkedSubject(request?.subject)
      const { seller, current, command, price } = await resolveChange(parts, request, 'now')
      const { preview } = actionsOf(seller)
      if (preview === undefined)
        throw unsupported(seller, 'the provider has no preview: show billing.prices instead')
      const due = isSamePlan(current.plan, command.to)
        ? { ...price, amount: 0 }
        : await seller.call((api) => preview(api, current, command.to))
      return { amount: due.amount, currency: currencyOf(due) }
    },
    async cancel(request) {
      const when = checkedWhen(request?.when ?? 'period_end')
      return command(parts, 'cancel', request, [when], async () =>
        supported(await findSubscription(parts, request), { kind: 'cancel', when }),
      )
    },
    resume: async (request) =>
      command(parts, 'resume', request, [], async () => {
        const found = await findSubscription(parts, request)
        await requireChargeable(parts, request.subject, found)
        return supported(found, { kind: 'resume' })
      }),
    refund: (request) => refund(parts, request),
  }
}

function checkedWhen(when: unknown): When {
  if (when === 'now' || when === 'period_end') return when
  throw invalid("when must be 'now' or 'period_end'")
}

function supported(found: Found, command: Command): Found & { readonly command: Command } {
  const { seller, current } = found
  refuseUnsupported(seller, actionsOf(seller).cannotUpdate(current, command, false))
  return { ...found, command }
}

/** A command is recorded even if its target holds now, because an earlier one may still be under way. */
function command(
  parts: BillingParts,
  name: Command['kind'],
  given: ResumeRequest & PlanChange,
  values: readonly unknown[],
  resolve: () => Promise<Found & { readonly command: Command }>,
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
      const { seller, order, current, command } = await resolve()
      const { id, plan: from, periodEnd } = current
      const latestSale = current.latestSale?.id
      const request: SubscriptionRequest = {
        subscription: id,
        command,
        from,
        periodEnd,
        latestSale,
      }
      const details = {
        ...('when' in command && { when: command.when }),
        ...('to' in command && command.to),
      }
      const decide = async (tx: Executor): ReturnType<Prepared['decide']> => {
        const open = await openChanges(parts.database().schema, tx, order)
        const follows = open.filter((earlier) => mayFollow(command, given, earlier))
        return { request: { ...request, follows }, details }
      }
      return { seller, order, decide }
    },
  })
}

function openChanges(s: string, tx: Executor, order: string): Promise<Plan[]> {
  return tx.query<Plan>({
    text: `select a.details ->> 'price' as price, (a.details ->> 'quantity')::float8 as quantity
      from ${s}operator_acts a join ${s}outbox_operations p on p.operation_id = (a.details ->> 'operation')::uuid
      where a.target = 'order:' || $1::text and a.act = 'billing change' and p.finished_at is null`,
    values: [order],
  })
}

/** A change must not undo a part of an earlier one that its request did not name. Some providers change one part at a time. */
function mayFollow(command: Command, asked: PlanChange, earlier: Plan): boolean {
  if (command.kind !== 'change') return true
  if (command.when !== 'now') return false
  if (earlier.price !== command.to.price)
    return earlier.quantity === command.to.quantity && (asked.product ?? asked.price) !== undefined
  return earlier.quantity === command.to.quantity || asked.quantity !== undefined
}
