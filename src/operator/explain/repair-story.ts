/** Repairs in words: from what to what, by whom and why, and whether both sides were seen to agree. Pure. */
import type { RepairView } from '../findings/reconciliation.ts'
import { textIn } from '../shared/row-values.ts'
import { entryBase, movement, type TimelineEntry } from './timeline-entry.ts'

/** The entries of a repair: that it was applied, and that it was verified. */
export function repairEntries(repair: RepairView): TimelineEntry[] {
  const base = entryBase(
    { kind: 'finding', id: repair.finding_id },
    { decision_id: repair.decision_id },
  )
  const moved = movement(textIn(repair.previous_state, 'state'), textIn(repair.new_state, 'state'))
  const applied: TimelineEntry = {
    ...base,
    at: repair.applied_at,
    what: 'repaired',
    text: `${repair.actor} repaired ${repair.finding_kind}${choiceOf(repair)}${moved}`,
    details: [
      `because ${repair.reason}`,
      `repair ${repair.repair_id} of finding ${repair.finding_id}${repair.decision_id === null ? '' : `, decision ${repair.decision_id}`}`,
      ...(repair.verified_at === null
        ? ['not verified yet: the next reconciliation run checks it']
        : []),
    ],
  }
  if (repair.verified_at === null) return [applied]
  const verified: TimelineEntry = {
    ...base,
    at: repair.verified_at,
    what: 'verified',
    text: `repair of ${repair.finding_kind} verified: the records match`,
    details: [repair.repair_id],
  }
  return [applied, verified]
}

function choiceOf({ plan }: RepairView): string {
  const choice = textIn(plan, 'choice')
  return choice === null ? '' : ` by ${choice}`
}
