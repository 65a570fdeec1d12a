/** Every kind of finding. A database keeps the findings of an earlier configuration, so no option is needed. */
import { presentEvidence } from '../../engine/workflow/kinds/causes.ts'
import { moneyCheckKinds } from '../../billing/checks/money/kinds.ts'
import { billingFindingKinds } from '../../billing/rules/finding-kinds.ts'
import { inPresentWords, wordsOf } from '../../base/core/labels.ts'
import { orderFindingKinds } from '../../orders/rules/finding-kinds.ts'
import { takingsFindingKinds } from '../payments/finding-kinds.ts'
import {
  adviceOf,
  chosenBy,
  noteKindsOf,
  recordOf,
  type Evidence,
  type KindTable,
} from '../../engine/workflow/kinds/kind.ts'

export const allKinds: KindTable = {
  ...orderFindingKinds,
  ...billingFindingKinds,
  ...moneyCheckKinds,
  ...takingsFindingKinds,
}

export const findingKinds: readonly string[] = Object.keys(allKinds)

export const noteKinds: readonly string[] = noteKindsOf(allKinds)

/** The kinds that cannot be settled. */
export const conditionKinds: readonly string[] = findingKinds.filter(
  (kind) => allKinds[kind]?.isCondition,
)

/** SQL for whether a finding of this kind is more than a note. */
export function isAlarmSql(kind: string): string {
  return `${kind} <> all ('{${noteKinds.join()}}')`
}

interface Found {
  readonly kind: string
  readonly evidence: unknown
}

/** Plain words for a kind of finding, or for any other stored value. */
export function labelOf(name: string): string {
  return recordOf(allKinds, name)?.label ?? wordsOf(name)
}

/** Read stored evidence through this. A kind that a workflow flags keeps all of its own. */
export function evidenceOf({ kind, evidence }: Found): Evidence {
  return recordOf(allKinds, kind) ? presentEvidence(kind, evidence) : (Object(evidence) as Evidence)
}

/** What happened. Undefined for a kind that a workflow flags. */
export function causeOf(found: Found): string | undefined {
  const [cause, evidence] = [recordOf(allKinds, found.kind)?.cause, evidenceOf(found)]
  return (
    cause &&
    chosenBy(cause, evidence).replace(/\{(\w+)\}/g, (_, key: string) => {
      const value = evidence[key]
      return typeof value === 'string' ? inPresentWords(value) : 'an unknown amount'
    })
  )
}

export function adviceFor(found: Found): string {
  return adviceOf(recordOf(allKinds, found.kind), evidenceOf(found))
}
