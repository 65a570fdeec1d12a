/**
 * A record as one story in order of time and cause: what arrived, what was decided and why, what it made, what
 * was found, what a person did. Pure: the same record gives the same story.
 */
import { wordsOf } from '../../base/core/labels.ts'
import { commandOf, inPresentWords } from '../../base/core/labels.ts'
import { formatMoney } from '../../base/core/money.ts'
import { isSettled } from '../../base/core/finding-states.ts'
import { isSeenByPasses, type FindingView } from '../findings/findings.ts'
import type { RunView } from '../findings/reconciliation.ts'
import type { ActView, DecisionView, EffectView, EventView } from '../ledger/views.ts'
import { operationEntries, operationName } from '../outbox/story.ts'
import { eventReference, type Reference } from '../shared/reference.ts'
import { afterItsCauses } from './decision-times.ts'
import { answerEntry, lookedFrom, namedEvidence } from './look-story.ts'
import type { OrderRecord } from './order-record.ts'
import { repairEntries } from './repair-story.ts'
import { entriesAbout, movement, type TimelineEntry } from './timeline-entry.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import { textsOf, isRecord } from '../../base/core/json-values.ts'

/** Entries of the same moment stand in this order: causes first. */
const order: readonly TimelineEntry['what'][] = [
  'arrived',
  'acted',
  'repaired',
  'looked',
  'decided',
  'recorded',
  'called',
  'found',
  'verified',
  'closed',
  'redelivered',
]

/** Tells a record as a story. */
export function timelineOf(record: OrderRecord): TimelineEntry[] {
  const events = new Map(record.events.map((event) => [event.event_key, event]))
  const named = new Set(record.decisions.flatMap(({ evidence }) => namedEvidence(evidence)))
  const inOrder = afterItsCauses(record)
  const entries = [
    ...record.events.flatMap(arrivals),
    ...record.decisions.map((decision) =>
      decided(record, decision, events.get(decision.event_key ?? '')),
    ),
    ...record.answers.map((answer) => answerEntry(answer, named)),
    ...record.operations.flatMap(operationEntries),
    ...record.findings.flatMap((finding) => found(finding, record.runs)),
    ...record.repairs.flatMap((repair) => repairEntries(repair, record.findings)),
    ...record.acts.filter((act) => !isToldAsRepair(record, act)).map((act) => acted(record, act)),
  ]
  return entries
    .map(inOrder)
    .sort(
      (a, b) =>
        Date.parse(a.at) - Date.parse(b.at) || order.indexOf(a.what) - order.indexOf(b.what),
    )
}

function arrivals(event: EventView): TimelineEntry[] {
  const { event_id: id, deliveries, last_delivered_at: last } = event
  const entry = entriesAbout(eventReference(event), { event_id: id })
  const by = event.via === 'webhook' ? '' : ` via ${event.via}`
  const arrived = entry('arrived', event.received_at, `${event.event_type} ${id} arrived${by}`, [])
  if (deliveries <= 1 || last === null) return [arrived]
  const bodies =
    event.bodies > 1 ? [`${event.bodies} different bodies had this id; the first is used`] : []
  return [arrived, entry('redelivered', last, `${id} was delivered ${deliveries} times`, bodies)]
}

