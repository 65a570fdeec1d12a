/**
 * Decides an event about a sale. Pure.
 *
 * A sale's order has the id `SOURCE:sale:ID`, in the workflow `billing-SOURCE-sale`.
 *
 * - The price's id decides what a sale grants, so a coupon, tax, another currency or a customer
 *   balance changes nothing. A line without a quantity counts as one unit.
 * - A sale with another app's tag gets the state `foreign`, and opens no problem. So does an
 *   invoice that has neither a subscription nor a catalogue price.
 * - An invoice that Checkout creates for a purchase gets the state `receipt`, and only the checkout
 *   grants.
 * - If a checkout's payment is attached to an invoice, whichever has a catalogue price grants, and
 *   follows that payment's refunds and disputes. If both have one, only the first grants, and
 *   `fulfilled_twice` opens if their products or quantities differ.
 * - A refund that names lines takes credits only from those. A line that is refunded in full also
 *   loses its access, and `partialRefund` applies to the others. Any other refund is spread over
 *   all lines.
 * - A refund of tax alone takes nothing back. A credit note on a paid invoice counts as a refund,
 *   once.
 */
import { PermanentError } from '../../../base/core/errors.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { awaitTracing } from '../../../engine/ledger/hand-deliveries.ts'
import {
  defer,
  effect,
  fulfill,
  skip,
  type AnyEffectClaim,
  type Decision,
  type EntitlementClaim,
  type Flag,
} from '../../../engine/workflow/decision.ts'
import { withheldEffect } from '../../../engine/workflow/define/built-in.ts'
import { withExtras } from '../../../engine/workflow/define/extras.ts'
import type { Name } from '../../../engine/workflow/order.ts'
import type { DecideInput } from '../../../engine/workflow/workflow.ts'
import { productOf, unknownIds, unknownPrice, unknownValues, type Catalogue } from '../catalogue.ts'
import type { BillingContext } from '../context.ts'
import type { Sale, SaleFacts } from '../facts.ts'
import { hookEffects, lastHookSubject, type Announcement } from '../hooks.ts'
import { commandOf, subscriberName, type BillingSetup } from '../routing.ts'
import { awaitSubject, orBySync, ownershipOf, subjectOf } from '../subject.ts'
import { awaitsPayment, recalled } from '../subscription/memo.ts'
import { takeOverEffects } from '../take-over.ts'
import { addReturns } from './add-returns.ts'
import { advancesOf, givenFor, isSuspended } from './advances.ts'
import { SaleChanges } from './changes.ts'
import { describeSale } from './describe.ts'
import { feeFindings } from './fees.ts'
import { lateReturnsFlag } from './late-returns.ts'
import {
  emptyRecord,
  entitlementsOfSale,
  readRecord,
  standingOfSale,
  withSupplements,
  type ItemData,
  type SaleRecord,
} from './record.ts'
import { notesOfWithheld, retryStep, type RetryStep } from './returned-retry.ts'
import { isReturned, skipEffect, skipFlags, withoutSkipped } from './skipped-paid.ts'
import { missingCredits, remainingMonths } from './supplements.ts'

/** The input of {@link decideSale}. */
export interface SaleInput extends DecideInput {
  readonly context?: BillingContext | undefined
  readonly facts: SaleFacts
  /** The names in the event and its facts. */
  readonly names: readonly Name[]
}

/** Whose sale it is, and what this decision does with it. */
interface Assessment {
  readonly subject: string | undefined
  readonly isForeign: boolean
  /** False leaves the sale's names and payment free for one of the app's workflows. */
  readonly binds: boolean
  /** Whether the catalogue is applied: when the sale is first recorded, by `billing sync`, and when it resumes. */
  readonly grants: boolean
  readonly isNew: boolean
  readonly retry: RetryStep | undefined
}

