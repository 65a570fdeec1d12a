/** What can be done about each kind of finding, and what is done where nobody says otherwise. */
import { HookledgerError } from '../../core/errors.ts'
import { nearest } from '../../core/nearest.ts'
import type { Workflow } from '../../workflow/workflow.ts'
import { impossible } from './draft.ts'
import type { FindingRow } from './finding.ts'
import { readChoice, type ChoiceName, type ChoiceOffer } from './plan.ts'
import type { RepairLimits } from './ports.ts'

interface KindChoices {
  /** Done without a choice; null: somebody must choose. */
  readonly plain: 'provider' | 'restore' | null
  readonly others: readonly ChoiceName[]
}

const money: readonly ChoiceName[] = ['accept', 'refund', 'target', 'keep']
const facts: KindChoices = { plain: 'provider', others: ['accept', 'target', 'keep'] }
const twice: KindChoices = { plain: null, others: ['refund', 'compensate', 'target', 'keep'] }

const byKind: Readonly<Record<string, KindChoices>> = {
  event_missing: facts,
  paid_there: { plain: 'provider', others: ['accept', 'refund', 'target', 'keep'] },
  refunded_there: facts,
  dispute_unseen: facts,
  order_stuck: facts,
  paid_here: { plain: 'provider', others: ['target', 'keep'] },
  amount_differs: { plain: 'provider', others: ['refund', 'compensate', 'target', 'keep'] },
  over_refunded: { plain: 'provider', others: ['compensate', 'target', 'keep'] },
  payment_without_order: { plain: 'provider', others: ['accept', 'refund', 'keep'] },
  deleted_there: { plain: null, others: ['target', 'keep'] },
  request_failed: { plain: null, others: ['retry', 'keep'] },
  paid_twice: twice,
  fulfilled_twice: twice,
  tampered: { plain: 'restore', others: ['target', 'keep'] },
  entitlement_without_state: { plain: 'restore', others: ['target', 'keep'] },
  effect_without_event: { plain: null, others: ['compensate', 'keep'] },
  underpaid: { plain: null, others: money },
  overpaid: { plain: null, others: ['refund', 'target', 'keep'] },
  currency_differs: { plain: null, others: money },
  not_accepted: { plain: null, others: money },
  transition_refused: { plain: null, others: money },
  contradicted: { plain: null, others: money },
}

/** A workflow's own kinds, and contradictions about whose event it is. */
const otherwise: KindChoices = { plain: null, others: ['refund', 'compensate', 'target', 'keep'] }

