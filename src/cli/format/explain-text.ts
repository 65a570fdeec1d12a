/** What `explain --verbose` prints: the customer's problems and holdings, and then each order's record. */
import { unlimited } from '../../billing/rules/catalogue.ts'
import type { SubjectActView } from '../../operator/customers/acts-about-subjects.ts'
import type { CustomerProblem } from '../../operator/customers/problems.ts'
import { creditEntryLimit, type Explanation } from '../../operator/explain/explain.ts'
import { money } from '../../operator/explain/timeline.ts'
import type { PaymentLines } from '../payment-lines.ts'
import { adviceText } from './advice-text.ts'
import { entitlementCells, recordText, sections } from './explain-record.ts'
import type { Style } from './output.ts'
import { moment } from './table.ts'
import { takingsStoryLines } from './takings-text.ts'
import { unservedLines } from './unserved-text.ts'

/** The text of an explanation. */
export function explainText(found: Explanation, style: Style): string {
  const { asked, subject_acts: said, records } = found
  const others = records.length > 1 ? [`${asked.id} leads to ${records.length} orders`, ''] : []
  const [, ...summary] = summaryLines(found, style)
  return [
    ...openingLines(found, style),
    ...(summary.length === 0 ? [] : [...summary, '']),
    ...others,
    ...(said.length === 0 ? [] : [...said.map(saidLine), '']),
    ...records.flatMap((record, index) => [
      ...(index > 0 ? [''] : []),
      recordText(found, record, style),
    ]),
    ...sections(style, {
      'top-up': topUpLines(found),
      [`credit history (up to ${creditEntryLimit} latest entries)`]:
        found.credit_history.map(creditLine),
    }),
  ].join('\n')
}

/** What the provider took, and the customer's problems. */
export function openingLines(found: Explanation, style: Style, lineOf?: PaymentLines): string[] {
  return [
    ...takingsStoryLines(found.takings, style),
    ...found.problems.flatMap(({ title, advice, ...problem }) => [
      style.bad(title === undefined ? problem.cause : `${title}. ${problem.cause}`),
      ...(lineOf?.(problem.order_id)
        ? [`  ${lineOf(problem.order_id)} ${style.faint(`(${problem.order_id})`)}`]
        : []),
      ...(advice === undefined
        ? []
        : [`  what to do: ${adviceText(advice, problem.kind === 'finding' ? problem.id : null)}`]),
      `  ${fixOf(problem)}`,
      '',
    ]),
    ...found.unserved.flatMap((sale) => [...unservedLines(sale, style), '']),
  ]
}

/** What the customer has now, by the title of each section. */
export function holdingLines(found: Explanation): Record<string, string[]> {
  return {
    subscriptions: found.subscriptions.map(subscriptionLine),
    usage: found.usage.map(usageLine),
    'free plan': found.free_plan.map(freePlanLine),
    credits: found.credits.map(
      ({ subject, credit, balance, frozen, held }) =>
        `${subject} has ${balance} ${credit}${frozen ? `, and ${frozen} frozen by a dispute` : ''}${held ? `, and ${held} reserved` : ''}`,
    ),
  }
}

/** A single order's own lines already say what it gives. */
function summaryLines(found: Explanation, style: Style): string[] {
  const records = ['subject', 'customer'].includes(found.asked.kind) ? found.records : []
  return sections(style, {
    access: records.flatMap(({ entitlements }) =>
      entitlements.map((row) => entitlementCells(row, style).join(': ')),
    ),
    ...holdingLines(found),
    payments: records.flatMap(({ payments, order }) =>
      payments.map(
        ({ amount, currency }) =>
          `${money(amount, currency)} for order ${order?.order_id}, which is ${order?.state}`,
      ),
    ),
  })
}

