/** What can be done about each kind of finding, and what is done where nobody says otherwise. */
import { HookledgerError } from '../../core/errors.ts'
import { suggestion } from '../../core/unknown-options.ts'
import {
  adviceOf,
  anyRepair,
  recordOf,
  type KindRepairs,
  type KindTable,
} from '../../workflow/kinds/kind.ts'
import type { Workflow } from '../../workflow/workflow.ts'
import { impossible } from './draft.ts'
import type { FindingRow } from './finding.ts'
import { readChoice, type ChoiceName, type ChoiceOffer } from './plan.ts'
import type { RepairLimits } from './ports.ts'

/** @throws HookledgerError HKL_REPAIR_IMPOSSIBLE for a kind that ends in another way */
export function choicesOf(
  kinds: KindTable,
  { kind, evidence }: { readonly kind: string; readonly evidence?: unknown },
): KindRepairs {
  const record = recordOf(kinds, kind)
  if (record?.repairs !== null) return record?.repairs ?? anyRepair
  throw impossible(`a problem of kind ${kind} has no repair. ${adviceOf(record, evidence)}`)
}

/** What offers are made of. */
export interface OfferContext {
  readonly repairs: KindRepairs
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
  const { plain, others } = offers.repairs
  const offered: ChoiceOffer[] = []
  if (plain === 'provider')
    offered.push({ choice: 'provider', does: "records the provider's data" })
  if (plain === 'restore' && offers.saysProvider === true)
    offered.push({ choice: 'provider', does: 'updates the order to match the provider' })
  if (plain === 'restore')
    offered.push({ choice: 'restore', does: 'restores the order from its decisions' })
  return [...offered, ...others.flatMap((name) => offerOf(name, offers))]
}

function offerOf(name: ChoiceName, offers: OfferContext): ChoiceOffer | ChoiceOffer[] {
  const { finding, workflow, payments, canRefund, limits } = offers
  if (limits && limits.refusal(name) !== null) return []
  if (name === 'accept' && finding.source !== null)
    return {
      choice: name,
      does: "accepts the payment and fulfills the order, despite the workflow's checks",
    }
  if (name === 'refund' && canRefund)
    return payments.map((id) => ({
      choice: `refund:${id}`,
      does: `refunds payment ${id} through the outbox`,
    }))
  if (name === 'compensate' && workflow !== null)
    return [...workflow.effects.keys()].map((type) => ({
      choice: `compensate:${type}`,
      does: `records effect ${type} again for this problem, and runs its apply`,
    }))
  if (name === 'target' && workflow !== null && finding.orderId !== null) {
    const states = limits?.states ?? [...workflow.states.keys()]
    return { choice: name, does: `moves the order to the state in --to: ${states.join(', ')}` }
  }
  return name === 'keep' ? { choice: name, does: 'accepts the current state without changes' } : []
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
  const choices = offered.map(({ choice }) => choice)
  const isOffered = choices.some((choice) => readChoice(choice).name === name)
  if (choices.includes(typed) || (about === null && isOffered))
    return { name: name as ChoiceName, about }
  const because = from === undefined || isOffered ? null : whyNot(name, from)
  const hint = because === null ? suggestion(typed, choices) : `: ${because}`
  throw new ChoiceNeeded(`"${typed.slice(0, 80)}" cannot be chosen here${hint}`, offered)
}

/** Why a choice that there is otherwise is not offered; null for one that there never is. */
function whyNot(name: string, from: OfferContext): string | null {
  const { finding, workflow, canRefund, limits } = from
  const { plain, others } = from.repairs
  if (plain === 'restore' && name === 'provider')
    return "the provider's records do not determine the order's state"
  if (name !== plain && !others.some((each) => each === name))
    return choiceNames.includes(name)
      ? `it does not resolve a problem of kind ${finding.kind}`
      : null
  if (limits) return limits.refusal(name) ?? (name === 'refund' ? limits.advice : null)
  switch (name) {
    case 'refund':
      return canRefund
        ? 'there is no payment to refund'
        : "no destination can refund this source's payments: add one with the source's name (stripeCalls() for Stripe)"
    case 'compensate':
      return workflow === null
        ? 'the problem has no order'
        : `workflow ${workflow.name} declares no effect`
    case 'accept':
      return 'the problem has no provider record'
    case 'target':
      return 'the problem has no order'
    default:
      return null
  }
}

/** Every choice that there is for one kind or another. */
const choiceNames = [
  'provider',
  'restore',
  'accept',
  'delivered',
  'target',
  'refund',
  'compensate',
  'keep',
]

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
