/** Announces the sales that a provider's events complete, and handles those announcements. */
import { PermanentError, RetryAfter } from '../../../core/errors.ts'
import { lazily } from '../../../runtime/load.ts'
import { NotYet, type FollowUps } from '../../../workflow/built-in.ts'
import { skip, type Decision } from '../../../workflow/decision.ts'
import { withExtras, type Extras } from '../../../workflow/extras.ts'
import { finding } from '../../../workflow/finding-kinds.ts'
import { RecordsError } from '../../../workflow/records.ts'
import { name, notOurs } from '../../../workflow/resolution.ts'
import type { AnyEvent, AnyHandler, DecideInput } from '../../../workflow/workflow.ts'
import { otherAccount } from '../route/accounts.ts'
import { fetchedEvent, paymentJson } from '../route/read-report.ts'
import { tagKey } from '../options/options.ts'
import type { Payments, ProviderPayment } from '../options/payments.ts'
import { appNames, capturedName, saleName } from '../route/find-order.ts'
import { createsFromMs, type OrdersSetup } from '../options/setup.ts'
import { announcedEvent, saleEvents, type Announcement, type SaleParts } from './events.ts'
import { withoutTakenPayments } from './taken-payments.ts'

const { fetchReturns, fetchSale, judgeSale } = lazily(() => import('./fetch.ts'))

/** The event types whose decisions record that a configuration with `creates` made them. */
export function followedTypes({ saleTypes = [], returns }: Payments): string[] {
  return [...saleTypes, ...(returns?.types ?? [])]
}

/** The provider's event is not claimed, because billing or a handler may need it. */
export function announcer(setup: OrdersSetup): FollowUps {
  const { sources, options } = setup
  const prefixes = appNames(options).map((app) => `${app}:`)
  const isCovered = (source: Parameters<FollowUps['of']>[0]): boolean =>
    options.accounts === true || otherAccount(sources, source) === undefined
  const isInTime = (at: Date | null): boolean =>
    (at?.getTime() ?? Date.now()) >= createsFromMs(setup)
  return {
    types: new Set([...sources.values()].flatMap(({ payments }) => followedTypes(payments))),
    // The next configuration may have `accounts` or an earlier `createsFrom`, and must then find the others.
    marks: options.creates && ((source, at) => isCovered(source) && isInTime(at)),
    of(source, { body, occurredAt }) {
      if (!isCovered(source)) return undefined
      const notice = sources.get(source.name ?? '')?.payments.saleOf?.(body)
      if (notice == null) return undefined
      const { id: object, payment, metadata, receiptAmount } = notice
      const tag = metadata[tagKey]
      if (!tag)
        return isInTime(occurredAt) ? announcedEvent({ object, payment }, occurredAt) : undefined
      // An event that names its payment pays the tagged order itself.
      const prefix = prefixes.find((each) => tag.startsWith(each))
      if (prefix === undefined || payment !== undefined || notice.isFree) return undefined
      return announcedEvent({ object, tagged: tag.slice(prefix.length), receiptAmount }, occurredAt)
    },
  }
}

/** A fetch needs an order's id, so an announcement has a placeholder that it never opens. */
export function announcementHandler(setup: OrdersSetup): AnyHandler {
  const { creates, fetchSale: fetches } = setup.options
  const order: AnyHandler['order'] = ({ event }) => {
    if (!event.synthetic) return notOurs('only Hookledger makes this type')
    const { object, payment, order, tagged } = bodyOf(event)
    // Reconciliation replays it once a configuration has the option again.
    if (!creates && tagged === undefined && !(fetches && order !== undefined))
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
      decide: ({ effects }: DecideInput) =>
        effects.length > 0 ? skip('the order already has this sale') : undefined,
    },
    gather: ({ event, signal }) => gatherSale(setup, event, signal),
    lookup: (sql, inputs) =>
      Promise.all(
        inputs.map(async ({ sourceId, fetched }) =>
          fetched === undefined
            ? undefined
            : withoutTakenPayments(sql, sourceId, fetched as SaleParts),
        ),
      ),
    decide: ({
      evidence,
      context,
    }: {
      readonly evidence: SaleParts
      readonly context?: SaleParts
    }) => decideFetched(context ?? evidence),
  }
}

