/** Reads what an event reports about a payment, and makes the events of fetches and commands. */
import { hash } from 'node:crypto'
import { PermanentError } from '../../../base/core/errors.ts'
import { money, type Money } from '../../../base/core/money.ts'
import { keyText } from '../../../engine/workflow/fold/checked-text.ts'
import type { MadeEvent } from '../../../engine/workflow/provider-reads/records.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import type { FactData, PaymentKey } from '../facts/fact-data.ts'
import type { Payments, ProviderPayment } from '../options/payments.ts'
import type { Asked } from '../requests/facts.ts'
import { madeEvent, type Terms } from '../sales/events.ts'
import { sum } from '../facts/amounts.ts'
import type { Sale } from '../options/sale.ts'

/** A payment as it was fetched or listed. */
export const fetchedType = 'hookledger.payment'
/** A command from reconciliation or a repair. */
export const commandType = 'hookledger.order'

/** `review` decides the order again from its present row, and `undelivered` takes back a delivery by hand. The others are repairs. */
export interface Command {
  readonly order: string
  readonly action:
    | 'review'
    | 'accept'
    | 'delivered'
    | 'undelivered'
    | 'restore'
    | 'refund'
    | 'retry'
  /** The request of the repair `retry`. */
  readonly retry?: Asked
  /** Times of payments that were held for a move of the database which lost nothing. */
  readonly notLost?: readonly number[]
  /** The refund of a repair. */
  readonly request?: PaymentKey & { readonly key: string; readonly amount: string }
  /** The same, from a plan file that has no request. */
  readonly refund?: FactData['refundRequest']
  /** The key of a request whose operations had ended when this command was made. */
  readonly follows?: string
  /** Beside `follows`: its payment could not be fetched. */
  readonly isUnread?: true
  /** The key of a request that was not planned when this command was made. */
  readonly waits?: string
  /** Beside `follows` or `waits`: that request is at least this many days old. */
  readonly days?: number
  /** `autoCapture` may try a refused capture again. */
  readonly retries?: true
}

/** What one event holds. */
export interface Report {
  readonly payment: ProviderPayment | null
  readonly command?: Command | undefined
  /** Set for the event of a sale that creates its order. */
  readonly terms?: Terms | undefined
  /** The ids of all payments that a tagged invoice has for this row, if it has several. Each has its own event. */
  readonly together?: readonly string[] | undefined
  /** The checkout and invoice that the event names, whether it creates their order or not. */
  readonly saleIds?: readonly string[] | undefined
  /** Whether `fulfill` can get the sale without a fetch. */
  readonly hasSale?: boolean
  readonly items?: Pick<FactData['fulfillment'], 'itemsTotal' | 'itemsOf'> | undefined
  /** It is the payment's state when the event was stored, not a webhook that may be out of date. */
  readonly isFetched: boolean
  /** The row does not name the payment's account, so what is left of the report runs no hook. */
  readonly isForeign?: boolean
  /** The merchant's account that it came from. Undefined for the source's own. */
  readonly account?: string | undefined
}

/** A delivery cannot pose as one of Hookledger's own events, because it is never synthetic. */
export function readReport(
  event: AnyEvent,
  payments: Payments | undefined,
  isOwn: boolean,
): Report {
  if (isOwn && !event.synthetic) return { payment: null, isFetched: false }
  const read = isOwn
    ? (event['payment'] as ProviderPayment | undefined)
    : payments?.read(event as never)
  const saleIds = isOwn
    ? [event['saleId'], (event['sale'] as Partial<Sale> | undefined)?.checkout]
    : [payments?.saleOf?.(event)?.id]
  return {
    payment: read == null ? null : checkedPayment(read),
    command: isOwn ? (event['command'] as Command | undefined) : undefined,
    terms: isOwn ? (event['terms'] as Terms | undefined) : undefined,
    together: isOwn ? (event['together'] as string[] | undefined) : undefined,
    saleIds: saleIds.filter((id) => typeof id === 'string'),
    hasSale: isOwn && event['sale'] !== undefined,
    items: isOwn
      ? ((event['items'] as Report['items']) ?? itemsOf(event['sale'] as Partial<Sale> | undefined))
      : undefined,
    isFetched: isOwn || (event.synthetic && String(event['id']).startsWith('object:')),
  }
}

/** The provider's ids by which an owner could name what this event reports. */
export function idsOf({ payment, terms, saleIds }: Report): string[] {
  return [payment?.id ?? [], payment?.replaces ?? [], terms?.names ?? [], saleIds ?? []].flat()
}

/** A stored sale has its amounts as text. A repair's event has only this result, because its plan must not hold a sale. */
export function itemsOf({
  id = '',
  items = [],
  checkout,
  invoice,
}: Partial<Sale> = {}): Report['items'] {
  if (items.length === 0 && !checkout && !invoice) return undefined
  return { itemsOf: id, itemsTotal: String(sum(items.map(({ total }) => BigInt(total.amount)))) }
}

/** The same facts give the same id, so they are stored once. */
export function fetchedEvent(payment: ProviderPayment): MadeEvent {
  const body = { payment: paymentJson(payment) }
  return hashedEvent(fetchedType, `object:payment:${payment.id.slice(0, 60)}`, body)
}

