/** Deciding anew, wired: what is decided is told to whoever listens in this process. */
import type { ActReason } from '../../core/recorded-text.ts'
import type { Signals } from '../../core/signals.ts'
import type { GatherNow } from './ask-anew.ts'
import {
  applyRedecision,
  planRedecision,
  type AppliedRedecision,
  type PlannedRedecision,
} from './redecide.ts'
import type { AlreadyRedecided } from './redecide-target.ts'
import type { WorkContext } from '../../engine/batch.ts'
import { emitOutcomes } from '../../engine/write/outcome-signals.ts'

/** Decides anew what was skipped or contradicted. */
export interface Redecider {
  plan(
    event: { readonly id: string; readonly source?: string | undefined },
    by: ActReason,
  ): Promise<PlannedRedecision | AlreadyRedecided>
  apply(planned: PlannedRedecision, by: ActReason): Promise<AppliedRedecision>
}

/** Wires it. */
export function createRedecider(
  work: WorkContext,
  signals: Signals,
  gatherNow?: GatherNow,
): Redecider {
  const context = { ...work, gatherNow }
  return {
    plan: (event, by) => planRedecision(context, event, by),
    apply: async (planned, by) => {
      await work.restore.require()
      const applied = await applyRedecision(context, planned, by)
      if (applied.kind === 'redecided') emitOutcomes(signals, [applied.settled])
      return applied
    },
  }
}
