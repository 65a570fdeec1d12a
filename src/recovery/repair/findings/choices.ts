/**
 * The repairs that each kind of finding offers, and its default.
 *
 * Billing derives an order's state and credits from what happened at the provider, so its orders have no
 * `compensate`. They have `--to` only for `deleted_there` and `paid_here`, where it moves a subscription to
 * `ended`, `expired` or `foreign`, and a sale to `foreign`.
 */
import { presentEvidence } from '../../../engine/workflow/kinds/causes.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { suggestion } from '../../../base/core/unknown-options.ts'
import {
  adviceOf,
  anyRepair,
  recordOf,
  type KindRepairs,
  type KindTable,
} from '../../../engine/workflow/kinds/kind.ts'
import type { Workflow } from '../../../engine/workflow/workflow.ts'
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
  throw impossible(
    `this problem has no repair. ${adviceOf(record, presentEvidence(kind, evidence))}`,
  )
}

/** What the offered choices depend on. */
export interface OfferContext {
  readonly repairs: KindRepairs
  readonly finding: FindingRow
  readonly workflow: Workflow | null
  /** The ids of the payments that could be refunded. */
  readonly payments: readonly string[]
  /** Whether the source can build a refund, and a destination can send it. */
  readonly canRefund: boolean
  /** Whether the provider's records determine an order whose own decisions are in doubt. */
  readonly saysProvider?: boolean | undefined
  readonly limits?: RepairLimits | null | undefined
}

/** Every choice for a finding, as an operator would type it. */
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
 * Checks a typed choice against the offers. `from` lets the error say why it is not offered.
 *
 * @throws HookledgerError HKL_REPAIR_CHOICE with the possible choices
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

/** Why a valid choice is not offered here. Null if there is no such choice at all. */
function whyNot(name: string, from: OfferContext): string | null {
  const { workflow, canRefund, limits } = from
  const { plain, others } = from.repairs
  if (plain === 'restore' && name === 'provider')
    return "the provider's records do not determine the order's state"
  if (name !== plain && !others.some((each) => each === name))
    return choiceNames.includes(name) ? 'it does not resolve this problem' : null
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

/** The choices of all kinds. */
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

/** The operator must choose. The message lists the choices, and `offers` has them as data. */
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
