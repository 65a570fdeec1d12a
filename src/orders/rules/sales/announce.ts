/** Announces the sales that a provider's events complete, and handles those announcements. */
import { coded } from '../../../base/core/failure-codes.ts'
import { RetryAfter } from '../../../base/core/errors.ts'
import { priority } from '../../../base/core/priority.ts'
import type { FollowUp, FollowUps } from '../../../engine/workflow/define/built-in.ts'
import { skip } from '../../../engine/workflow/decision.ts'
import { RecordsError } from '../../../engine/workflow/provider-reads/records.ts'
import { name, notOurs } from '../../../engine/workflow/route/resolution.ts'
import type { AnyEvent, AnyHandler, DecideInput } from '../../../engine/workflow/workflow.ts'
import { otherAccount } from '../route/accounts.ts'
import { holderOf } from '../route/former-names.ts'
import { paymentJson } from '../route/read-report.ts'
import { tagKey } from '../options/options.ts'
import type { Payments } from '../options/payments.ts'
import { appNames, capturedName, saleName } from '../route/find-order.ts'
import { createsFromMs, type OrdersSetup } from '../options/setup.ts'
import { compareFetched, decideFetched, type Compared } from './decide-fetched.ts'
import { announcedEvent, bodyOf, type SaleParts } from './events.ts'
import { reportingHandler } from './tagged-invoices.ts'
import { sharedFetch } from './shared-fetch.ts'
import { partsOf } from './verdict.ts'
import { fetchReturns, fetchSale } from './fetch.ts'
import { saleOfRow } from './sale-of-row.ts'
import { judgeSale } from './judge.ts'

/** The event types whose decisions record that a configuration with `creates` made them. */
export function followedTypes({ saleTypes = [], returns }: Payments): string[] {
  return [...saleTypes, ...(returns?.types ?? [])]
}

/** The provider's event is not claimed, because billing or a handler may need it. */
export function announcer(setup: OrdersSetup): FollowUps {
  const { sources, options } = setup
  const prefixes = appNames(options).map((app) => `${app}:`)
  const isCovered = (source: Parameters<FollowUps['of']>[0], body?: unknown): boolean =>
    options.accounts === true || otherAccount(sources, source, body) === undefined
  const isInTime = (at: Date | null): boolean =>
    (at?.getTime() ?? Date.now()) >= createsFromMs(setup)
  return {
    types: new Set([...sources.values()].flatMap(({ payments }) => followedTypes(payments))),
    // The next configuration may have `accounts` or an earlier `createsFrom`, and must then find the others.
    marks: options.creates && ((source, at) => isCovered(source) && isInTime(at)),
    of(source, { body, occurredAt }, late) {
      if (!isCovered(source, body)) return undefined
      const notice = sources.get(source.name ?? '')?.payments.saleOf?.(body)
      if (notice == null) return undefined
      const { id: object, payment, metadata, receiptAmount, usedCredit } = notice
      const tag = metadata[tagKey]
      // `idOf` or a trial's checkout may name a row. Its own id leaves the sale to a later `creates`.
      if (
        !tag &&
        !options.creates &&
        options.fetchSale &&
        receiptAmount !== undefined &&
        !notice.isFree
      )
        return announcedEvent(
          { object, forRows: true, receiptAmount, usedCredit },
          occurredAt,
          'rows',
        )
      if (!tag) {
        if (!isInTime(occurredAt)) return undefined
        const event = announcedEvent({ object, payment, ...(late && { isLate: true }) }, occurredAt)
        return { ...event, unless: orderWithSale(object, payment) }
      }
      // An event that names its payment pays the tagged order itself.
      const prefix = prefixes.find((each) => tag.startsWith(each))
      if (prefix === undefined || payment !== undefined || notice.isFree) return undefined
      const tagged = tag.slice(prefix.length)
      return announcedEvent({ object, tagged, receiptAmount, usedCredit }, occurredAt)
    },
  }
}