/** Refunds and disputes wait for the sale, and a sale with something to grant waits for its subject. */
export function decideSale(
  { catalogue, isAlone, isBesideSales, isShadow }: BillingSetup,
  input: SaleInput,
): Decision {
  const { event, order, facts, context } = input
  const source = event.source.name ?? ''
  const command = commandOf(event)
  const recorded = readRecord(input.effects)
  if (facts.awaits !== undefined)
    return withExtras(skip('the checkout is not paid yet'), { learn: facts.awaits })
  // It is recorded, so that reconciliation does not take it for a missed sale.
  const receipt = facts.receipt ?? repeatedSale(catalogue, input)
  if (recorded === undefined && receipt !== undefined)
    return fulfill({
      to: 'receipt',
      reason: `it is the ${phrases.receiptOf} ${receipt.of}`,
      effects: [{ type: 'receipt', reference: receipt.id }],
    })
  const record =
    recorded ??
    (facts.sale && newRecord(facts.sale, input, isShadow || command?.action === 'import'))
  if (record === undefined) return withoutSale(input)
  const isNew = recorded === undefined
  const retry = retryStep(catalogue, input, record, isNew)
  // A foreign checkout's payment can be attached to an invoice that `orders` takes, and a payment has one order.
  const bindsAny = (isForeign: boolean): boolean => isAlone && !(isForeign && isBesideSales)
  if (facts.sale === undefined || !(isNew || command?.action === 'sync' || command?.keepsMonths)) {
    const subject = order.subject ?? undefined
    const isForeign = order.state === 'foreign'
    const binds = bindsAny(isForeign) || subject !== undefined || record.items.length > 0
    const grants = retry === 'resume'
    return apply(catalogue, input, record, { subject, isForeign, binds, grants, isNew, retry })
  }

  const { buyer, subscription, isAdHoc } = facts.sale
  const known = record.sale.lines.filter((line) => productOf(catalogue, source, line) !== undefined)
  const fixed = order.subject ?? context?.subject ?? command?.subject
  const ownership =
    fixed === undefined ? ownershipOf(catalogue, buyer, known.length > 0, isAdHoc) : 'ours'
  const isOurs = ownership === 'ours'
  const subject =
    fixed ?? (isOurs ? subjectOf(catalogue, source, buyer, input.customer) : undefined)
  if (
    subject === undefined &&
    isOurs &&
    !isWithheld(input, record) &&
    known.some((line) => !(record.sale.imported && line.recurring))
  ) {
    const also =
      subscription === undefined
        ? []
        : [{ kind: 'name', name: subscriberName(subscription) } as const]
    const wait = awaitSubject(source, input.customer?.id ?? order.id, also, orBySync)
    const settles = known.length === record.sale.lines.length ? ['unknown_price'] : []
    return withExtras(wait, { learn: context?.freeNames ?? input.names, settles })
  }
  const isForeign = ownership === 'foreign'
  const binds = bindsAny(isForeign) || isOurs
  const grants = !isForeign && retry !== 'withhold'
  return apply(catalogue, input, record, { subject, isForeign, binds, grants, isNew, retry })
}

/** The owner gives all of this sale themselves. */
function isWithheld({ context }: SaleInput, { sale }: SaleRecord): boolean {
  return context?.answer != null && givenFor(context, sale) === undefined
}

/** An app can write its own invoice for a checkout, and attach the payment. The same products are then one sale. */
function repeatedSale(
  catalogue: Catalogue,
  { event, facts: { sale }, context }: SaleInput,
): SaleFacts['receipt'] {
  const other = context?.paidSale
  if (!sale || !other || other.record === sale.record || sale.subscription !== undefined)
    return undefined
  const items = sale.lines.flatMap((line) => {
    const product = productOf(catalogue, event.source.name ?? '', line)
    return product ? `${line.quantity} ${product.name}` : []
  })
  const isSame = items.length > 0 && items.sort().join() === other.items.toSorted().join()
  return isSame ? { id: sale.id, of: other.id } : undefined
}

