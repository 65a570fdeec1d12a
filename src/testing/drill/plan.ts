/**
 * Which cases a drill has, in which order: first one of each fault family, then the steps at which most is at stake, then a
 * covering array of steps, actions and histories. The same seed gives the same cases.
 *
 * Each history of a workflow or catalogue first runs in memory: reordered, duplicated, in another
 * process, at other clock times, with swapped timestamps, with second event ids, and refunded at
 * once and in halves. Orders and handlers run once without a fault. Every history then runs with
 * real processes and signed HTTP deliveries, under each of these kinds of fault:
 *
 * - `kill`: a kill, pause, error, broken connection or delay at each failpoint.
 * - `reconcile`: half the events are lost, and the reconciler fails at each step. Needs an
 *   `apiKey`, `records` or `payments.list`, or on Stripe `--only reconcile`.
 * - `simultaneous`, `duplicate`: each event arrives four times at once, or twice.
 * - `twin`: each fact arrives under a second event id.
 * - `permutation`: events are reordered.
 * - `refund`: a full refund precedes the payment.
 * - `app`: your process is killed before and after `billing.refund`, `cancel` or `change` calls the
 *   provider, after `reserve` and `settle`, and while it sends reported usage. It then repeats the
 *   call.
 * - `off`: no worker runs while events arrive.
 * - `postgres`: the server is killed during deliveries.
 * - `commit`: a COMMIT or its response is lost.
 * - `provider`, `destination`: the service fails, rate limits or drops its response.
 *
 * A case is named `KIND/DETAIL/WORKFLOW/HISTORY/STEPS`. The six crash points are `kill/R8.kill`
 * before the webhook's response, `kill/W6.kill` and `kill/W7.kill` around the commit,
 * `simultaneous`, `refund` and `off`. Plain handlers have no `refund` case. A case whose only fault
 * is that it did not finish in 20 seconds is played once more before it counts.
 */
import { faultActions } from '../kit/fault-plan.ts'
import { orderings, seededRandom, shuffled } from '../../engine/workflow/play/orderings.ts'
import { crashPoints, familyOf, userFamilies, type CaseKind, type DrillCase } from './drill-case.ts'
import { historyOf, type PlayedHistory } from './played-history.ts'
import { crashSteps } from '../kit/crash-at.ts'

/** Steps by the role that reaches them. */
const steps: Readonly<Record<keyof typeof crashSteps, readonly string[]>> = crashSteps

/** Where most is at stake: bytes, effects, operations and commits that are half done. */
const hotSteps = ['R7', 'W3', 'W5', 'W6', 'W7', 'R5', 'R8', 'D0', 'D3', 'D5', 'D6', 'G4', 'G5']

/** The fault families that exercise Hookledger itself, in the order in which they run. */
const engineFamilies = [
  'duplicate/-',
  'kill/D2.kill',
  'kill/G4.kill',
  'commit/work.drop-after',
  'postgres/kill',
]

/** How many orders of a history of more than three events are played on a database. */
const sampledOrders = 8

/** A planned case with its history. */
export interface PlannedCase {
  readonly played: PlayedHistory
  readonly drillCase: DrillCase
}

/** The cases of a drill of these histories, in the order in which they are played while there is time. */
export function planDrill(
  histories: readonly PlayedHistory[],
  seed: number,
): readonly PlannedCase[] {
  const sending = ranked(histories, ({ sends }) => sends)
  const looking = ranked(histories, ({ looks }) => looks)
  const recorded = ranked(histories, ({ recorded }) => recorded)
  const reachable = [
    ...steps.receive,
    ...steps.work,
    ...(sending.length > 0 ? steps.dispatch : []),
    ...(looking.length > 0 ? steps.gather : []),
  ]
  const fit = (step: string): readonly PlayedHistory[] =>
    step.startsWith('D') ? sending : step.startsWith('G') ? looking : ranked(histories, () => true)
  const killed = (step: string): PlannedCase[] =>
    fit(step)
      .slice(0, 1)
      .map((played) => planned(played, 'kill', `${step}.kill`))
  const cases = [
    ...firstCases(histories, seed),
    ...appCases(histories, ['D5']),
    ...hotSteps.filter((step) => reachable.includes(step)).flatMap(killed),
    ...appCases(histories, ['D0', 'D6']),
    ...otherCases(histories, seed),
    ...coveringArray('kill', reachable, fit, seed),
    ...coveringArray('reconcile', steps.reconcile, () => recorded, seed),
  ]
  return distinct(cases, (drillCase) => JSON.stringify(drillCase))
}

/** Those first in which most can go wrong; and short ones, but not so short that nothing can be lost in between. */
function ranked(
  histories: readonly PlayedHistory[],
  fits: (played: PlayedHistory) => boolean,
): readonly PlayedHistory[] {
  const weight = ({ history, refunds, sends, looks }: PlayedHistory): number =>
    Math.abs(history.events.length - 3) +
    (refunds.length > 0 ? 0 : 10) +
    (sends ? 0 : 10) +
    (looks ? 5 : 0)
  return histories.filter(fits).sort((a, b) => weight(a) - weight(b))
}

export function planned(
  played: PlayedHistory,
  kind: CaseKind,
  detail = '-',
  order?: readonly number[],
): PlannedCase {
  const blank = { kind, detail, workflow: played.workflow.name, history: played.slug, steps: [] }
  const { events } = historyOf(played, blank)
  return {
    played,
    drillCase: { ...blank, steps: order ?? events.map((_, at) => at) },
  }
}