/** Kinds that end in another way, with what to do. */
const elsewhere: Readonly<Record<string, string>> = {
  wait_overdue: 'find the missing prerequisite with hookledger explain, then: hookledger replay',
  dead_event: 'fix the cause of the failure, then: hookledger replay',
  approval_uncaptured: 'capture the payment or close the row, or: hookledger findings dismiss',
  reversal_unreturned:
    'check at the provider whether the money is back, correct the row, then: hookledger findings dismiss',
  credit_debt:
    'it closes when new credits cover the debt; to forgive it, call billing.grantCredits',
  request_overdue: 'check the payment at the provider; it closes when the result is recorded',
  refund_excess: 'cancel a pending refund at the provider, or: hookledger findings dismiss',
  operation_dead: 'hookledger outbox retry, or discard',
  operation_uncertain: 'hookledger outbox resolve, or retry',
  source_silent: 'check the webhook endpoint at the provider; it closes with the next delivery',
  endpoint_unfit:
    'change the endpoint at the provider; it closes when the endpoint matches the configuration',
  catalogues_compete: 'apply the fix in its evidence; it closes within a day',
  environment_differs: 'apply the fix in its evidence, then: hookledger findings dismiss',
  key_refused: 'correct the API key as its evidence describes, then: hookledger reconcile',
  account_unreadable:
    'have the merchant correct the key or connect again, then: hookledger reconcile; if it has left, dismiss this',
  thin_events: 'send snapshot events to this endpoint, then: hookledger findings dismiss',
  malformed_record:
    'check apiVersion or update Hookledger; hookledger reconcile then fetches the record again',
  mirror_differs: 'run hookledger reconcile to fetch it again; it closes when both sides agree',
  fetch_overdue: "check why the provider's API fails; it closes after a successful fetch",
  api_version_differs:
    "set the source's apiVersion, or the endpoint's at the provider, then: hookledger findings dismiss",
  unknown_status: 'update Hookledger; it closes when a fetch returns a known status',
  unknown_price:
    'give the price a plan, or add it to the catalogue and run: hookledger billing sync',
  unknown_proration:
    'call billing.grantCredits if credits are due, then: hookledger findings dismiss',
  refunded_but_running: 'cancel the subscription at the provider, or: hookledger findings dismiss',
  top_up_failed:
    'fix the price or the key, have the app call setTopUp, then: hookledger findings dismiss',
  late_cancellation: 'refund the renewal with billing.refund, then: hookledger findings dismiss',
  money_forfeited: 'collect it at the provider or write it off, then: hookledger findings dismiss',
  paid_time_cut: 'apply the fix in its evidence, or: hookledger findings dismiss',
  action_differs:
    'check the subscription and its invoices at the provider, correct it with a new action, then: hookledger findings dismiss',
  database_went_back:
    'a promoted synchronous standby loses nothing; otherwise repeat the lost spends, grants, erasures, merges and links as docs/runbooks/database-went-back.md describes, then dismiss it, which can fulfill held orders: hookledger findings dismiss',
  access_unpaid: 'collect the payment or cancel at the provider, or: hookledger findings dismiss',
  access_missing: 'apply the fix in its evidence, or: hookledger findings dismiss',
  quantity_differs: 'correct the subscription at the provider, or: hookledger findings dismiss',
  credits_differ: 'call billing.grantCredits if credits are due, then: hookledger findings dismiss',
  record_differs:
    "correct the customer's access or credits if they are wrong, then: hookledger findings dismiss",
  balance_unbacked:
    "clear the customer's balance at the provider, then: hookledger findings dismiss",
  cancellation_failed:
    'use hookledger billing refund and hookledger billing cancel, or: hookledger findings dismiss',
  order_unreadable:
    'find who changed its rows with hookledger explain; it closes when the order can be read',
  usage_mismatch:
    'invoice or credit the difference at the provider, then: hookledger findings dismiss',
  usage_late:
    'it closes if the invoice has the units; otherwise invoice them, then: hookledger findings dismiss',
  usage_withheld:
    'cancel the second subscription, link the customer, add the metered price or run billing sync, invoice the units, then: hookledger findings dismiss',
  beyond_reach: "compare manually with the provider's reports, then: hookledger findings dismiss",
}

/** @throws HookledgerError HKL_REPAIR_IMPOSSIBLE for a kind that ends in another way */
export function choicesOf(kind: string): KindChoices {
  const hint = elsewhere[kind]
  if (hint === undefined) return byKind[kind] ?? otherwise
  throw impossible(`a finding of kind ${kind} has no repair: ${hint}`)
}

/** What offers are made of. */
export interface OfferContext {
  readonly finding: FindingRow
  readonly workflow: Workflow | null
  /** The ids of payments that could be given back. */
  readonly payments: readonly string[]
  /** Whether the source says how, and a destination can do it. */
  readonly canRefund: boolean
  /** Whether the provider's records say what an order is whose own decisions may not. */
  readonly saysProvider?: boolean | undefined
  readonly limits?: RepairLimits | null | undefined
}

/** Every choice that there is for a finding, as it would be typed. */
export function offersOf(offers: OfferContext): ChoiceOffer[] {
  const { plain, others } = choicesOf(offers.finding.kind)
  const offered: ChoiceOffer[] = []
  if (plain === 'provider')
    offered.push({ choice: 'provider', does: "records the provider's data" })
  if (plain === 'restore' && offers.saysProvider === true)
    offered.push({ choice: 'provider', does: 'updates the order to match the provider' })
  if (plain === 'restore')
    offered.push({ choice: 'restore', does: 'restores the order from its decisions' })
  return [...offered, ...others.flatMap((name) => offerOf(name, offers))]
}

