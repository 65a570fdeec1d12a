/**
 * A sale whose delivery has failed is not delivered by a retry once its money is going back. It is recorded without
 * items, and gets them if the refund fails or the dispute is won. Pure.
 */
import {
  hasWithheldEffect,
  withheldEffect,
  type RetryInput,
} from '../../../engine/workflow/define/built-in.ts'
import type { Effect } from '../../../engine/workflow/order.ts'
import type { DecideInput } from '../../../engine/workflow/workflow.ts'
import type { Catalogue } from '../catalogue.ts'
import type { BillingContext } from '../context.ts'
import type { SaleFacts } from '../facts.ts'
import { commandOf } from '../routing.ts'
import { addReturns } from './add-returns.ts'
import { SaleChanges } from './changes.ts'
import { standingOfSale, type SaleRecord } from './record.ts'
import { isReturned } from './skipped-paid.ts'

export type RetryStep = 'withhold' | 'resume'

interface RetriedSale extends DecideInput {
  readonly context?: BillingContext | undefined
  readonly facts: SaleFacts
  readonly retry?: RetryInput
}

/** Undefined for an ordinary decision. An answer and a command have rules of their own. */
export function retryStep(
  catalogue: Catalogue,
  input: RetriedSale,
  record: SaleRecord,
  isNew: boolean,
): RetryStep | undefined {
  const { retry, context, event, effects, order } = input
  if (retry === undefined || context?.answer != null || commandOf(event) !== undefined)
    return undefined
  const after = structuredClone(record)
  addReturns(new SaleChanges(catalogue, after), input, undefined, false)
  if (retry.isReturned || isGoingBack(catalogue, after, [...effects, ...pendingNotes(input)]))
    return isNew ? 'withhold' : undefined
  // Until the sale has one of these, its refund is still pending.
  const hasReturns = after.refunds.size + after.cumulative.size + after.disputes.size > 0
  const wasWithheld = hasWithheldEffect(effects) && record.items.length === 0
  return wasWithheld && hasReturns && order.subject !== null ? 'resume' : undefined
}

/** Whether a refund has failed or a dispute has ended, and none is open. Without that, a withheld sale's refund is pending. */
export function isReturnUndone({ refunds, disputes }: SaleRecord): boolean {
  if (disputes.values().some(({ status }) => status === 'open')) return false
  return disputes.size > 0 || refunds.values().some(({ failed }) => failed)
}

type Note = Pick<Effect, 'type' | 'reference' | 'data'>

const pendingPrefix = 'pending:'

/** A record does not show pending refunds, so a withheld sale notes each in an effect. */
export function notesOfWithheld(
  input: RetriedSale,
  record: SaleRecord,
  step: RetryStep | undefined,
): Note[] {
  const isWithheld = step === 'withhold' || hasWithheldEffect(input.effects)
  return isWithheld && record.items.length === 0 ? pendingNotes(input) : []
}

/** The event's pending refunds that have no note yet. */
function pendingNotes({ facts, effects }: RetriedSale): Note[] {
  return (facts.refunds ?? [])
    .filter(({ status }) => status === 'pending')
    .map(({ id, money }) => ({
      type: withheldEffect.type,
      reference: pendingPrefix + id,
      data: { refund: id, amount: String(money.amount) },
    }))
    .filter((note) => !effects.some(({ reference }) => reference === note.reference))
}

/** Whether the sale is disputed, or refunded in full once its pending refunds succeed. */
export function isGoingBack(
  catalogue: Catalogue,
  record: SaleRecord,
  effects: readonly Note[],
): boolean {
  const pending = effects.filter(
    ({ type, reference, data }) =>
      type === withheldEffect.type &&
      reference.startsWith(pendingPrefix) &&
      !record.refunds.has(String(data['refund'])),
  )
  const { returned } = standingOfSale(catalogue, record)
  const expected = pending.reduce((sum, { data }) => sum + BigInt(String(data['amount'])), returned)
  return (
    isReturned(catalogue, record) ||
    (pending.length > 0 && expected >= record.total) ||
    [...record.disputes.values()].some(({ status }) => status === 'open' || status === 'lost')
  )
}