/** Refunds and disputes wait for the sale. A record whose status is unknown leaves its order pending. */
function withoutSale(input: SaleInput): Decision {
  const { refunds = [], refunded, disputes = [] } = input.facts
  const flags = unknownFlags(input)
  const wait = defer({ missing: effect('sale') })
  if (flags.length === 0) return wait
  const hasReturns = refunds.length + disputes.length > 0 || refunded !== undefined
  return withExtras(hasReturns ? wait : skip('its status is unknown'), { flags })
}

function unknownFlags({ facts: { unknown = [] }, order }: SaleInput): Flag[] {
  const sale = order.id.replace(/^[^:]+:sale:/, '')
  return unknown.length === 0 ? [] : [unknownValues({ sale }, unknown)]
}

function newRecord(
  { buyer, total, ...sale }: Sale,
  { context }: SaleInput,
  imported: boolean,
): SaleRecord {
  if (new Set(sale.lines.map(({ id }) => id)).size < sale.lines.length)
    throw new PermanentError(`two lines of sale ${sale.id} have the same id`)
  const lines = recalled(sale.lines, context?.memo)
  const app = /^([^:]+):./s.exec(buyer.metadata['hookledger'] ?? '')?.[1]
  const subscribed = lines.every(({ recurring }) => recurring)
    ? undefined
    : context?.memo?.items?.flatMap(({ price }) => price ?? [])
  return emptyRecord({ ...sale, lines, imported, app, subscribed }, total.amount, total.currency)
}

function apply(
  catalogue: Catalogue,
  input: SaleInput,
  record: SaleRecord,
  assessment: Assessment,
): Decision {
  const { event, order, facts, context, names } = input
  const source = event.source.name ?? ''
  const { subject, isForeign, binds, grants, isNew, retry } = assessment
  const { sale, total, currency } = record
  const command = commandOf(event)
  const isListed = sale.lines.some((line) => productOf(catalogue, source, line) !== undefined)
  // The refunds of an order that only collected this sale's money belong to this sale from now on.
  const collector = (isListed && binds && context?.emptySale) || undefined
  const replaces = command?.replaces ?? collector
  // After a take-over the payment stays with the old order. Otherwise the ledger refuses a second use that grants.
  // A foreign sale is first used when `billing sync` adopts it.
  const isFirstUse = isNew || (grants && order.state === 'foreign')
  const staysWithOwner =
    context?.isPaymentTaken === true && (!isFirstUse || !isListed || replaces !== undefined)
  const payment =
    binds && !staysWithOwner && facts.payment?.money.amount ? facts.payment : undefined
  const isSilent = isNew && sale.imported

  const changes = new SaleChanges(catalogue, record)
  const addsLines = grants && (command?.problem ?? 'unknown_price') === 'unknown_price'
  const delivers = addsLines && !isWithheld(input, record)
  if (delivers && retry === undefined) grant(catalogue, changes, input, record)
  addReturns(changes, input, payment, isSilent)
  // The items come last here, so that no hook reports a failed refund of what was never given.
  if (retry === 'resume') grant(catalogue, changes, input, record)
  if (retry === 'withhold' && !isForeign) changes.effects.push(withheldEffect)
  changes.effects.push(...notesOfWithheld(input, record, retry))
  // Reconciliation only reports them. A repair brings its own `fetched`, and applies them.
  if (command?.action === 'history' && command.fetched === undefined) {
    const flag = lateReturnsFlag(record, changes.announcements, subject)
    if (flag !== undefined)
      return withExtras(skip(`its refunds and disputes ${phrases.awaitsRepair}`), { flags: [flag] })
  }
  const supplements = grants ? supplementsOf(catalogue, source, record, input) : []
  const items = withSupplements([...record.items, ...supplements])
  const to = isForeign ? 'foreign' : standingOfSale(catalogue, record).state
  const served = isSilent ? undefined : subject
  const hooks = hooksOf(catalogue, input, served, changes.announcements, record)
  const decision = fulfill({
    to,
    subject,
    payment,
    reason: isForeign
      ? foreignReason(catalogue, record)
      : describeSale(catalogue, source, { ...record, items }, context?.answer != null),
    effects: [
      // An invoice can be paid in parts. Naming the sale again would report it as paid twice.
      !isNew && payment !== undefined && isFurtherPayment(input, payment.id)
        ? { type: 'payment', reference: payment.id }
        : { type: 'sale', reference: sale.id, amount: { amount: total, currency }, data: sale },
      ...changes.effects,
      ...supplements.map((data) => ({
        type: 'item',
        reference: `${data.line}+${data.sold ? 'months' : command?.run}`,
        data,
      })),
      ...hooks.effects,
      ...(command?.action === 'sync' ? [{ type: 'sync', reference: command.run }] : []),
      ...takeOverEffects({ replaces }, names, sale.subscription === undefined && !collector),
    ],
    entitle: entitlementClaims(catalogue, input, record, assessment),
    // The provider may report a subscription's first payment, or a change of it, only as this sale.
    ...(isNew &&
      (awaitsPayment(context?.memo) || (facts.changesSubscription === true && !isSilent)) && {
        evidence: { refetches: sale.subscription ?? null },
      }),
  })
  const isOver = to !== 'paid' && to !== 'disputed'
  const flags = delivers && !isOver ? flagsOf(catalogue, source, record) : []
  const unknown = isForeign ? [] : unknownFlags(input)
  const isResolved = (addsLines || isOver) && !flags.some(({ kind }) => kind === 'unknown_price')
  const skips = skipFlags(catalogue, input.effects, record, changes.announcements)
  return withExtras(decision, {
    learn: binds ? (context?.freeNames ?? names) : [],
    flags: [...flags, ...unknown, ...skips, ...(isOver ? [] : hooks.flags)],
    findings: delivers && !isOver ? feeFindings(catalogue, source, record) : [],
    settles: [
      ...(isResolved && !isNew ? ['unknown_price'] : []),
      ...(facts.sale !== undefined && unknown.length === 0 ? ['unknown_status'] : []),
    ],
  })
}