function offerOf(name: ChoiceName, offers: OfferContext): ChoiceOffer[] {
  const { finding, workflow, payments, canRefund, limits } = offers
  if (limits && limits.refusal(name) !== null) return []
  switch (name) {
    case 'accept':
      return finding.source === null
        ? []
        : [
            {
              choice: 'accept',
              does: "accepts the payment and fulfills the order, despite the workflow's checks",
            },
          ]
    case 'refund':
      return canRefund
        ? payments.map((id) => ({
            choice: `refund:${id}`,
            does: `refunds payment ${id} through the outbox`,
          }))
        : []
    case 'compensate':
      return [...(workflow?.effects.keys() ?? [])].map((type) => ({
        choice: `compensate:${type}`,
        does: `records effect ${type} again for this finding, and runs its apply`,
      }))
    case 'target':
      return workflow === null || finding.orderId === null
        ? []
        : [
            {
              choice: 'target',
              does: `moves the order to the state in --to: ${(limits?.states ?? [...workflow.states.keys()]).join(', ')}`,
            },
          ]
    case 'keep':
      return [{ choice: 'keep', does: 'accepts the current state without changes' }]
    default:
      return []
  }
}

/**
 * The choice that was typed, held to what is offered; `from` is what the offers were made of.
 *
 * @throws HookledgerError HKL_REPAIR_CHOICE listing what can be chosen
 */
export function checkedChoice(
  typed: string,
  offered: readonly ChoiceOffer[],
  from?: OfferContext,
): { readonly name: ChoiceName; readonly about: string | null } {
  const { name, about } = readChoice(typed)
  const fitting = offered.filter(
    ({ choice }) => choice === typed || readChoice(choice).name === name,
  )
  const exact = offered.some(({ choice }) => choice === typed)
  if (exact || (about === null && fitting.length > 0)) return { name: name as ChoiceName, about }
  const because = from === undefined ? null : whyNot(name, from)
  if (because !== null && fitting.length === 0)
    throw noChoice(`"${typed.slice(0, 80)}" cannot be chosen here: ${because}`, offered)
  const near = nearest(
    typed,
    offered.map(({ choice }) => choice),
  )
  throw noChoice(
    `"${typed.slice(0, 80)}" cannot be chosen here${near === null ? '' : `, did you mean "${near}"?`}`,
    offered,
  )
}

/** Why a choice that there is otherwise is not offered; null for one that there never is. */
function whyNot(name: string, from: OfferContext): string | null {
  const { finding, workflow, canRefund, limits } = from
  const { plain, others } = choicesOf(finding.kind)
  if (plain === 'restore' && name === 'provider')
    return "the provider's records do not determine the order's state"
  if (name !== plain && !others.some((each) => each === name))
    return choiceNames.includes(name)
      ? `it does not resolve a finding of kind ${finding.kind}`
      : null
  if (limits) return limits.refusal(name) ?? (name === 'refund' ? limits.advice : null)
  switch (name) {
    case 'refund':
      return canRefund
        ? 'there is no payment to refund'
        : "no destination can refund this source's payments: add one with the source's name (stripeCalls() for Stripe)"
    case 'compensate':
      return workflow === null
        ? 'the finding has no order'
        : `workflow ${workflow.name} declares no effect`
    case 'accept':
      return 'the finding has no provider record'
    case 'target':
      return 'the finding has no order'
    default:
      return null
  }
}

/** Every choice that there is for one kind or another. */
const choiceNames = ['provider', 'restore', 'accept', 'target', 'refund', 'compensate', 'keep']

/** Somebody must choose: the message lists everything, `offers` have it one by one. */
export class ChoiceNeeded extends HookledgerError {
  readonly why: string
  readonly offers: readonly ChoiceOffer[]

  constructor(why: string, offers: readonly ChoiceOffer[]) {
    const list = offers.map(({ choice, does }) =>
      choice === 'target' ? `--to STATE ${does}` : `--choice ${choice} ${does}`,
    )
    super('HKL_REPAIR_CHOICE', list.length === 0 ? why : `${why}; choose: ${list.join(' | ')}`)
    this.why = why
    this.offers = offers
  }
}

/** The error to throw where somebody must choose. */
export function noChoice(why: string, offered: readonly ChoiceOffer[]): ChoiceNeeded {
  return new ChoiceNeeded(why, offered)
}
