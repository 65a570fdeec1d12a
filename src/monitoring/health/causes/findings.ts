/** The open findings that need a person. */
import { moneyFindingKinds } from '../../../billing/checks/money/kinds.ts'
import { allKinds, causeOf } from '../../registry/finding-kinds.ts'
import { recordOf } from '../../../engine/workflow/kinds/kind.ts'
import type { FindingGroup } from '../signals/findings.ts'
import { byCurrency, total } from '../signals/signal.ts'
import { cause, moneyText, plural, titleWith, type FoundCause } from './cause.ts'
import { wordsFor } from './finding-words.ts'
import { problemWords } from './problem-words.ts'

export type Rank = 'lost commits' | 'unexplained' | 'serious' | 'other'

const isAboutMoney = (kind: string): boolean => moneyFindingKinds.some((each) => each === kind)

/** An abandoned checkout or a recovered event is no cause until its finding is overdue. */
export function needsPerson({
  kind,
  class: findingClass,
  severity,
  overdue,
  isSymptom,
}: FindingGroup): boolean {
  // Its event is either among the hooks' failures, or is being replayed.
  if (kind === 'dead_event' || isSymptom) return false
  if (overdue > 0 || findingClass === 'contradiction' || severity === 'high') return true
  return severity !== 'low' && recordOf(allKinds, kind)?.resolvesItself !== true
}

export function rankOf({ kind, severity, evidence }: FindingGroup): Rank {
  if (kind === 'database_went_back')
    return evidence['commits'] === 'lost' ? 'lost commits' : 'other'
  if (kind === 'unexplained_money') return 'unexplained'
  return severity === 'high' || isAboutMoney(kind) ? 'serious' : 'other'
}

/** Groups with the same title become one cause, because an app can hold each sale with a text of its own. */
export function findingCauses(groups: readonly FindingGroup[]): FoundCause[] {
  const byTitle = Map.groupBy(groups, (each) => `${each.kind} ${wordsFor(each).title}`)
  return [...byTitle.values()].map((alike) =>
    findingCause({
      ...(alike[0] as FindingGroup),
      count: total(alike, ({ count }) => count),
      overdue: total(alike, ({ overdue }) => overdue),
      newestAt: alike.reduce((newest, { newestAt }) => Math.max(newest, newestAt), 0),
      money: byCurrency(alike.flatMap(({ money }) => money)),
    }),
  )
}

function findingCause(found: FindingGroup): FoundCause {
  const { kind, count, since, newestAt, money, id, order, subject } = found
  const { label, title, reason, action } = wordsFor(found)
  const head = titleWith(title, [count > 1 && plural(count, 'case'), moneyText(money)])
  const whose =
    order === null
      ? ''
      : ` ${count > 1 ? 'The first is' : 'It is'} about order ${order}${subject === null ? '' : ` (customer ${subject})`}.`
  const detail = causeOf(found) ?? reason
  const why = title.startsWith(label) || detail === reason ? detail : `${reason} ${detail}`
  return cause({
    ...{ title, count, since, newestAt, money, id },
    code: kind === 'database_went_back' || kind === 'unexplained_money' ? kind : 'finding_open',
    name: kind,
    severity: rankOf(found) === 'other' && !recordOf(allKinds, kind)?.unserved ? 'warn' : 'bad',
    kind: 'finding',
    order_id: order,
    link: `/findings?state=unfinished&kind=${encodeURIComponent(kind)}`,
    text: `${head}. ${why}${whose}`,
    reason: why,
    action: problemWords(found).action,
    brief: `${head}. ${reason} ${action}`,
    explains: [`findings ${kind}`],
  })
}