function grant(
  catalogue: Catalogue,
  changes: SaleChanges,
  input: SaleInput,
  record: SaleRecord,
): void {
  const { event, context, effects, facts } = input
  const { sale } = record
  const command = commandOf(event)
  const isAnswered = context?.answer != null
  // A subscription's checkout is recorded as its invoice.
  if (!isAnswered && command === undefined && sale.subscription !== undefined)
    awaitTracing(context?.untraced, Date.parse(sale.paidAt))
  const advances = advancesOf(effects)
  if (!isAnswered && command?.review === 'undo')
    for (const advance of advances) changes.reverseAdvance(advance)
  const given = givenFor(context, sale)
  if (given && isSuspended(catalogue, record, facts.disputes)) return
  const servesFirst = !given && !sale.imported && record.items.length === 0
  changes.addItems(event.source.name ?? '', given, advances)
  if (servesFirst) changes.announceRefunds()
}

/**
 * A `paid` hook that may repeat an inline handler's work becomes a question instead. One that an answer or an unknown
 * price has delayed does not run once the money has gone back. An effect notes that, in case the sale is paid again.
 */
function hooksOf(
  catalogue: Catalogue,
  { event, order, context, effects: earlier }: SaleInput,
  subject: string | undefined,
  announcements: readonly Announcement[],
  record: SaleRecord,
): { effects: AnyEffectClaim[]; flags: Flag[] } {
  const effects: AnyEffectClaim[] = []
  const flags: Flag[] = []
  if (subject === undefined) return { effects, flags }
  const about = { order: order.id, source: event.source.name ?? '', subject }
  const mergedInto = commandOf(event)?.mergedInto ?? lastHookSubject(earlier)
  const isTooLate = commandOf(event)?.action === 'sync' && isReturned(catalogue, record)
  const skipped: Announcement[] = []
  for (const each of announcements) {
    const own = hookEffects(catalogue, about, withoutSkipped(each, skipped), mergedInto)
    const serves = own.length > 0 && each.hook === 'paid'
    if (serves && isTooLate) skipped.push(each)
    else if (serves && context?.mayBeServedInline)
      flags.push({ kind: 'hook_withheld', figures: { sale: each.fact.id } })
    else effects.push(...own)
  }
  return { effects: [...effects, ...skipped.map(skipEffect)], flags }
}