/** `occasion` distinguishes repetitions of a command. `payment` is recorded in the same decision. */
export function commandEvent(
  command: Command,
  occasion: string,
  payment?: ProviderPayment,
): MadeEvent {
  const body = { command, occasion, ...(payment && { payment: paymentJson(payment) }) }
  return hashedEvent(commandType, command.action, body)
}

function hashedEvent(type: string, prefix: string, body: object): MadeEvent {
  const eventId = `${prefix.toWellFormed()}:${hash('sha256', JSON.stringify(body)).slice(0, 24)}`
  return madeEvent(type, eventId, null, body)
}

/** A form that can be stored, and that {@link checkedPayment} reads back. */
export function paymentJson(payment: ProviderPayment): Record<string, unknown> {
  const text = JSON.stringify(payment, (_, value: unknown) =>
    typeof value === 'bigint' ? String(value) : value,
  )
  return JSON.parse(text) as Record<string, unknown>
}

/** Validates a source's translation. @throws PermanentError naming the field */
export function checkedPayment(given: ProviderPayment): ProviderPayment {
  if (given instanceof Promise) throw new PermanentError('payments.read must be synchronous')
  const { metadata, attempt, status, amount, paidAt, refunds, disputes } = given
  return {
    id: keyText(given.id, "payment's id"),
    metadata: metadata ?? undefined,
    ...(given.followsCheckout === true && { followsCheckout: true }),
    attempt: attempt == null ? undefined : keyText(attempt, "payment's attempt"),
    status:
      status == null
        ? undefined
        : oneOf('payment', status, ['open', 'processing', 'paid', 'failed']),
    amount: status === 'paid' ? amountOf('paid payment', amount) : undefined,
    paidAt: dateOf('paidAt', paidAt),
    createdAt: dateOf('createdAt', given.createdAt),
    ...stageOf(given),
    refunds: (refunds ?? []).map((each) => ({
      id: keyText(each.id, "refund's id"),
      amount: amountOf('refund', each.amount),
      status: oneOf('refund', each.status, ['pending', 'succeeded', 'failed']),
      operationId: typeof each.operationId === 'string' ? each.operationId : undefined,
      createdAt: dateOf('refunds.createdAt', each.createdAt),
      canceled: each.canceled === true || undefined,
      reversal: each.reversal === true || undefined,
      duplicate: each.duplicate === true || undefined,
    })),
    disputes: (disputes ?? []).map((each) => ({
      id: keyText(each.id, "dispute's id"),
      status: oneOf('dispute', each.status, ['open', 'won', 'lost']),
      amount: optionalAmount('dispute', each.amount),
      refunded: optionalAmount("dispute's refund", each.refunded),
      restored: optionalAmount('restored reversal', each.restored),
      dueAt: dateOf('disputes.dueAt', each.dueAt),
    })),
  }
}

/** Each of these members has a meaning only beside some statuses. */
function stageOf(given: ProviderPayment): Omit<ProviderPayment, 'id'> {
  const { status, authorized, canceled, replaces, capturable } = given
  if (replaces != null && !Array.isArray(replaces))
    throw new PermanentError("a payment's replaces must be a list of ids")
  const approved = (status === 'open' && given.approved === true) || undefined
  const canReserve = status === 'processing' || status === 'paid'
  return {
    authorized: canReserve ? optionalAmount('reservation', authorized) : undefined,
    captured: optionalAmount('captured part', given.captured),
    expiresAt: dateOf('expiresAt', given.expiresAt),
    part: optionalAmount('partial capture', given.part),
    released: optionalAmount('released part', given.released),
    unrefundable: optionalAmount('part that cannot be refunded', given.unrefundable),
    canceled: (status === 'failed' && canceled === true) || undefined,
    replaces: replaces?.map((id) => keyText(id, 'id of a replaced payment')),
    approved,
    capturable: approved && optionalAmount('capturable approval', capturable),
  }
}

function dateOf(member: string, given: Date | undefined): Date | undefined {
  const date = given == null ? undefined : new Date(given)
  if (Number.isNaN(date?.getTime()))
    throw new PermanentError(`a payment's ${member} must be a Date`)
  return date
}

function optionalAmount(what: string, given: Money | undefined): Money | undefined {
  return given == null ? undefined : amountOf(what, given)
}

export function hasReturns({ refunds = [], disputes = [] }: ProviderPayment): boolean {
  return refunds.length + disputes.length > 0
}

function amountOf(what: string, given: Money | undefined): Money {
  if (given?.amount == null)
    throw new PermanentError(`a ${what} needs an amount: use money(minorUnits, currency)`)
  const checked = money(given.amount, given.currency)
  if (checked.amount < 0n) throw new PermanentError(`the amount of a ${what} cannot be negative`)
  return checked
}

function oneOf<Status extends string>(
  what: string,
  status: Status,
  known: readonly NoInfer<Status>[],
): Status {
  if (known.includes(status)) return status
  throw new PermanentError(
    `a ${what}'s status is "${String(status).slice(0, 40)}": translate it to one of ${known.join(', ')}`,
  )
}