function decided(
  record: OrderRecord,
  decision: DecisionView,
  event: EventView | undefined,
): TimelineEntry {
  const id = decision.decision_id
  const evidence = isRecord(decision.evidence) ? decision.evidence : {}
  const isOwn = (row: { readonly decision_id: string | null }): boolean => row.decision_id === id
  const operations = record.operations.filter(isOwn)
  const payments = record.payments
    .filter(isOwn)
    .map((each) => ({ ...each, name: `payment ${each.payment_id}` }))
  const effects = record.effects.filter(isOwn).map((each) => ({
    ...each,
    name: `effect ${effectName(each.effect_type, each.effect_reference)}`,
  }))
  const details = [
    `because ${decision.reason}`,
    ...lookedFrom(evidence['fetch']),
    ...payments.map(
      ({ name, amount, currency, applied }) =>
        `${name} ${money(amount, currency)}${applied ? '' : ', rejected'}`,
    ),
    ...effects
      .filter((effect) => !isBookkeeping(record, effect))
      .map(({ name, amount, currency }) =>
        amount === null ? name : `${name} ${money(amount, currency)}`,
      ),
    ...operations.map((each) => `operation ${operationName(each)} (${each.operation_id})`),
    ...ownOperation(record, decision.kind, evidence['operation']),
    ...decidedAnew(evidence['redecided']),
    ...pairs(evidence['absorbed']).map((name) => `${name} already recorded: no change`),
    ...textsOf(evidence['granted']).map((name) => `granted ${name}`),
    ...textsOf(evidence['revoked']).map((name) => `revoked ${name}`),
    ...textsOf(evidence['would_grant']).map((name) => `in shadow: would grant ${name}`),
    ...textsOf(evidence['would_send']).map((name) => `in shadow: would send ${name}`),
    `decision ${id} by ${decision.actor}${decision.workflow_version === null ? '' : `, version ${decision.workflow_version}`}${decision.attempts > 1 ? `, attempt ${decision.attempts}` : ''}`,
  ]
  const what = event === undefined ? '' : `${event.event_type} ${event.event_id}: `
  const outcome = `${wordsOf(decision.kind)}${movement(decision.from_state, decision.to_state)}`
  const isOwnEvent = isInternal(event?.event_type ?? null)
  const later = laterOutcome(record, decision)
  return {
    at: decision.decided_at,
    what: 'decided',
    ...(['contradicted', 'dead'].includes(decision.kind) && { tone: 'bad' }),
    ...(decision.kind === 'deferred' && { tone: 'warn' }),
    text: what + outcome,
    ...(isOwnEvent && { plain_text: outcome }),
    ...(later !== null && { brief_text: isOwnEvent ? later : what + later }),
    details,
    event_id: event?.event_id ?? null,
    decision_id: id,
    links: [
      ...(event === undefined ? [] : [eventReference(event)]),
      ...operations.map((each): Reference => ({ kind: 'operation', id: each.operation_id })),
    ],
    figures: [...payments, ...effects].flatMap(({ name, amount, currency }) =>
      amount === null || currency === null ? [] : [{ name, amount: amount.toString(), currency }],
    ),
  }
}

/**
 * Every decision that records something has the kind `fulfilled`, also that of a refund. After an order's first, that
 * word would read as another delivery, so the later ones say what they recorded. Null for any other decision.
 */
function laterOutcome(record: OrderRecord, decision: DecisionView): string | null {
  const { decisions, payments, effects, findings } = record
  const { decision_id: id, kind, from_state: from, to_state: to } = decision
  if (kind !== 'fulfilled' || decision === decisions.find((each) => each.kind === kind)) return null
  const own = effects.filter((each) => each.decision_id === id && !isBookkeeping(record, each))
  // After a deposit or a hold, this is the decision in which `fulfill` ran.
  if (own.some(({ effect_type: type }) => type === 'fulfillment')) return null
  const nth = payments.filter(({ applied }) => applied).findIndex((each) => each.decision_id === id)
  const payment = ['payment', 'second payment'][nth] ?? 'another payment'
  const isRepeat = own.length === 0 || pairs(Object(decision.evidence).absorbed).length > 0
  if (nth > 0 && isRepeat && findings.some((each) => each.kind === 'paid_twice'))
    return `${payment} recorded, not fulfilled again${from === to ? '' : movement(from, to)}`
  const names = new Set([...(nth < 0 ? [] : [payment]), ...own.map((each) => each.effect_type)])
  const recorded = names.size === 0 ? 'updated' : `${[...names].join(', ')} recorded`
  return recorded + movement(from, to)
}

/** Hookledger's own events, such as the one that announces a sale, have a hash for an id. */
export function isInternal(eventType: string | null): boolean {
  return eventType?.startsWith('hookledger.') === true
}

/** A new decision tells which one it stands in the place of, and what it says of that event. */
function decidedAnew(told: unknown): string[] {
  if (!isRecord(told)) return []
  const { event, decision, as, because } = told
  return [
    `for ${String(event)}, replacing decision ${String(decision)}: ${String(as)}, ${String(because)}`,
  ]
}

/** An event that our own call caused, and a decision that ended an operation, name it. */
function ownOperation(record: OrderRecord, kind: string, named: unknown): string[] {
  if (typeof named !== 'string') return []
  const known = record.operations.find((operation) => operation.operation_id === named)
  const what = known === undefined ? named : `${operationName(known)} (${named})`
  return [kind === 'canceled' ? `${what} is not sent` : `caused by outbox operation ${what}`]
}