/** The credits that a command adds to the sale's items. */
function supplementsOf(
  catalogue: Catalogue,
  source: string,
  record: SaleRecord,
  { event, context }: SaleInput,
): ItemData[] {
  const command = commandOf(event)
  if (command?.keepsMonths === true && context !== undefined)
    return remainingMonths(catalogue, source, record, context.cutoverMs)
  return command?.grantsCredits === true ? missingCredits(catalogue, source, record) : []
}

/** Undefined leaves them as they are. A refund that names lines restates those that were granted. */
function entitlementClaims(
  catalogue: Catalogue,
  { event, entitlements, effects }: SaleInput,
  record: SaleRecord,
  { subject, grants }: Assessment,
): EntitlementClaim[] | undefined {
  const { sale, items, splits } = record
  if (subject === undefined || !(grants || splits.size > 0)) return undefined
  const { action, problem, lowers } = commandOf(event) ?? {}
  const revokedIn = (each: SaleRecord): string =>
    standingOfSale(catalogue, each).revokedLines.join()
  // The same fetch can bring a refund of a line, whose access must end.
  const takesNothing =
    (grants || action === 'sync') &&
    !lowers &&
    revokedIn(record) === revokedIn(readRecord(effects) ?? record)
  if (takesNothing && problem === 'credit_missing') return undefined
  const lines = sale.lines.map((line) =>
    items.some((item) => item.line === line.id) ? line : { ...line, quantity: 0 },
  )
  const granted = { ...record, sale: { ...sale, lines } }
  const quantities = entitlementsOfSale(catalogue, event.source.name ?? '', granted)
  if (takesNothing)
    for (const { entitlement, quantity } of entitlements)
      quantities.set(entitlement, Math.max(quantity, quantities.get(entitlement) ?? 0))
  return [...quantities].map(([entitlement, quantity]) => ({ subject, entitlement, quantity }))
}

function foreignReason({ app }: Catalogue, { sale }: SaleRecord): string {
  return sale.isAdHoc === true && (sale.app ?? app) === app
    ? 'the invoice has no price from the catalogue'
    : 'the sale belongs to another app'
}

function isFurtherPayment({ payments }: SaleInput, id: string): boolean {
  return payments.length > 0 && !payments.some((each) => each.id === id)
}

function flagsOf(catalogue: Catalogue, source: string, { sale, items }: SaleRecord): Flag[] {
  const lines = sale.lines.filter((line) => !(sale.imported && line.recurring))
  const ungranted = lines.filter((line) => !items.some((item) => item.line === line.id))
  const unknown = unknownIds(catalogue, source, ungranted)
  const withCredits = lines.filter(
    (line) => Object.keys(productOf(catalogue, source, line)?.credits ?? {}).length > 0,
  )
  const unshared = withCredits.filter(({ share }) => share === null)
  const prices = withCredits
    .flatMap((line) => (line.mayBeTrial ? (line.price ?? line.id) : []))
    .join(', ')
  const figures = {
    sale: sale.id,
    lines: unshared.map(({ id }) => id).join(', '),
  }
  return [
    ...(unknown.length > 0 ? [unknownPrice({ sale: sale.id }, unknown)] : []),
    ...(unshared.length > 0 ? [{ kind: 'unknown_proration', figures }] : []),
    ...(prices === '' ? [] : [{ kind: 'unknown_trial', figures: { sale: sale.id, prices } }]),
  ]
}
