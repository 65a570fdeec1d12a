/** Gives a decision the facts and the row that follow from a sale. Pure. */
import { skip, type Decision } from '../../../engine/workflow/decision.ts'
import { extrasOf, withExtras } from '../../../engine/workflow/define/extras.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import type { LedgerPayment } from '../../../engine/workflow/order.ts'
import type { OrderInput } from '../decide/decide.ts'
import type { Report } from '../route/read-report.ts'
import { OrderFacts } from '../facts/order-facts.ts'
import type { AppRows } from '../rows/app-rows.ts'
import { firstHold } from './doubts.ts'
import { unopened, type Terms } from './events.ts'
import { rowOf } from './row.ts'

export function decideWithSale(
  rows: AppRows,
  given: OrderInput,
  report: Report,
  decide: (input: OrderInput) => Decision,
): Decision {
  const input = awaitingSiblings(given, report)
  const { event, order, context } = input
  const { terms, payment, account } = report
  if (!rows.derives || context === undefined) return decide(input)
  const { sourceId: source } = context
  const facts = new OrderFacts(
    input.payments as readonly LedgerPayment[],
    input.effects,
    input.context?.sameSources,
  )
  const isNew =
    terms !== undefined && facts.last('sale') === undefined && facts.payments.length === 0
  // Holding it would let a stranger's refund reach `changed`.
  if (terms?.isForeign || (terms && context.row?.payers?.includes(source) === false)) {
    if (!isNew) return skip('the order already has this sale')
    const reason = `${terms.isForeign ? 'creates' : 'the row'} names another account`
    const figures = {
      sale: order.id,
      payment: payment?.id ?? null,
      account: event.source.account,
      reason,
    }
    const draft = finding('foreign_account', `sale:${source}:${order.id}`, figures)
    return unopened(reason, { findings: [{ ...draft, source: 'app' }] })
  }
  if (isNew) {
    const { total, currency, payments, credit, ids } = terms
    const optional = { ...(account && { account }), ...(credit && { credit }), ...ids }
    facts.append('sale', { source, total, currency, payments, ...optional })
    const hold = firstHold(terms, context)
    if (hold !== undefined) facts.append('hold', hold)
  }
  // The derived row counts as settled while the sale is fulfilled, so a delivery by hand is taken back first.
  if (report.command?.action === 'undelivered' && context.answeredUntilMs === undefined)
    facts.reverseHandDelivery()
  const adds = payment?.status === 'paid' && !facts.payment({ source, payment: payment.id })
  const row = rowOf(rows, order.id, facts, context.row, facts.payments.length + Number(adds))
  const decision = decide({ ...input, facts, context: { ...context, row } })
  if (terms === undefined) return decision
  if (!wasFulfilledBare(input, terms, payment?.id) && !isOtherSale(facts, terms)) return decision
  const extras = extrasOf(decision)
  const flag = { kind: 'fulfilled_without_items', figures: { sale: terms.order } }
  return withExtras(decision, { ...extras, flags: [...(extras?.flags ?? []), flag], source: 'app' })
}

/**
 * Until the last payment of a tagged invoice is recorded, the others count as installments. Otherwise the row would be
 * held for a moment, and a `changed` that refunds held orders would return the first payment.
 */
function awaitingSiblings(input: OrderInput, { together = [], payment }: Report): OrderInput {
  const { context, payments } = input
  const isAwaited = (id: string): boolean =>
    id !== payment?.id && payments.every((each) => each.id !== id)
  return context?.row && together.some(isAwaited)
    ? { ...input, context: { ...context, row: { ...context.row, installments: true } } }
    : input
}

/**
 * A payment that is seen before its checkout or invoice becomes an order of its own, and the whole sale later joins
 * that order. If the order is still held, `accept` fetches the whole sale. Otherwise `fulfill` has run without it.
 */
function wasFulfilledBare(
  { order, effects }: OrderInput,
  terms: Terms,
  payment: string | undefined,
): boolean {
  const has = (type: string): boolean => effects.some((each) => each.type === type)
  return order.id === payment && terms.order !== payment && has('sale') && has('fulfillment')
}

/**
 * Two sales can share a payment, as when a checkout's is attached to an invoice. The second is usually held as an order
 * of its own. If both were fetched before either had an order, the payment has led it to the first one's.
 */
function isOtherSale(facts: OrderFacts, { names }: Terms): boolean {
  const { checkout, invoice } = facts.last('sale') ?? {}
  const isOwn = names.some((id) => id === checkout || id === invoice)
  return names.length > 0 && (checkout ?? invoice) != null && !isOwn
}