function found(finding: FindingView, runs: readonly RunView[]): TimelineEntry[] {
  const { finding_id: id, kind, title } = finding
  const entry = entriesAbout({ kind: 'finding', id }, { event_id: finding.event_id })
  const times = finding.times_seen > 1 ? `, seen ${finding.times_seen} times` : ''
  const text = `problem ${kind} (${finding.severity} severity)${times}`
  const opened = entry('found', finding.first_seen_at, text, [
    `${id}, owner ${finding.owner}, due ${finding.due_at}`,
    ...figures(finding.evidence),
    ...seenBy(finding, finding.first_seen_at, runs),
  ])
  // Each reconciliation run sees a problem again, which would read as if it had happened again.
  const first = { ...opened, plain_text: `${title}${times}`, ...(times && { brief_text: title }) }
  if (finding.closed_at === null) return [first]
  const closed = entry('closed', finding.closed_at, `problem ${kind} ${finding.state}`, [
    ...(finding.closed_because === null ? [] : [`because ${finding.closed_because}`]),
    id,
    ...seenBy(finding, finding.closed_at, runs),
  ])
  const end = isSettled(finding.dismissed_until) ? 'settled' : finding.state
  return [first, { ...closed, plain_text: `“${title}” was ${end}` }]
}

/** The pass that was under way: two that overlapped are both named. */
function seenBy(finding: FindingView, at: string, runs: readonly RunView[]): string[] {
  if (!isSeenByPasses(finding)) return []
  const moment = Date.parse(at)
  return runs
    .filter(
      (run) =>
        Date.parse(run.started_at) <= moment &&
        moment <= Date.parse(run.finished_at ?? run.seen_at),
    )
    .map(
      (run) =>
        `during the ${run.how} reconciliation of ${run.source} by ${run.actor} (${run.run_id})`,
    )
}

/** A repair is told once, with more than its act says. */
function isToldAsRepair({ repairs }: OrderRecord, { target, acted_at: at }: ActView): boolean {
  return repairs.some((each) => target === `finding:${each.finding_id}` && at === each.applied_at)
}

function acted(record: OrderRecord, act: OrderRecord['acts'][number]): TimelineEntry {
  const problem = record.findings.find(({ finding_id: id }) => act.target === `finding:${id}`)
  const command = commandOf(act.act)
  const about = problem === undefined ? act.target : `“${problem.title}”`
  return {
    at: act.acted_at,
    what: 'acted',
    text: `${act.actor} ran ${act.act} on ${act.target}`,
    ...((problem !== undefined || command !== act.act) && {
      plain_text: `${act.actor} ran ${command} on ${about}`,
    }),
    details: [`because ${act.reason}`, ...figures(act.request)],
    event_id: null,
    decision_id: null,
    links: targetOf(record, act),
    figures: [],
  }
}

/** The figures of a finding's evidence, as `name value` pairs of one line. */
export function figures(evidence: unknown): string[] {
  if (!isRecord(evidence)) return []
  const shown = Object.entries(evidence).filter(
    ([key, value]) => key !== 'cause_code' && value !== null && typeof value !== 'object',
  )
  return shown.length === 0
    ? []
    : [shown.map(([key, value]) => `${key} ${inPresentWords(String(value))}`).join(', ')]
}

/** `license`, or `refund re_1`. */
export function effectName(type: string, reference: string): string {
  return reference === '' ? type : `${type} ${reference}`
}

/** An amount with its currency, or nothing. */
export function money(amount: bigint | null, currency: string | null): string {
  return amount === null || currency === null ? '' : formatMoney({ amount, currency })
}

/** `[[type, reference], …]` as the engine writes them. */
function pairs(value: unknown): string[] {
  if (!Array.isArray(value)) return []
  return value.flatMap((each) =>
    Array.isArray(each) && typeof each[0] === 'string'
      ? [effectName(each[0], typeof each[1] === 'string' ? each[1] : '')]
      : [],
  )
}

/** Links to the target of an action, such as `event:12`. An order needs no link on its own page. */
function targetOf(record: OrderRecord, { target }: ActView): Reference[] {
  const [, kind = '', id = ''] = /^(\w+):(.*)$/s.exec(target) ?? []
  if (kind === 'operation' || kind === 'finding' || kind === 'subject') return [{ kind, id }]
  if (kind !== 'event') return []
  return record.events.filter((event) => event.event_key === id).map(eventReference)
}

/** `orders` numbers each change of state and each payment as an effect, which the decision's own lines already show. */
function isBookkeeping({ order }: OrderRecord, effect: EffectView): boolean {
  return (
    order?.workflow === ordersWorkflowName && ['change', 'captured'].includes(effect.effect_type)
  )
}
