/**
 * Repairs as they are planned on one page and applied by the next request: nothing of a plan comes back from the
 * browser but its id, and whatever is applied comes out of a plan made anew with that very id.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { KindTable } from '../../workflow/kinds/kind.ts'
import { ChoiceNeeded, choicesOf } from './choices.ts'
import type { ChoiceOffer, RepairPlan } from './plan.ts'
import type { RepairChoice } from './ports.ts'
import type { GivenPlan, RepairReport, Repairs } from './repairs.ts'

export type { ChoiceOffer, RepairPlan } from './plan.ts'
export type { RepairReport } from './repairs.ts'

/** A plan, or why there is none. */
export type PlannedRepair =
  | { readonly kind: 'plan'; readonly plan: RepairPlan }
  /** Both sides agree by now: applying closes the finding. */
  | { readonly kind: 'agreed' }
  /** Somebody has to choose. */
  | { readonly kind: 'choose'; readonly why: string; readonly choices: readonly ChoiceOffer[] }

/** The id in the place of a plan's where both sides agree: no plan has it. */
const noPlan = '00000000-0000-0000-0000-000000000000'

/** @throws HookledgerError HKL_FINDING_UNKNOWN, HKL_FINDING_NOT_OPEN, HKL_REPAIR_IMPOSSIBLE, HKL_RECONCILE_UNAVAILABLE */
export async function planRepair(
  repairs: Repairs,
  findingId: string,
  asked: RepairChoice,
): Promise<PlannedRepair> {
  try {
    const plan = await repairs.plan(findingId, asked)
    return plan === null ? { kind: 'agreed' } : { kind: 'plan', plan }
  } catch (error) {
    if (!(error instanceof ChoiceNeeded)) throw error
    return { kind: 'choose', why: error.why, choices: error.offers }
  }
}

/**
 * Applies exactly the plan of this id; null: what was read is that both sides agree.
 *
 * @throws HookledgerError HKL_REPAIR_CHANGED where a plan made now has another id, and what `planRepair` throws
 */
export async function applyPlanned(
  repairs: Repairs,
  kinds: KindTable,
  finding: { readonly id: string; readonly kind: string },
  given: { readonly planId: string | null; readonly choice: string | null },
  by: { readonly reason: string; readonly actor: string },
): Promise<RepairReport> {
  const choice = given.choice ?? choicesOf(kinds, finding).plain
  if (choice === null)
    throw new HookledgerError('HKL_REPAIR_CHOICE', 'no repair was chosen: create a plan first')
  const plan: GivenPlan = {
    id: given.planId ?? noPlan,
    choice,
    differences: () => ['its changes or underlying data differ: review a new plan'],
  }
  const apply = (): Promise<RepairReport> => repairs.apply(finding.id, by, { given: plan })
  try {
    return await apply()
  } catch (error) {
    // somebody else may have applied this very plan a moment ago: asked again, that is the answer
    if (given.planId === null || !isOvertaken(error)) throw error
    return apply()
  }
}

function isOvertaken(error: unknown): boolean {
  if (!(error instanceof HookledgerError)) return false
  const { code } = error
  return (
    code === 'HKL_REPAIR_CHANGED' ||
    code === 'HKL_FINDING_NOT_OPEN' ||
    code === 'HKL_REPAIR_IMPOSSIBLE' ||
    code === 'HKL_REPAIR_CHOICE'
  )
}
