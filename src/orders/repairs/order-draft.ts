/** Plans a repair of one of the app's orders. It is decided like an event, so the app's hooks run in its commit. */
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { commandEvent, fetchedEvent, itemsOf, type Command } from '../rules/route/read-report.ts'
import { numbered, OrderFacts } from '../rules/facts/order-facts.ts'
import { inspectOrders } from '../rules/rows/compare-with-ledger.ts'
import { recordPayment } from '../rules/facts/record-payment.ts'
import { refundedOf } from '../rules/options/payment-records.ts'
import { noHistory, readHistories } from '../rules/requests/history.ts'
import { addUnseenRequests } from '../rules/requests/open.ts'
import type { AppRow } from '../rules/rows/app-rows.ts'
import { snapshotOf } from '../rules/decide/state.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import type { MadeEvent } from '../../engine/workflow/provider-reads/records.ts'
import {
  orderAsItIs,
  providerChange,
  type ProviderChange,
} from '../../recovery/repair/findings/change.ts'
import { checkedChoice, ChoiceNeeded } from '../../recovery/repair/findings/choices.ts'
import {
  impossible,
  NothingToDo,
  voiding,
  type OrderChange,
} from '../../recovery/repair/findings/draft.ts'
import type { FindingRow } from '../../recovery/repair/findings/finding.ts'
import type { ChoiceOffer } from '../../recovery/repair/findings/plan.ts'
import type { PlannedFrom } from '../../recovery/repair/findings/planned-draft.ts'
import type { DraftInput, RepairContext } from '../../recovery/repair/findings/ports.ts'
import type { OrderPayment } from './fetch-payments.ts'
import { resendAdvice } from '../rules/finding-kinds.ts'
import { orderOffers } from './order-choices.ts'
import { planRefund } from './order-refund.ts'
import { formatMoney } from '../../base/core/money.ts'
import { phrases } from '../../base/core/stored-phrases.ts'
import type { RequestFacts } from '../rules/requests/facts.ts'
import { planRetry } from './order-retry.ts'
import { repairSales } from '../rules/sales/for-fulfill.ts'
import { rowOf } from '../rules/sales/row.ts'
import type { Sale } from '../rules/options/sale.ts'
import type { OrdersRepairContext } from '../with-orders.ts'

interface Input extends DraftInput {
  readonly context: RepairContext
  readonly orders: ResolvedOrders
  readonly tx: Executor
  readonly payments: readonly OrderPayment[]
  /** For `fulfill`, if it receives one, or why it could not be fetched. */
  readonly sale: Sale | Error | undefined
}

interface Repair extends Input {
  readonly held: OrderChange | null
  readonly row: AppRow | undefined
  readonly choices: readonly ChoiceOffer[]
}

type Chosen = Pick<PlannedFrom, 'choice' | 'change' | 'refund' | 'choices'>

const runsFulfill = `${phrases.runsHook} fulfill hook`
const runsChanged = `${phrases.runsHook} changed hook`

/** The plan's notes name the hooks that it runs. */
export async function chooseOrderRepair(input: Input): Promise<Chosen> {
  const { change, ...chosen } = await choose(input)
  const { data } = change?.effects.find(({ type }) => type === 'fulfillment') ?? {}
  if (data !== undefined && !data['isShipped'] && input.sale !== undefined) {
    if (input.sale instanceof Error) throw input.sale
    repairSales.set(data, input.sale)
  }
  const hooks: string[] = (change?.effects ?? []).flatMap(({ type, data }) => {
    if (type === 'fulfillment') return data['isShipped'] ? [] : runsFulfill
    return data['runsHook'] === true && input.orders.options.changed ? runsChanged : []
  })
  if (chosen.choice === 'accept' && !hooks.includes(runsFulfill))
    hooks.unshift(
      'does not run your fulfill hook, because the order is already fulfilled: deliver anything more yourself',
    )
  const resend = resendAdvice(input.finding.evidence)
  if (resend !== undefined && hooks.includes(runsFulfill)) hooks.push(resend)
  return { ...chosen, change: change && { ...change, notes: [...change.notes, ...hooks] } }
}

/** Call it after the hook has run. @throws HookledgerError HKL_REPAIR_IMPOSSIBLE, which rolls the repair back */
export async function requireRestored(
  { db, orders }: OrdersRepairContext,
  tx: Executor,
  { kind, orderId }: FindingRow,
): Promise<void> {
  if (orderId === null || kind !== 'row_differs') return
  const [after] = await inspectOrders(db, tx, orders.rows, [orderId])
  if (after?.difference)
    throw impossible(
      `nothing was applied, because your changed hook did not end the difference (${after.difference}): have it write the row when restoring is true, or correct this yourself and choose keep`,
    )
}

