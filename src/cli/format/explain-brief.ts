/** What `explain` prints without `--verbose`: one line for each payment and event, and what is still open. */
import { briefStep, mainSteps } from '../../base/core/outline.ts'
import type { ExplainedRecord, Explanation } from '../../operator/explain/explain.ts'
import type { UntaggedPayment } from '../../operator/explain/untagged.ts'
import { tagKey } from '../../orders/rules/options/options.ts'
import { phrases } from '../../base/core/stored-phrases.ts'
import { unmetAction } from '../../operator/outbox/story.ts'
import type { OperationRecord } from '../../operator/outbox/views.ts'
import {
  appOrderLines,
  entitlementName,
  eventLine,
  openLines,
  sections,
  story,
  whatWasAsked,
} from './explain-record.ts'
import { holdingLines, openingLines } from './explain-text.ts'
import type { PaymentLines } from '../payment-lines.ts'
import type { Style } from './output.ts'
import { joinLines, moment } from './table.ts'

/** The most payments, and the most events, of a customer. */
const mostLines = 12

export function briefText(
  found: Explanation,
  lineOf: PaymentLines,
  untagged: readonly UntaggedPayment[],
  style: Style,
): string {
  const { asked, records } = found
  const isCustomer = asked.kind === 'subject' || asked.kind === 'customer'
  const opening = openingLines(found, style, lineOf)
  const open = records.flatMap((record) => openLines(record, style))
  return joinLines([
    ...untaggedLines(untagged, style),
    ...opening,
    ...(isCustomer
      ? customerLines(found, lineOf, style, untagged.length > 0)
      : records.flatMap((record) => recordLines(found, record, lineOf, style))),
    // The advice for a customer's problems is printed once.
    ...sections(style, { open: open.filter((line) => !opening.includes(line)) }),
    '',
    style.faint('--verbose shows every step.'),
  ])
}

function untaggedLines(payments: readonly UntaggedPayment[], style: Style): string[] {
  if (payments.length === 0) return []
  const ids = payments.map(({ id }) => id).join()
  return [
    ...payments.map(({ paid }) =>
      style.bad(`Paid ${paid} and was not served: the payment has no ${tagKey} tag.`),
    ),
    `  what to do: Unless another app has sold this, put orders.tag(id) into the payment's metadata at checkout. Then refund this buyer, or serve them yourself and run hookledger payments delivered ${ids}`,
    '',
  ]
}

/** Each reason once. A type that nothing handles is the least likely to matter, so those come last, in one line. */
function ignoredLines({ records }: Explanation): string[] {
  const reasons = new Set(records.flatMap(({ decisions }) => decisions.map((each) => each.reason)))
  const own = [...reasons].filter((reason) => !reason.startsWith(phrases.unhandled))
  const types = [...reasons].flatMap((reason) =>
    own.includes(reason) ? [] : reason.slice(phrases.unhandled.length).trim(),
  )
  return [...own, ...(types.length === 0 ? [] : [`${phrases.unhandled} ${types.join(', ')}`])].map(
    (reason) => `  because ${reason}`,
  )
}

function customerLines(
  found: Explanation,
  lineOf: PaymentLines,
  style: Style,
  isExplained: boolean,
): string[] {
  const { records } = found
  const operations = records.flatMap((record) => record.operations)
  const withOperations = (line: string, isOwn: (each: OperationRecord) => boolean): string =>
    [line, ...operations.filter(isOwn).map((each) => operationText(each, style))].join('; ')
  const isSale = ({ order, payments, effects }: ExplainedRecord): boolean =>
    payments.length > 0 ||
    (order !== null && !/^(?:billing-|grant$)/.test(order.workflow)) ||
    effects.some(({ effect_type: type }) => type === 'sale')
  const payments = records
    .filter(isSale)
    .flatMap(({ order }) => order ?? [])
    .toSorted((a, b) => a.opened_at.localeCompare(b.opened_at))
    .map(({ order_id: id, state }) =>
      withOperations(
        `${lineOf(id) ?? 'order'} ${style.faint(`(${id})`)}: ${state}`,
        (each) => each.order_id === id,
      ),
    )
  const loose = operations.filter((each) => each.order_id === null)
  const queuing = new Set(loose.map((each) => each.queued_by?.event_id))
  const ofOrders = new Set(
    records.flatMap(({ decisions }) => decisions.flatMap((d) => (d.order_id ? d.event_key : []))),
  )
  const all = records.flatMap((record) => record.events)
  const events = [...new Map(all.map((each) => [each.event_key, each])).values()]
    .filter(
      ({ event_id: id, event_key: key, state }) =>
        queuing.has(id) || (state !== 'ignored' && !ofOrders.has(key)),
    )
    .map(({ occurred_at: at, received_at: received, event_type: type, event_id: id, state }) =>
      withOperations(
        `${moment(at ?? received).slice(0, 16)} ${type} ${style.faint(`(${id})`)}: ${state}`,
        (each) => loose.includes(each) && each.queued_by?.event_id === id,
      ),
    )
    .sort()
  const access = records
    .flatMap(({ entitlements }) => entitlements)
    .filter((row) => row.active && (row.valid_until ?? 'never') > new Date().toISOString())
  const shown = sections(style, {
    access: [...new Set(access.map(accessText))],
    ...holdingLines(found),
    payments: newest(payments),
    'events (UTC)': newest(events),
  })
  if (shown.length > 0 || all.length === 0) return [style.strong(found.asked.id), ...shown]
  return [
    style.strong(found.asked.id),
    'Every event that names this customer was ignored.',
    ...(isExplained ? [] : ignoredLines(found)),
  ]
}

function accessText(row: ExplainedRecord['entitlements'][number]): string {
  return `${entitlementName(row)}${row.valid_until === null ? '' : `, until ${row.valid_until.slice(0, 10)}`}`
}

function newest(lines: readonly string[]): readonly string[] {
  const older = lines.length - mostLines
  return older > 1 ? [`… ${older} older ones`, ...lines.slice(older)] : lines
}

function operationText(operation: OperationRecord, style: Style): string {
  const { destination, name, state } = operation
  const unmet = unmetAction(operation)
  const hasFailed = unmet !== null || state === 'dead' || state === 'uncertain'
  const text = `${/^(?:billing|orders):/.test(destination) ? name : destination} ${unmet ?? state}`
  return hasFailed ? style.bad(text) : text
}

function recordLines(
  { asked }: Explanation,
  record: ExplainedRecord,
  lineOf: PaymentLines,
  style: Style,
): string[] {
  const { order, timeline } = record
  const outline = mainSteps(timeline).map(briefStep)
  const line = lineOf(order?.order_id ?? null)
  return [
    ...whatWasAsked(asked, record),
    ...(order === null
      ? record.events.map(eventLine)
      : [
          `${style.strong(`order ${order.order_id}`)} is ${order.state}${order.entitles ? ' and grants access' : ''}`,
        ]),
    ...(line === null ? [] : [line]),
    ...appOrderLines(record, style),
    '',
    ...story(outline, asked.kind === 'event' ? asked.id : null, style),
  ]
}
