/** Repairs in words: from what to what, by whom and why, and whether both sides were seen to agree. Pure. */
import { problemWords } from '../../monitoring/health/causes/problem-words.ts'
import type { FindingView } from '../findings/findings.ts'
import type { RepairView } from '../findings/reconciliation.ts'
import { textIn } from '../shared/row-values.ts'
import { entriesAbout, movement, type TimelineEntry } from './timeline-entry.ts'

/** The entries of a repair: that it was applied, and that it was verified. */
export function repairEntries(
  repair: RepairView,
  findings: readonly FindingView[],
): TimelineEntry[] {
  const { finding_kind: kind, decision_id: decision, verified_at: verifiedAt } = repair
  const entry = entriesAbout({ kind: 'finding', id: repair.finding_id }, { decision_id: decision })
  const moved = movement(textIn(repair.previous_state, 'state'), textIn(repair.new_state, 'state'))
  const [rowFrom, rowTo] = [textIn(repair.previous_state, 'row'), textIn(repair.new_state, 'row')]
  const rowMoved = rowFrom && rowTo && rowFrom !== rowTo ? `, its row ${rowFrom} → ${rowTo}` : ''
  const choice = textIn(repair.plan, 'choice')
  const { title } =
    findings.find((each) => each.finding_id === repair.finding_id) ??
    problemWords({ kind, evidence: {} })
  const step = (
    what: TimelineEntry['what'],
    at: string,
    text: (name: string) => string,
    details: string[],
  ): TimelineEntry => ({ ...entry(what, at, text(kind), details), plain_text: text(`“${title}”`) })
  const text = (name: string): string =>
    `${repair.actor} repaired ${name}${choice === null ? '' : ` by ${choice}`}${moved}${rowMoved}`
  const applied = step('repaired', repair.applied_at, text, [
    `because ${repair.reason}`,
    `repair ${repair.repair_id} of problem ${repair.finding_id}${decision === null ? '' : `, decision ${decision}`}`,
    ...(verifiedAt === null ? ['not verified yet: the next reconciliation run checks it'] : []),
  ])
  if (verifiedAt === null) return [applied]
  const verified = (name: string): string => `repair of ${name} verified: the records match`
  return [applied, step('verified', verifiedAt, verified, [repair.repair_id])]
}