/** A fetch needs an order's id, so an announcement has a placeholder that it never opens. */
export function announcementHandler(setup: OrdersSetup, version: string): AnyHandler {
  const { creates, fetchSale: fetches } = setup.options
  const order: AnyHandler['order'] = ({ event }) => {
    if (!event.synthetic) return notOurs('only Hookledger makes this type')
    const { object, payment, order, tagged, forRows } = bodyOf(event)
    // Reconciliation replays it once a configuration has the option again.
    if (!creates && tagged === undefined && !(fetches && (order !== undefined || forRows)))
      return notOurs('orders.creates or fetchSale is not set')
    const opens = `sale:${object}`
    if (order !== undefined) return { kind: 'order', id: opens }
    const known = payment === undefined ? name(saleName, object) : name(capturedName, payment)
    return { kind: 'wait', names: [known], precedence: { rank: 'first', opens } }
  }
  if (!creates && !fetches) return { isInternal: true, order, ...reportingHandler(setup) }
  return {
    isInternal: true,
    order,
    shortcut: {
      applies: () => true,
      decide: (input: DecideInput) =>
        hasSale(input) ? skip('the order already has this sale') : undefined,
    },
    gather: ({ event, signal }) => gatherSale(setup, event, signal),
    lookup: (sql, inputs, purpose) => compareFetched({ ...setup, version }, sql, inputs, purpose),
    decide: ({
      event,
      evidence,
      context,
    }: {
      readonly event: AnyEvent
      readonly evidence: SaleParts
      readonly context?: Compared
    }) => decideFetched(setup, event, context ?? evidence),
  }
}

/**
 * A checkout is still fetched if only its payment has led to the order. That payment may have been seen without it,
 * or attached to an invoice, and `creates` has then not been asked about the checkout.
 */
function hasSale({ event, order, effects }: DecideInput): boolean {
  const { object, payment = object } = bodyOf(event)
  return effects.length > 0 && (object === payment || object === order.id)
}

/** The order for which `hasSale` would skip the announcement, so that the second event of a checkout stores none. */
function orderWithSale(object: string, payment: string | undefined): FollowUp['unless'] {
  // A malformed id is left to routing, where it fails only its own event.
  if (payment === undefined || !/^\w+$/.test(payment)) return undefined
  return { kind: capturedName, value: payment, orderId: object === payment ? null : object }
}

/** How long Stripe keeps an event. A younger one that is missing points to the wrong key. */
const eventLifeMs = 30 * 86_400_000

function notFound(event: AnyEvent): SaleParts {
  const { object: id, isLate, isReturn } = bodyOf(event)
  if (!isLate || Date.now() - Number(event.occurredAt ?? event.receivedAt) < eventLifeMs)
    throw coded(
      'other_account',
      new RecordsError(
        'garbage',
        `the provider does not know ${id}: check that the API key is of the account that sent the event`,
      ),
    )
  const action = isReturn
    ? 'run hookledger reconcile --from with a time before its refund or dispute began'
    : 'if its sale was not delivered, call orders.confirm for it'
  return { reason: `the provider no longer has event ${id}: ${action}`, isGone: true, parts: [] }
}

async function gatherSale(
  setup: OrdersSetup,
  event: AnyEvent,
  signal: AbortSignal,
): Promise<SaleParts> {
  const { object: id, payment, order, isReturn } = bodyOf(event)
  const account = otherAccount(setup.sources, event.source)
  const wanted = { source: await holderOf(setup, event.source, id, signal), account, id }
  if (isReturn) return (await fetchReturns(setup, wanted, signal)) ?? notFound(event)
  // A buyer who waits on the success page goes first at the provider's rate limit.
  const fetch = () => fetchSale(setup, { ...wanted, priority: priority.change }, signal)
  const sharing = {
    key: `${wanted.source} ${account} ${payment}`,
    object: id,
    receivedAt: event.receivedAt,
  }
  const found = await (payment === undefined ? fetch() : sharedFetch(setup, sharing, signal, fetch))
  if (found === null) return notFound(event)
  if (order === undefined) {
    const verdict = await judgeSale(setup, found, event.occurredAt, bodyOf(event))
    const judged = partsOf(verdict, setup.options)
    return typeof found === 'string' ? judged : { ...judged, createdMs: found.createdAt.getTime() }
  }
  // A checkout completes a moment after its payment.
  if (typeof found === 'string') throw new RetryAfter(1000)
  const parts = [{ command: { order, action: 'review' }, occasion: event['id'] }]
  const sale = paymentJson(await saleOfRow(setup, order, found, signal))
  return { reason: `order ${order} needs its sale`, sale, parts }
}