function decideFetched(fetched: SaleParts): Decision {
  const { reason, isGone, uncounted, returned = [] } = fetched
  if (isGone) throw new PermanentError(reason)
  const returns = returned.map((each) => fetchedEvent(each as ProviderPayment))
  return unopened(reason, {
    followUps: [...saleEvents(fetched), ...returns].map((event) => ({ event })),
    findings: uncounted
      ? [finding('payment_without_order', `sale:${uncounted.sale}`, uncounted)]
      : [],
  })
}

/** How long Stripe keeps an event. A younger one that is missing points to the wrong key. */
const eventLifeMs = 30 * 86_400_000

function notFound(event: AnyEvent): SaleParts {
  const { object: id, isLate, isReturn } = bodyOf(event)
  if (!isLate || Date.now() - Number(event.occurredAt ?? event.receivedAt) < eventLifeMs)
    throw new RecordsError(
      'garbage',
      `the provider does not know ${id}: check that the API key is of the account that sent the event`,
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
  const { object: id, order, isLate, isReturn } = bodyOf(event)
  const account = otherAccount(setup.sources, event.source)
  const wanted = { source: event.source.name ?? '', account, id }
  if (isReturn) return (await fetchReturns(setup, wanted, signal)) ?? notFound(event)
  const found = await fetchSale(setup, wanted, signal)
  if (found === null) return notFound(event)
  if (order === undefined)
    return found === 'unpaid'
      ? { reason: 'the sale is not complete, and a later event announces it', parts: [] }
      : judgeSale(setup, found, event.occurredAt, isLate)
  // A checkout completes a moment after its payment.
  if (found === 'unpaid') throw new RetryAfter(1000)
  const parts = [{ command: { order, action: 'review' }, occasion: event['id'] }]
  return { reason: `order ${order} needs its sale`, sale: paymentJson(found.sale), parts }
}

/** A checkout's receipt does not name its payment, but it has the same amount and is paid within this time. */
const receiptMs = 120_000

/** Without the options for sales nothing is fetched, so a tagged invoice cannot be counted. It is reported instead. */
function reportingHandler({ rows, rowWaitMs }: OrdersSetup): Pick<AnyHandler, 'lookup' | 'decide'> {
  return {
    async lookup(sql, inputs) {
      await rows.shape(sql)
      const ids = inputs.map(({ event }) => rows.canonical(bodyOf(event).tagged ?? ''))
      const found = await rows.read(sql, ids)
      const paid = await sql.query<{ order_id: string; amount: string; ms: string | null }>({
        text: `select p.order_id, p.amount::text, (select min(c.data ->> 'madeMs') from ${sql.schema}fulfillment_effects c
            where c.order_id = p.order_id and c.effect_type = 'captured' and c.data ->> 'payment' = p.payment_id) as ms
          from ${sql.schema}ledger_payments p where p.order_id = any ($1::text[])`,
        values: [ids],
      })
      return inputs.map(({ event }, index) => {
        const id = ids[index] ?? ''
        const state = found.get(id)?.state
        const own = paid.filter((each) => each.order_id === id)
        const isReceipt = own.some(
          ({ amount, ms }) =>
            amount === bodyOf(event).receiptAmount &&
            Math.abs(Number(ms) - Number(event.occurredAt ?? event.receivedAt)) <= receiptMs,
        )
        return {
          isSettled:
            isReceipt ||
            state === 'paid' ||
            state === 'external' ||
            (own.length > 0 && state !== 'open'),
        }
      })
    },
    decide({ event, context }: DecideInput & { readonly context?: { isSettled: boolean } }) {
      const { object, tagged = '' } = bodyOf(event)
      if (context?.isSettled === true) return unopened('the order was paid in another way')
      // The invoice may be the receipt of a checkout whose own event is still under way.
      const leftMs = event.receivedAt.getTime() + rowWaitMs - Date.now()
      if (leftMs > 0) throw new NotYet(`waits for a payment of order ${tagged}`, leftMs)
      const reason =
        'a paid invoice has the tag, but its payment does not: settle the row yourself, and set orders.fetchSale to count such payments'
      const figures = { row: tagged, sale: object, reason }
      return unopened(reason, {
        findings: [finding('payment_without_order', `sale:${object}`, figures)],
      })
    },
  }
}

function bodyOf(event: AnyEvent): Announcement {
  return event as unknown as Announcement
}

export function unopened(reason: string, extras: Extras = {}): Decision {
  return withExtras(skip(reason), { ...extras, unopened: true })
}
