/**
 * `expand[]`: ids in an answer become the objects that they name, and lists that Stripe leaves out by
 * default (a charge's refunds, an invoice's payments, a session's line items) are put in.
 */
import { firstPage, list } from '../builders/stripe-lists.ts'
import { invalidRequest } from './api-error.ts'
import type { ObjectKinds } from '../state/object-kinds.ts'
import { sessionLines } from '../checkout/session-lines.ts'
import type { Transaction } from '../state/transaction.ts'

type Fields = Record<string, unknown>

/** What an expansion reads: the state of one account, or a transaction that has not ended yet. */
export type ExpandContext = Pick<Transaction, 'find' | 'findAny' | 'list'>

/**
 * The answer with every path expanded; paths of a list begin with `data.`.
 *
 * @throws StripeApiError 400 when a path names nothing that can be expanded, or is deeper than four.
 */
export function expandPaths(
  context: ExpandContext,
  answer: object,
  paths: readonly string[],
): object {
  let expanded = answer as Fields
  for (const path of paths) {
    const steps = path.split('.')
    if (steps.length > 4)
      throw invalidRequest(`You cannot expand more than 4 levels of a property. Property: ${path}`)
    expanded = expandStep(context, expanded, steps, path)
  }
  return expanded
}

function expandStep(context: ExpandContext, target: Fields, steps: string[], path: string): Fields {
  const [step, ...rest] = steps
  if (step === undefined) return target
  const value = target[step] === undefined ? includedList(context, target, step) : target[step]
  const expand = (entry: unknown): Fields | null => {
    const object = typeof entry === 'string' ? context.findAny(entry) : entry
    if (typeof object !== 'object')
      throw invalidRequest(`This property cannot be expanded (${path}).`, { param: 'expand' })
    return object && expandStep(context, object as Fields, rest, path)
  }
  return { ...target, [step]: Array.isArray(value) ? value.map(expand) : expand(value) }
}

/** The lists that Stripe adds to an object only when asked. */
function includedList(context: ExpandContext, target: Fields, step: string): object | undefined {
  const id = String(target['id'])
  const wanted = `${String(target['object'])}.${step}`
  if (wanted === 'price.tiers') return []
  if (wanted === 'price.currency_options' || wanted === 'coupon.currency_options') return {}
  if (wanted === 'coupon.applies_to') return { products: [] }
  if (wanted === 'charge.refunds') {
    return list(`/v1/charges/${id}/refunds`, belonging(context, 'refund', 'charge', id))
  }
  if (wanted === 'invoice.payments') {
    return list('/v1/invoice_payments', belonging(context, 'invoice_payment', 'invoice', id))
  }
  if (wanted === 'checkout.session.line_items') {
    return firstPage(`/v1/checkout/sessions/${id}/line_items`, sessionLines(context, id) ?? [])
  }
  return undefined
}

/** One walk for all objects of a page: a list of hundreds of charges asks for the refunds of each. */
const walked = new WeakMap<ExpandContext, Map<string, Map<unknown, object[]>>>()

/** The objects of a kind that name the id in this field, newest first. */
function belonging<K extends 'refund' | 'invoice_payment'>(
  context: ExpandContext,
  kind: K,
  field: keyof ObjectKinds[K] & string,
  id: string,
): ObjectKinds[K][] {
  const kinds = walked.get(context) ?? new Map<string, Map<unknown, object[]>>()
  walked.set(context, kinds)
  const ownerOf = (object: ObjectKinds[K]): string => object[field] as string
  if (!kinds.has(kind)) kinds.set(kind, Map.groupBy(context.list(kind).toReversed(), ownerOf))
  return (kinds.get(kind)!.get(id) ?? []) as ObjectKinds[K][]
}
