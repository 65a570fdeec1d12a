/** The answer "Already delivered" as the command line and the API take it: its choices, their checks, and its notes. */
import { readAnsweredSale, readTakenBack } from '../../billing/calls/answered-sale.ts'
import { awaitsReview } from '../../billing/recovery/answered-sales.ts'
import { creditNames } from '../../billing/rules/catalogue.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import type { GivenCredits, HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import type { AnswerParts } from './answer-parts.ts'
import { answersAbout, ordersOf, type RecordedDelivery } from './ledger.ts'
import { eventsOfSales, type SaleEvent } from './sale-events.ts'
import { billingNotes, restCommand } from './billing-notes.ts'
import { markDelivered, undoDelivered } from './delivered.ts'
import { findDelivery } from './find-delivery.ts'
import { answerHandlers, eventContext, isServedByHandler, withHandler } from './handler-answers.ts'
import { askAbout, featureOf } from './question.ts'
import { handlerNotes } from './still-handled.ts'
import { unmarkedRow } from '../../orders/rules/finding-kinds.ts'

export interface AnswerChoices {
  readonly undo?: boolean | undefined
  /** Accepts an id that nothing knows yet. */
  readonly unknown?: boolean | undefined
  /** "Give the rest": billing grants one sale without its `paid` hook, and takes back `given`. */
  readonly rest?: boolean | undefined
  /** For `rest`: how many of each credit the owner has given for the sale. There is no default. */
  readonly given?: GivenCredits | undefined
  /** "I give all of it myself". A first answer needs this or `rest` if billing has anything left to give. */
  readonly myself?: boolean | undefined
  /** The owner has done the work of the sale's handlers. Without `rest` or `myself`, only those are skipped. */
  readonly handler?: boolean | undefined
}

/** `sales` are those that changed. `notes` say what billing has done, and which handlers still run. */
export interface AnswerResult {
  readonly sales: readonly string[]
  readonly notes: readonly string[]
}

function invalid(message: string): HookledgerError {
  return new HookledgerError('HKL_TAKINGS_INVALID', `${message}: nothing was changed`)
}

/** @throws HookledgerError HKL_NOT_FOUND or HKL_TAKINGS_INVALID */
export async function answerSales(
  parts: AnswerParts,
  ids: readonly string[],
  choices: AnswerChoices,
  by: ActReason,
): Promise<AnswerResult> {
  const { undo, unknown, rest, given, myself, handler } = choices
  if (rest && myself) throw invalid('choose either --rest or --myself')
  if (given !== undefined && !rest) throw invalid('--given needs --rest')
  if (undo && (rest || myself)) throw invalid('--undo takes back either choice, so name none')
  if (rest && ids.length !== 1)
    throw invalid('--rest takes one sale, because its numbers are its own')
  if (handler && undo) throw invalid('to run a handler that was skipped, replay its event by id')
  if (handler && !rest && !myself) return answerOnlyHandlers(parts, ids, by)
  if (undo) {
    const sales = await undoDelivered(parts, ids, by)
    const notes = await coverNotes(parts, ids)
    for (const id of ids) notes.push(...(await undoneNotes(parts, id)))
    return { sales, notes: [...new Set(notes)] }
  }
  if (!rest && !myself) for (const id of ids) await requireNothingWithheld(parts, id, unknown)
  if (myself) for (const id of ids) await requireOpenChoice(parts, id, null)
  const choice = rest
    ? await checkedRest(parts, String(ids[0]), given ?? {})
    : myself
      ? null
      : undefined
  const sales = await markDelivered(parts, ids, by, unknown, {
    given: choice,
    stopsHandlers: handler,
  })
  return { sales, notes: await notesAbout(parts, await answersTo(parts, [...ids, ...sales])) }
}

/** Without a choice, a first answer for a yearly plan would silently withhold eleven months of credits. */
async function requireNothingWithheld(
  parts: AnswerParts,
  id: string,
  acceptsUnknown = false,
): Promise<void> {
  if (parts.config.billing === null || (await answersTo(parts, [id])).length > 0) return
  const { feature, refusal, unknown, granted, gives, credits } = await askAbout(parts, id)
  // The answer itself says why it is refused.
  if (refusal !== null || (unknown && !acceptsUnknown)) return
  if (feature === 'billing' && !granted && gives?.length !== 0)
    throw invalid(
      `say who gives ${gives?.join(', ') ?? 'what is left'} for ${id}. With "${restCommand(id, credits)}" billing does, and with --myself billing gives nothing`,
    )
}

async function find(
  parts: AnswerParts,
  id: string,
): Promise<{ deliveries: readonly HandDelivery[]; events: SaleEvent[] }> {
  const { deliveries } = await findDelivery(parts.config, parts.database(), id, 'stored')
  const events = await eventsOfSales(parts.config, await eventContext(parts), deliveries)
  return { deliveries, events }
}

async function answersTo(parts: AnswerParts, ids: readonly string[]): Promise<RecordedDelivery[]> {
  const db = parts.database()
  const deliveries: HandDelivery[] = []
  for (const id of new Set(ids))
    deliveries.push(...(await findDelivery(parts.config, db, id, 'stored')).deliveries)
  return answersAbout(db.schema, db, deliveries)
}

