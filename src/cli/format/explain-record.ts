/** One order or event in `explain`: what it is now, then its timeline, then what is still open. */
import { unlimited } from '../../billing/rules/catalogue.ts'
import { isSettled } from '../../base/core/finding-states.ts'
import type { ExplainedRecord, Explanation } from '../../operator/explain/explain.ts'
import { openLook } from '../../operator/explain/look-story.ts'
import type { TimelineEntry } from '../../operator/explain/timeline-entry.ts'
import { effectName, figures, money } from '../../operator/explain/timeline.ts'
import type { EventView } from '../../operator/ledger/views.ts'
import { openStates } from '../../operator/outbox/operations.ts'
import { nextStep, operationName, unmetAction } from '../../operator/outbox/story.ts'
import type { OperationRecord } from '../../operator/outbox/views.ts'
import { adviceText } from './advice-text.ts'
import type { Style } from './output.ts'
import { columns, joinLines, moment, relative } from './table.ts'

export function recordText({ asked }: Explanation, record: ExplainedRecord, style: Style): string {
  return joinLines([
    ...headline(asked, record, style),
    ...appOrderLines(record, style),
    '',
    record.omitted_decisions !== 0 &&
      style.faint(`… ${record.omitted_decisions} older decisions are left out`),
    ...story(record.timeline, asked.kind === 'event' ? asked.id : null, style),
    ...sections(style, { now: nowLines(record, style), open: openLines(record, style) }),
  ])
}

export function whatWasAsked(asked: Explanation['asked'], { order }: ExplainedRecord): string[] {
  const of = order === null ? '' : ` of order ${order.order_id}`
  return asked.kind === 'order' ? [] : [`${asked.id} is ${article(asked.kind)}${of}`]
}

function headline(asked: Explanation['asked'], record: ExplainedRecord, style: Style): string[] {
  const { order } = record
  const found = whatWasAsked(asked, record)
  if (order === null) {
    const operations = record.operations.map(
      (operation) => `operation ${operationName(operation)} is ${operation.state}`,
    )
    return [style.strong(found[0] ?? asked.id), ...record.events.map(eventLine), ...operations]
  }
  const state =
    order.entitles || (record.app_order && order.state === 'paid')
      ? style.good(order.state)
      : style.warning(order.state)
  const facts = [
    order.subject !== null && `for ${order.subject}`,
    order.expected_amount !== null && `expected ${money(order.expected_amount, order.currency)}`,
    order.provider_account !== null && `account ${order.provider_account}`,
    `opened ${moment(order.opened_at)}`,
  ]
  return [
    ...found,
    `${style.strong(`order ${order.order_id}`)} of workflow ${order.workflow} is ${state}${order.entitles ? ' and grants access' : ''}`,
    facts.filter(Boolean).join(', '),
    ...(order.names.length === 0
      ? []
      : [`provider ids: ${order.names.map((name) => `${name.kind} ${name.name}`).join(', ')}`]),
  ]
}

export function appOrderLines(
  { app_order: own, delivered_by_hand: byHand }: ExplainedRecord,
  style: Style,
): string[] {
  const answer = byHand ? [byHand.text] : []
  if (own === undefined) return answer
  const { row, row_error: error, kept, fulfilled, authorized } = own
  const absence = error === null ? 'is missing' : `cannot be read (${error})`
  return [
    own.from_sale
      ? 'it comes from a sale, and has no row'
      : `your row ${row === null ? absence : `is ${row.state}, with a total of ${row.total}`}`,
    kept === null
      ? 'no payment is recorded'
      : `${kept} is kept, and fulfill has ${fulfilled && !byHand ? '' : 'not '}run`,
    ...answer,
    ...own.problems.map((problem) => style.bad(problem)),
    ...(row?.number === undefined ? [] : [`its number is ${row.number}`]),
    ...(row?.description === undefined ? [] : [`it is for ${row.description}`]),
    ...(row?.link === undefined ? [] : [`its page is ${row.link}`]),
    ...(own.sale?.email ? [`the buyer is ${own.sale.email}`] : []),
    ...(own.sale?.items ?? []).map(
      (item) => `sold ${item.quantity} × ${item.description} for ${item.total}`,
    ),
    ...(row?.account === undefined ? [] : [`only the account ${row.account} may pay it`]),
    ...(authorized === undefined ? [] : [`${authorized} is authorized`]),
    ...(row?.due === undefined ? [] : [`${row.due} is due`]),
    ...own.requests.map(({ kind, key, status, targets, reason }) =>
      [`${kind} ${JSON.stringify(key)} is ${status}`, targets.join(', '), reason]
        .filter(Boolean)
        .join(': '),
    ),
  ]
}