async function choose(input: Input): Promise<Chosen> {
  const { context, orders, tx, finding, asked, writes, payments } = input
  const { rows, options } = orders
  const id = finding.orderId ?? ''
  const choices = orderOffers(context.kinds, finding, payments)
  const isPlain = choices[0]?.choice === 'provider' || finding.kind === 'tampered'
  const typed =
    asked.choice ?? (asked.to === undefined ? (isPlain ? choices[0]?.choice : undefined) : 'target')
  if (typed === undefined) throw new ChoiceNeeded('this problem needs your decision', choices)
  if (asked.to !== undefined && (typed !== 'target' || finding.kind !== 'paid_here'))
    throw new ChoiceNeeded(
      "--to cannot be used here, because the order's state follows from its payments",
      choices,
    )
  if (
    typed.startsWith('refund') &&
    payments.length > 0 &&
    !payments.some(({ canRefund }) => canRefund)
  )
    throw new ChoiceNeeded(
      'the source cannot refund: set its API key or payments.refund, or refund at the provider',
      choices,
    )
  const { name, about } = checkedChoice(typed, choices)
  const held = await orderAsItIs(context, tx, id, writes)
  if (writes) await rows.lock(tx, [id], 'wait')
  const row = rowOf(rows, id, OrderFacts.of(held?.before), (await rows.read(tx, [id])).get(id))
  const repair = { ...input, held, choices, row }
  const chosen = { choice: name, refund: null, choices }
  switch (name) {
    case 'provider':
      return { ...chosen, change: await fromProvider(repair) }
    case 'accept':
      return { ...chosen, change: await accept(repair) }
    case 'delivered':
      return { ...chosen, change: await delivered(repair) }
    case 'restore':
      if (options.changed === undefined && finding.kind === 'row_differs')
        throw impossible(
          'orders has no changed hook to run: correct the row yourself, and the next reconciliation closes the problem',
        )
      return { ...chosen, change: await command(repair, { action: 'restore' }) }
    case 'refund':
      return refund(repair, about)
    case 'retry':
      return { ...chosen, change: await retry(repair, id) }
    case 'target':
      return { ...chosen, choice: `target:${asked.to}`, change: voidPayments(repair) }
    default:
      return { ...chosen, change: held }
  }
}

async function fromProvider(repair: Repair): Promise<OrderChange> {
  const sourceId = OrderFacts.of(repair.held?.before).sourceOf(repair.finding.source?.sourceId ?? 0)
  const own = repair.payments.filter(({ source }) => source.sourceId === sourceId)
  const { change, isRecorded, notes } = await fold(
    repair,
    own.flatMap(({ fetched }) => (fetched ? fetchedEvent(fetched) : [])),
  )
  if (change !== null) return change
  const why = ["the provider's records would change nothing", ...notes].join('; ')
  throw new NothingToDo(isRecorded, new ChoiceNeeded(why, repair.choices.slice(1)))
}

const moneyFacts = ['captured', 'refund', 'earlyRefund', 'pendingRefund', 'dispute']

async function accept(repair: Repair): Promise<OrderChange> {
  const isDoubtful = ({ fetched }: OrderPayment): boolean =>
    fetched !== undefined && (fetched?.status !== 'paid' || refundedOf(fetched, 'pending') > 0n)
  const hasMoved = (await presentFacts(repair)).added.some(({ type }) => moneyFacts.includes(type))
  if (hasMoved || repair.payments.some(isDoubtful))
    throw impossible(
      'the payment has changed at the provider, such as by a refund or a dispute: run hookledger reconcile, or wait for its webhook',
    )
  return command(repair, { action: 'accept' })
}

async function delivered(repair: Repair): Promise<OrderChange> {
  // A payment that is held after the fulfillment needs only to count.
  if (OrderFacts.of(repair.held?.before).fulfillment !== undefined) return accept(repair)
  const change = await command(repair, { action: 'delivered' })
  const note =
    'does not run your fulfill hook, now or later: make its changes to your tables yourself'
  return { ...change, notes: [...change.notes, note] }
}