/** `changed` would see an unpaid row, and could end the access that the owner has given. */
async function rowNotes(parts: AnswerParts, answer: HandDelivery): Promise<string[]> {
  const db = parts.database()
  const orders = await ordersOf(db.schema, db, [answer])
  const problems = await db.query<Record<'id' | 'order', string>>({
    text: `select left(finding_id::text, 8) as id, order_id as "order" from ${db.schema}findings
      where order_id = any ($1::text[]) and kind || '' = 'row_differs' and state = 'open' and evidence ->> 'reason' = $2`,
    values: [orders.map(({ id }) => id), unmarkedRow],
  })
  return problems.map(
    ({ id, order }) =>
      `The row of order ${order} is still open, so "changed" has not run. Mark the row as paid, or have "changed" do that with "hookledger repair apply ${id} --choice restore --reason TEXT".`,
  )
}

async function notesAbout(
  parts: AnswerParts,
  answers: readonly RecordedDelivery[],
): Promise<string[]> {
  const notes: string[] = []
  for (const answer of answers) {
    const events = await eventsOfSales(parts.config, await eventContext(parts), [answer])
    const feature = await featureOf(parts, [answer], events)
    if (feature === 'billing') notes.push(...(await billingNotes(parts, answer)))
    if (feature === 'orders') notes.push(...(await rowNotes(parts, answer)))
    notes.push(...(await handlerNotes(parts, answer, events)), ...failureNotes(events))
  }
  return [...new Set(notes)]
}

function failureNotes(events: readonly SaleEvent[]): string[] {
  return events
    .filter(({ hasFailed, hasHandler, order }) => hasFailed && !hasHandler && order !== null)
    .map(
      ({ type, order }) =>
        `The ${type} event of ${order} still fails, so its payment may not be recorded. "hookledger explain ${order}" shows why.`,
    )
}

async function coverNotes(parts: AnswerParts, ids: readonly string[]): Promise<string[]> {
  const answers = await answersTo(parts, ids)
  return answers.map(({ sale }) => `The answer for ${sale} still covers this sale.`)
}

/** A handler beside `orders` or billing is left out, because the sale's answer has not skipped it. */
async function undoneNotes(parts: AnswerParts, id: string): Promise<string[]> {
  const db = parts.database()
  const { deliveries, events } = await find(parts, id)
  const undone = 'What the answer had skipped is not done yet, because it'
  const notes = events
    .filter((each) => each.hasFailed && !each.isSettled)
    .filter((each) => !each.hasHandler || isServedByHandler(parts, each))
    .map(
      ({ key }) =>
        `${undone} fails. "hookledger explain event:${key}" shows why. Fix that, and then "hookledger replay --failed" does it, once.`,
    )
  if (notes.length > 0) return notes
  const orders = await ordersOf(db.schema, db, deliveries)
  const isFetching = orders.some(({ state, isPaid }) => state === 'processing' && isPaid)
  return isFetching || (await awaitsReview(db, deliveries))
    ? [
        `${undone} needs the provider's data. A worker or the next reconciliation does it, and opens a problem if your code fails.`,
      ]
    : []
}

async function answerOnlyHandlers(
  parts: AnswerParts,
  ids: readonly string[],
  by: ActReason,
): Promise<AnswerResult> {
  // One wrong id changes nothing.
  const found = new Map<string, SaleEvent[]>()
  for (const id of ids) found.set(id, withHandler((await find(parts, id)).events, id))
  const result = { sales: [] as string[], notes: [] as string[] }
  for (const [id, events] of found) {
    if (await answerHandlers(parts, events, by)) result.sales.push(id)
    result.notes.push(...failureNotes((await find(parts, id)).events))
  }
  return result
}

/** Once billing has granted the rest, only `--undo` changes that answer. */
async function requireOpenChoice(
  parts: AnswerParts,
  id: string,
  given: GivenCredits | null,
): Promise<void> {
  const answers = parts.config.billing ? await answersTo(parts, [id]) : []
  if (answers.length === 0) return
  const { order, isGranted } = await readAnsweredSale(parts, answers, false)
  const numbers = (each: GivenCredits | null): string =>
    String(
      each &&
        Object.entries(each)
          .filter(([, amount]) => amount > 0)
          .sort(),
    )
  if (!order || answers.some((each) => numbers(each.given) === numbers(given))) return
  if (isGranted || (await readTakenBack(parts.database(), order)))
    throw invalid(
      `billing has granted ${id}, so correct its buyer's balance with "hookledger credits" instead`,
    )
}

async function checkedRest(
  parts: AnswerParts,
  id: string,
  given: GivenCredits,
): Promise<GivenCredits> {
  const { billing } = parts.config
  const { deliveries, events } = await find(parts, id)
  if (billing === null || (await featureOf(parts, deliveries, events)) !== 'billing')
    throw invalid(`${id} is not a sale of billing, so leave out --rest`)
  const known = creditNames(billing.catalogue)
  const stranger = Object.keys(given).find((credit) => !known.includes(credit))
  if (stranger !== undefined)
    throw invalid(`the catalogue has no credit ${JSON.stringify(stranger.slice(0, 100))}`)
  await requireOpenChoice(parts, id, given)
  const isStated = (credit: string): boolean => Object.hasOwn(given, credit)
  if (known.every(isStated)) return given
  const { credits } = await readAnsweredSale(parts, deliveries, true)
  if (credits.every(isStated)) return given
  throw invalid(
    `state how many of each credit you have given for this sale, even if that is 0, as in "${restCommand(id, credits)}"`,
  )
}