function usageLine(period: Explanation['usage'][number]): string {
  const { subject, meter, used, billable, sent, withheld, invoiced } = period
  return [
    `${subject} used ${used} ${meter} from ${moment(period.period_start)} to ${moment(period.period_end)}: ${billable} billable, ${sent} sent`,
    ...(withheld === '0' ? [] : [`${withheld} withheld`]),
    ...(invoiced === null ? [] : [`${invoiced} invoiced`]),
  ].join(', ')
}

function subscriptionLine(of: Explanation['subscriptions'][number]): string {
  const { id, state, items, scheduled, endsAt } = of
  const names = (list: typeof items): string =>
    list.map(({ product, quantity }) => `${product} × ${quantity}`).join(' + ') ||
    'no listed product'
  const isOver = state === 'ended' || state === 'expired'
  return [
    `${id} is ${state}, with ${names(items)}`,
    ...(scheduled === null || isOver
      ? []
      : [`it changes to ${names(scheduled.items)} at ${moment(scheduled.at)}`]),
    ...(endsAt === null || isOver ? [] : [`it ends at ${moment(endsAt)}`]),
  ].join('; ')
}

function freePlanLine({ subject, entitlements, due }: Explanation['free_plan'][number]): string {
  const parts = [
    ...Object.entries(entitlements).map(
      ([name, n]) => `${n >= unlimited ? 'unlimited' : n} ${name}`,
    ),
    ...Object.entries(due).map(([credit, amount]) => `${amount} ${credit} not yet drawn`),
  ]
  return [`${subject} is on it`, ...parts].join(', ')
}

/** One line for each rule, then one for each purchase with a saved card. */
function topUpLines({ top_ups: rules, card_purchases: purchases }: Explanation): string[] {
  return [
    ...rules.map(
      (rule) =>
        `${rule.subject} buys ${rule.quantity} ${rule.product} below ${rule.below} ${rule.credit}: ` +
        `${rule.state}${rule.stop_reason === null ? '' : ` (${rule.stop_reason})`}, ` +
        `${rule.bought_this_month} of ${rule.max_per_month} this month, set by ${rule.set_by} ${moment(rule.set_at)}`,
    ),
    ...purchases.map(
      (each) =>
        `${moment(each.started_at)} ${each.credit === null ? 'buy' : 'top-up'} of ${each.quantity} ${each.product}: ${each.outcome} (${each.operation_id})`,
    ),
  ]
}

function creditLine(entry: Explanation['credit_history'][number]): string {
  const { subject, kind, amount, credit, key, order_id: order, actor, reason } = entry
  const isSpend = kind === 'spend' || kind === 'unspend'
  const cause =
    actor === null ? (isSpend ? `key ${key}` : (order ?? reason)) : `by ${actor}: ${reason}`
  const what = `${moment(entry.recorded_at)} ${subject} ${amount} ${credit} (${kind})`
  return cause === null ? what : `${what}, ${cause}`
}

function fixOf({ fix, kind, id, customer_id: customer }: CustomerProblem): string {
  const ref = kind === 'event' ? id.slice(id.indexOf('/') + 1) : id.slice(0, 8)
  // Access without an end would outlast a refund, so the problem's own advice stands alone.
  if (fix === null || fix === 'grant')
    return `details: hookledger explain ${kind === 'event' ? ref : id}`
  const commands = {
    accept: `repair plan ${ref} --choice accept`,
    repair: `repair plan ${ref}`,
    replay: `replay ${ref}`,
    redecide: `replay ${ref} --redecide --plan`,
    retry: `outbox retry ${ref} --reason '…'`,
    link: `subject link ${customer ?? 'CUSTOMER'} SUBJECT --reason '…'`,
  }
  return `fix: hookledger ${commands[fix]}`
}

function saidLine(act: SubjectActView): string {
  const [, name = ''] = /^\w+:(.*)$/s.exec(act.target) ?? []
  const what =
    act.source === null
      ? `${name} became ${act.subject}`
      : `customer ${name} of ${act.source} is ${act.subject}`
  return `${what}, by ${act.actor} ${moment(act.acted_at)}: ${act.reason}`
}