async function retry(repair: Repair, id: string): Promise<OrderChange> {
  const history = (await readHistories(repair.tx, repair.orders, [id])).get(id) ?? noHistory
  const asked = planRetry(await presentFacts(repair), repair.row, history)
  const change = await command(repair, { action: 'retry', retry: asked })
  const note = `makes the ${asked.kind} request ${JSON.stringify(asked.retries)} again`
  const amounts = change.effects
    .filter(({ type }) => type === 'requestPlan')
    .flatMap(({ data }) => (data as RequestFacts['requestPlan']).targets)
    .map(({ amount, currency }) => formatMoney({ amount: BigInt(amount), currency }))
  const sum = amounts.length === 0 ? '' : `, for ${amounts.join(' and ')}`
  return { ...change, notes: [...change.notes, note + sum] }
}

async function refund(repair: Repair, about: string | null): Promise<Chosen> {
  const { payments, choices } = repair
  const offered = payments.filter(({ id }) =>
    choices.some(({ choice }) => choice === `refund:${id}`),
  )
  const payment = offered.find(({ id }) => about === null || id === about) as OrderPayment
  const { recorded, ...made } = planRefund(repair, await presentFacts(repair), payment)
  // The request is recorded with the payment, so that replaying a dead letter cannot ship what was refunded.
  const change = await command(repair, { action: 'refund', ...recorded }, payment)
  return { choice: `refund:${payment.id}`, change, refund: made, choices }
}

/** For payments that the ledger has and the provider denies. */
function voidPayments({ held, payments, row, asked, choices }: Repair): OrderChange {
  const isDenied = ({ fetched }: OrderPayment): boolean =>
    fetched !== undefined && fetched?.status !== 'paid'
  const recorded = OrderFacts.of(held?.before)
  const voided = (held?.before.payments ?? []).filter(
    ({ id, sourceId, applied }) =>
      applied &&
      payments.some(
        (each) =>
          each.id === id && each.source.sourceId === recorded.sourceOf(sourceId) && isDenied(each),
      ),
  )
  if (held === null || voided.length === 0)
    throw impossible('the provider confirms every payment of the order')
  const change = voiding(held, voided)
  const facts = OrderFacts.of(change.after)
  const snapshot = snapshotOf(facts, row)
  // Only a decision may fulfill. A hash that matches no findings makes the next reconciliation queue one.
  const state = snapshot.state === 'paid' && !snapshot.fulfilled ? 'held' : snapshot.state
  if (asked.to !== state)
    throw new ChoiceNeeded(`without the payment the order is ${state}: use --to ${state}`, choices)
  const data = { ...snapshot, state, problems: 'unknown', runsHook: row !== undefined }
  const effect = {
    type: 'change',
    reference: numbered(facts.all('change').length + 1),
    amount: null,
    currency: null,
    payment: null,
    data,
  }
  const after = { ...change.after, state, effects: [...held.before.effects, effect] }
  return { ...change, after, effects: [effect] }
}

/** The recorded facts, with the stored requests and what the providers report now. */
async function presentFacts({ context, tx, finding, held, payments }: Repair): Promise<OrderFacts> {
  const facts = OrderFacts.of(held?.before)
  await addUnseenRequests(context.db.schema, tx, new Map([[finding.orderId ?? '', facts]]))
  const event = { receivedAt: new Date(), occurredAt: null }
  for (const { fetched, source } of payments)
    if (fetched)
      recordPayment(facts, fetched, { event, sourceId: source.sourceId, isFetched: true })
  return facts
}

async function command(
  repair: Repair,
  given: Omit<Command, 'order'>,
  payment?: OrderPayment,
): Promise<OrderChange> {
  const { finding } = repair
  const event = commandEvent(
    { order: finding.orderId ?? '', ...given },
    finding.id,
    payment?.fetched ?? undefined,
  )
  const { change, notes } = await fold(
    { ...repair, finding: { ...finding, source: payment?.source ?? finding.source } },
    [event],
  )
  if (change === null)
    throw impossible(
      `${given.action} is not possible: ${notes.join('; ').replace(`excluded: ${event.eventType}: `, '')}`,
    )
  return change
}

function fold(repair: Repair, made: readonly MadeEvent[]): Promise<ProviderChange> {
  // The decision needs to know only that the sale is at hand, and the sum of its items.
  const items = repair.sale instanceof Error ? undefined : itemsOf(repair.sale)
  const events = repair.sale
    ? made.map((each) => ({ ...each, body: { ...each.body, sale: true, items } }))
    : made
  const answers = { ...repair.answers, events }
  return providerChange(repair.context, repair.tx, { ...repair, answers, lenient: false })
}