/** One case of every family, the user's code first. Then the user's families again for each other workflow. */
function firstCases(histories: readonly PlayedHistory[], seed: number): PlannedCase[] {
  const candidates = ranked(histories, () => true).flatMap((played) => {
    const backwards = played.history.events.map((_, at) => at).reverse()
    const kills = ['W6.kill', 'W6.throw', 'W7.kill', 'R6.kill', 'R8.kill']
    if (played.sends) kills.push('D2.kill')
    if (played.looks) kills.push('G4.kill')
    return [
      ...kills.map((detail) => planned(played, 'kill', detail)),
      ...(backwards.length > 1 ? [planned(played, 'permutation', '-', backwards)] : []),
      ...otherCases([played], seed),
    ]
  })
  const oneEach = (families: Iterable<string>, among: readonly PlannedCase[]): PlannedCase[] =>
    [...families].flatMap(
      (family) => among.find(({ drillCase }) => familyOf(drillCase) === family) ?? [],
    )
  return [
    ...oneEach([...userFamilies.keys(), ...crashPoints.keys()], candidates),
    // Nothing of these was checked in memory, so each gets a rollback early.
    ...histories
      .filter(({ history }) => history.ownOrder ?? history.sample)
      .map((played) => planned(played, 'kill', 'W6.throw')),
    ...oneEach(engineFamilies, candidates),
    ...[...new Set(histories.map(({ workflow }) => workflow))].flatMap((workflow) =>
      oneEach(
        userFamilies.keys(),
        candidates.filter(({ played }) => played.workflow === workflow),
      ),
    ),
  ]
}

/** Each call of the app once per source: killed before the provider is called (D0), after it (D5) or before the fetch (D6). */
function appCases(histories: readonly PlayedHistory[], at: readonly string[]): PlannedCase[] {
  const first = new Map<string, PlannedCase[]>()
  for (const played of histories) {
    const { source, calls = [] } = played.history.purchase ?? {}
    for (const call of calls) {
      const details = call === 'hold' ? [call] : at.map((step) => `${call}.${step}`)
      const cases = details.map((detail) => planned(played, 'app', detail, [0]))
      if (!first.has(`${source} ${call}`)) first.set(`${source} ${call}`, cases)
    }
  }
  return [...first.values()].flat()
}

/** What is paid back comes first, and the payment last. */
function paidLast(played: PlayedHistory): PlannedCase {
  const own = played.history.events.length
  const all = [...played.history.events, ...played.refunds].map((_, at) => at)
  return planned(played, 'refund', '-', [...all.slice(own), ...all.slice(0, own)])
}

const commitFaults = ['drop-before', 'drop-after', 'black-hole'] as const
const destinationFaults = ['refuse', 'lose', 'silent', 'drop'] as const
const providerFaults = ['error', 'limit', 'drop'] as const

/** Every other kind with every history: of each kind one first, then the rest. */
function otherCases(histories: readonly PlayedHistory[], seed: number): PlannedCase[] {
  const all = histories.flatMap((played) => [
    planned(played, 'postgres', 'kill'),
    ...['receive', 'work', ...(played.sends ? ['dispatch'] : [])].flatMap((whose) =>
      commitFaults.map((mode) => planned(played, 'commit', `${whose}.${mode}`)),
    ),
    ...(played.sends
      ? destinationFaults.map((fault) => planned(played, 'destination', fault))
      : []),
    ...(played.looks ? providerFaults.map((fault) => planned(played, 'provider', fault)) : []),
    planned(played, 'duplicate'),
    // To a plain handler, another id is another event.
    ...(played.history.sample ? [] : [planned(played, 'twin')]),
    planned(played, 'simultaneous'),
    ...(played.refunds.length > 0 ? [paidLast(played)] : []),
    planned(played, 'off'),
    ...(played.recorded ? [planned(played, 'reconcile', 'lost')] : []),
    ...orders(played, seed),
  ])
  return [...new Set([...distinct(all, familyOf), ...all])]
}

/** Every order of up to three events, a sample beyond; in memory it is every order of up to six. */
function orders(played: PlayedHistory, seed: number): PlannedCase[] {
  const count = played.history.events.length
  const options = { exhaustive: 3, samples: sampledOrders, random: seededRandom(seed) }
  return [...orderings(count, options)]
    .slice(1)
    .map((order) => planned(played, 'permutation', '-', order))
}

/**
 * Every step with every action, each with a history, so that soon every action has met every history and every step every
 * action: of the candidates the one comes next that shows most pairs that none before has shown.
 */
function coveringArray(
  kind: CaseKind,
  reachable: readonly string[],
  fit: (step: string) => readonly PlayedHistory[],
  seed: number,
): PlannedCase[] {
  const random = seededRandom(seed)
  const pairs = reachable.flatMap((step) => faultActions.map((action) => ({ step, action })))
  const uses = new Map<string, number>()
  return shuffled(pairs.length, random).flatMap((at) => {
    const { step, action } = pairs[at]!
    const keys = (played: PlayedHistory): string[] => {
      const name = `${played.workflow.name}/${played.slug}`
      return [`${step} ${name}`, `${action} ${name}`, name]
    }
    const cost = (played: PlayedHistory): number =>
      keys(played).reduce((sum, key) => sum + (uses.get(key) ?? 0), 0)
    const [best] = [...fit(step)].sort((a, b) => cost(a) - cost(b))
    if (best === undefined) return []
    for (const key of keys(best)) uses.set(key, (uses.get(key) ?? 0) + 1)
    return [planned(best, kind, `${step}.${action}`)]
  })
}

function distinct(cases: readonly PlannedCase[], by: (each: DrillCase) => string): PlannedCase[] {
  return [...Map.groupBy(cases, ({ drillCase }) => by(drillCase)).values()].map(([first]) => first!)
}