function article(kind: Explanation['asked']['kind']): string {
  if (kind === 'event' || kind === 'operation') return `an ${kind}`
  if (kind === 'effect') return 'the reference of an effect'
  return `a ${kind === 'finding' ? 'problem' : kind}`
}

export function eventLine(event: EventView): string {
  const { event_type: type, source, state } = event
  const details = [
    `from ${source}`,
    `${event.deliveries} ${event.deliveries === 1 ? 'delivery' : 'deliveries'}`,
    ...(event.attempts === 0 ? [] : [`attempt ${event.attempts}`]),
    ...(event.next_attempt_at === null ? [] : [`next attempt ${relative(event.next_attempt_at)}`]),
    ...(event.last_error === null ? [] : [`last error: ${event.last_error}`]),
  ]
  return `${type} ${event.event_id} is ${state}: ${details.join(', ')}`
}

const marks: Readonly<Record<TimelineEntry['what'], string>> = {
  arrived: '·',
  redelivered: '·',
  decided: '▸',
  recorded: '·',
  called: '→',
  looked: '◦',
  found: '!',
  repaired: '»',
  verified: '✓',
  closed: '✓',
  acted: '»',
}

export function story(
  timeline: readonly TimelineEntry[],
  askedEvent: string | null,
  style: Style,
): string[] {
  const lines: string[] = []
  let day = ''
  for (const entry of timeline) {
    const [date = '', time = ''] = moment(entry.at).split(' ')
    if (date !== day) lines.push(style.faint(`${date} UTC`))
    day = date
    const about =
      askedEvent !== null && entry.event_id === askedEvent ? style.strong(entry.text) : entry.text
    const text = entry.what === 'found' ? style.warning(about) : about
    lines.push(`  ${style.faint(time)} ${marks[entry.what]} ${text}`)
    for (const detail of entry.details) lines.push(`${' '.repeat(17)}${style.faint(detail)}`)
  }
  return lines
}

export function sections(style: Style, byTitle: Record<string, readonly string[]>): string[] {
  return Object.entries(byTitle).flatMap(([title, lines]) =>
    lines.length === 0 ? [] : ['', style.strong(title), ...lines.map((line) => `  ${line}`)],
  )
}

function nowLines(record: ExplainedRecord, style: Style): string[] {
  const rows = [
    ...record.payments.map((payment) => [
      'payment',
      payment.payment_id,
      `${money(payment.amount, payment.currency)}${payment.applied ? '' : ', rejected'}`,
    ]),
    ...record.effects.map((effect) => [
      'effect',
      effectName(effect.effect_type, effect.effect_reference),
      `${money(effect.amount, effect.currency)}${effect.payment_id === null ? '' : ` of ${effect.payment_id}`} (decision ${effect.decision_id})`.trim(),
    ]),
    ...record.entitlements.map((row) => ['entitlement', ...entitlementCells(row, style)]),
    ...record.operations.map((operation) => [
      'operation',
      operationName(operation),
      operationState(operation, style),
    ]),
  ]
  return rows.length === 0 ? [] : columns(rows).split('\n')
}

export function entitlementName(row: ExplainedRecord['entitlements'][number]): string {
  return `${row.subject} ${row.entitlement}${row.quantity === 1n ? '' : ` ×${Number(row.quantity) >= unlimited ? 'unlimited' : row.quantity}`}`
}

export function entitlementCells(
  row: ExplainedRecord['entitlements'][number],
  style: Style,
): string[] {
  return [entitlementName(row), entitlementState(row, style)]
}

function entitlementState(row: ExplainedRecord['entitlements'][number], style: Style): string {
  const until = row.valid_until === null ? '' : `, until ${moment(row.valid_until)}`
  if (row.active) return `${style.good('active')}${until}, granted by decision ${row.granted_by}`
  return `${row.stated ? 'inactive: the order’s state grants no access' : 'removed'}, changed by decision ${row.changed_by}`
}

/** Its state, with what the destination said of it. */
function operationState(operation: OperationRecord, style: Style): string {
  const { state, attempts, receipt } = operation
  const unmet = unmetAction(operation)
  if (unmet !== null) return `${style.bad(unmet)} (${operation.operation_id})`
  const bad = state === 'dead' || state === 'uncertain'
  const shown = bad ? style.bad(state) : state === 'sent' ? style.good(state) : state
  const tries = attempts > 1 ? `, attempt ${attempts}` : ''
  const [said] = figures(receipt)
  return `${shown}${tries}${said === undefined ? '' : `: ${said}`} (${operation.operation_id})`
}

function openOperation(operation: OperationRecord, style: Style): string {
  const { at, text, asks } = nextStep(operation)
  const why = operation.last_error === null ? '' : ` after ${operation.last_error}`
  const line = `${operationName(operation)} is ${operation.state}${why}: ${at === null ? '' : `${relative(at)} `}${text}`
  return asks ? style.bad(line) : line
}

export function openLines(record: ExplainedRecord, style: Style): string[] {
  const eventsIn = (state: EventView['state']) =>
    record.events.filter((each) => each.state === state)
  const isDone = ({ event_key: key }: EventView): boolean =>
    record.findings.some(
      (each) =>
        each.kind === 'dead_event' && each.event_key === key && isSettled(each.dismissed_until),
    )
  return [
    ...eventsIn('deferred').map((event) => {
      const until =
        event.deadline_at === null
          ? ''
          : ` until ${moment(event.deadline_at)} (${relative(event.deadline_at)})`
      return `${event.event_type} ${event.event_id} waits for ${event.waits_for}${until}`
    }),
    ...eventsIn('dead')
      .filter((event) => !isDone(event))
      .map((event) =>
        style.bad(
          `${event.event_type} ${event.event_id} is dead: ${event.last_error}; try: hookledger replay ${event.event_id}`,
        ),
      ),
    ...eventsIn('pending').map((event) => {
      const next =
        event.next_attempt_at === null ? '' : `, next attempt ${relative(event.next_attempt_at)}`
      const waits = event.waits_for === null ? '' : `: waits for ${event.waits_for}`
      return `${event.event_type} ${event.event_id} is pending${waits}${event.last_error === null ? '' : ` after ${event.last_error}`}${next}`
    }),
    ...record.looks.map(openLook).filter((line) => line !== null),
    ...record.operations
      .filter((operation) => openStates.includes(operation.state))
      .map((operation) => openOperation(operation, style)),
    ...record.findings
      .filter((finding) => finding.state === 'open' || finding.state === 'repairing')
      .flatMap((finding) => {
        const due = finding.overdue
          ? style.bad(`was due ${relative(finding.due_at)}`)
          : `due ${relative(finding.due_at)}`
        return [
          `${finding.title} (${finding.severity} severity, owner: ${finding.owner}), ${due}: hookledger problems show ${finding.finding_id.slice(0, 8)}`,
          `  what to do: ${adviceText(finding.advice, finding.finding_id)}`,
        ]
      }),
  ]
}
