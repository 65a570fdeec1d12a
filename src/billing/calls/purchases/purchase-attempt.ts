/** One attempt at a purchase with a saved card. It continues from what the earlier attempts left. */
import type { Ending, RefusalCode } from '../../rules/action-endings.ts'
import type { Catalogue } from '../../rules/catalogue.ts'
import { findNewerCatalogue } from '../../rules/context.ts'
import { mergedSubjectsSql } from '../../rules/overview.ts'
import type { CardInvoice, CardItem, CardPurchase, PurchaseAdapter } from '../../rules/purchases.ts'
import { billingOrderId } from '../../rules/routing.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { isPseudonym } from '../../../base/core/recorded-text.ts'
import type { CallOutcome } from '../../../engine/outbox/destination.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { presentSubject } from '../../../base/postgres/present-subject.ts'
import { failureOf, flagOperation, type Attempt } from '../action-attempt.ts'
import { lastRestoresSql } from '../last-restores.ts'
import { billingOf } from '../sellers.ts'

/** What an attempt works with. */
export interface PurchaseAttempt extends Pick<
  Attempt,
  'parts' | 'actions' | 'calls' | 'api' | 'operation'
> {
  readonly db: Database
  readonly catalogue: Catalogue
  readonly provider: string
  readonly adapter: PurchaseAdapter
}

interface Stored {
  readonly subject: string
  /** Null for `buy`. */
  readonly credit: string | null
  readonly source: string
  readonly customer: string
  readonly product: string
  readonly quantity: number
  readonly addOns: Readonly<Record<string, number>> | null | undefined
  readonly invoice: string | null
  readonly outcome: Outcome | null
  /** When it was recorded, or the start of what a restore has lost. */
  readonly recordedMs: number
  readonly isAfterRestore: boolean
  readonly isLate: boolean
  readonly isLinked: boolean
  readonly recent: readonly string[]
  /** The threshold of the running rule that asks for this purchase, if there is one. */
  readonly below: number | null
}

type Outcome = 'paid' | 'declined' | 'no_payment_method' | 'failed' | 'expired' | 'superseded'
type Stop = {
  readonly outcome: Exclude<Outcome, 'paid'>
  readonly detail?: string | undefined
  /** True if another catalogue might allow the purchase. */
  readonly isOfCatalogue?: boolean
}
type Basket = Pick<Stored, 'product' | 'quantity' | 'addOns'>

function itemsOf({ product, quantity, addOns }: Basket): [product: string, quantity: number][] {
  return [[product, quantity], ...Object.entries(addOns ?? {})]
}

/** The credits that one purchase grants. */
export function creditsOfPurchase({ products }: Catalogue, basket: Basket, credit: string): number {
  return itemsOf(basket).reduce((sum, [product, quantity]) => {
    const rule = products.get(product)?.credits[credit] ?? 0
    return sum + (typeof rule === 'number' ? rule : rule.amount) * quantity
  }, 0)
}

/** Takes steps until the purchase has ended or must wait. The rule is read again before each. */
export async function attemptPurchase(attempt: PurchaseAttempt): Promise<CallOutcome> {
  const { adapter, actions, calls, api } = attempt
  let stored = await read(attempt)
  let invoice: CardInvoice | undefined
  let stop: Stop | undefined
  for (let isFirst = true; ; isFirst = false) {
    const before = invoice
    const purchase = purchaseOf(attempt, stored)
    try {
      if (isFirst)
        invoice = await (stored.invoice === null
          ? adapter.find(api, purchase)
          : adapter.fetch(api, stored.invoice))
      else if (before !== undefined) invoice = await adapter.advance(api, before, purchase)
      else invoice = await adapter.create(api, purchase)
      if (!isFirst && invoice === undefined)
        stop = {
          outcome: 'no_payment_method',
          detail: await adapter.cannotCharge?.(api, stored.customer, stored.recent),
        }
    } catch (cause) {
      const isOwn = cause instanceof HookledgerError
      // A module that cannot be loaded must not stop the rule.
      if (isOwn && cause.retryable) return { kind: 'retry', error: cause.message }
      const kind = isOwn ? 'refused' : actions.failureOf(cause)
      const failure = isOwn ? { error: cause.message } : failureOf(calls, cause)
      // A purchase whose invoice cannot be read may have been charged, so it must not end.
      if (kind === 'retry' || kind === 'uncertain' || (isFirst && stored.invoice !== null))
        return {
          kind: kind === 'uncertain' && before?.state === 'open' ? kind : 'retry',
          ...failure,
        }
      if (kind === 'declined' && before !== undefined) invoice = { ...before, state: 'declined' }
      else {
        // An earlier attempt that was still running may have taken this step.
        invoice = before && (await adapter.fetch(api, before.id))
        if (invoice?.state === before?.state)
          stop = { outcome: 'failed', detail: failure.error, isOfCatalogue: isOwn }
      }
    }
    if (invoice !== undefined && stored.invoice === null) invoice = await bind(attempt, invoice)
    if (isFirst && invoice === undefined && stop === undefined)
      await recoverTopUps(attempt, stored, purchase)
    stored = await read(attempt)
    if (invoice?.state === 'paid') {
      const figures = { action: 'buy', invoice: invoice.id, cause_code: 'uncharged' }
      if (invoice.isUncharged === true) await flagOperation(attempt, 'money_forfeited', figures)
      await end(attempt, 'paid')
      return { kind: 'sent', receipt: { status: 'done', id: invoice.id, record: 'invoice' } }
    }
    if (invoice?.state === 'processing')
      return {
        kind: 'retry',
        error: `the payment of ${invoice.id} is still being processed`,
        errorCode: 'wait',
      }
    stop ??= stopOf(attempt, stored, invoice)
    // If no newer worker takes it within the hour, it expires, and its rule stays on.
    if (stop?.isOfCatalogue === true && (await leaveToNewer(attempt, stored, stop)))
      return { kind: 'retry', error: `left to a worker with the newer catalogue: ${stop.detail}` }
    if (stop !== undefined)
      return { kind: 'sent', receipt: await giveUp(attempt, stored, invoice, stop) }
    if (!isFirst && invoice?.state === before?.state)
      return { kind: 'retry', error: 'the provider accepted the call, but does not show it' }
  }
}

/** Records the top-ups that a restore has lost. If there are any, this one ends, and the rule decides again. */
async function recoverTopUps(
  { adapter, api, db, operation, provider }: PurchaseAttempt,
  { credit, isAfterRestore }: Stored,
  purchase: CardPurchase,
): Promise<void> {
  if (credit === null || !isAfterRestore) return
  const charged = ((await adapter.charged?.(api, purchase)) ?? []).map((each) => ({
    ...each,
    order: billingOrderId(provider, 'sale', each.invoice),
  }))
  await db.transaction((tx) =>
    tx.query({
      text: `select from ${db.schema}recover_top_ups($1::uuid, $2::text::jsonb)`,
      values: [operation, JSON.stringify(charged)],
    }),
  )
}

/** Whether the purchase waits for a newer catalogue. If no worker runs that, only a top-up waits, with a finding. */
async function leaveToNewer(
  attempt: PurchaseAttempt,
  { credit }: Stored,
  { detail }: Stop,
): Promise<boolean> {
  const sales = billingOf(attempt.parts.config).providers.map(({ sale }) => sale)
  const newer = await findNewerCatalogue(attempt.db, sales)
  if (newer !== 'silent' || credit === null) return newer === 'running'
  const advice = `${detail}. The rule stays on: deploy the newer catalogue to the workers, or replace the rule if that was rolled back`
  await flagOperation(attempt, 'top_up_failed', { credit, detail: advice })
  return true
}

function purchaseOf({ catalogue, operation }: PurchaseAttempt, stored: Stored): CardPurchase {
  const { customer, quantity, product, source, subject, recordedMs, recent } = stored
  const itemOf = ([name, units]: [string, number]): CardItem => ({
    id: catalogue.products.get(name)?.ids.get(source)?.[0] ?? '',
    quantity: units,
  })
  const addOns = Object.entries(stored.addOns ?? {}).map(itemOf)
  const tag = { hookledger: `${catalogue.app}:${subject}` }
  const [recordedAt, credit] = [new Date(recordedMs), stored.credit ?? undefined]
  return {
    operation,
    customer,
    ...itemOf([product, quantity]),
    addOns,
    tag,
    recordedAt,
    credit,
    recent,
  }
}

/** Why the purchase must not be charged, if there is a reason. */
function stopOf(attempt: PurchaseAttempt, stored: Stored, invoice?: CardInvoice): Stop | undefined {
  const { credit, below, outcome, product } = stored
  if (invoice?.state === 'declined') return { outcome: 'declined' }
  if (outcome !== null && outcome !== 'paid') return { outcome }
  if (isPseudonym(stored.subject) || (credit !== null && below === null))
    return { outcome: 'superseded' }
  if (stored.isLate || invoice?.state === 'void' || invoice?.state === 'altered')
    return { outcome: 'expired' }
  if (!stored.isLinked) return { outcome: 'no_payment_method' }
  const failed = { outcome: 'failed', isOfCatalogue: true } as const
  for (const [name] of itemsOf(stored))
    if (attempt.catalogue.products.get(name)?.ids.has(stored.source) !== true)
      return { ...failed, detail: `the catalogue no longer has the product "${name}"` }
  if (credit !== null && creditsOfPurchase(attempt.catalogue, stored, credit) < (below ?? 0))
    return { ...failed, detail: `"${product}" no longer grants at least ${below} ${credit}` }
  return undefined
}

/**
 * A decline is recorded before the invoice is voided, so that a crash cannot lose it. Any other
 * purchase ends only once its invoice cannot be paid, because the next one may then start.
 */
async function giveUp(
  attempt: PurchaseAttempt,
  { credit }: Stored,
  invoice: CardInvoice | undefined,
  { outcome, detail }: Stop,
): Promise<Ending> {
  if (outcome === 'declined') await end(attempt, outcome)
  if (invoice?.state === 'declined' && credit === null)
    return { status: 'needs_payment', invoice: invoice.id }
  if (invoice !== undefined) await attempt.adapter.withdraw(attempt.api, invoice.id)
  if (credit !== null && detail !== undefined)
    await flagOperation(attempt, 'top_up_failed', { credit, detail })
  await end(attempt, outcome)
  const code: RefusalCode = outcome === 'failed' ? 'provider' : outcome
  return { status: 'refused', code, ...(detail !== undefined && { detail }) }
}

async function end({ db, operation }: PurchaseAttempt, outcome: Outcome): Promise<void> {
  await db.transaction((tx) =>
    tx.query({
      text: `select from ${db.schema}end_purchase($1::uuid, $2)`,
      values: [operation, outcome],
    }),
  )
}

/** Makes it the purchase's only invoice. If a concurrent attempt was first, its invoice is used instead. */
async function bind(attempt: PurchaseAttempt, invoice: CardInvoice): Promise<CardInvoice> {
  const { db, provider, operation, adapter, api } = attempt
  await db.query({
    text: `update ${db.schema}card_purchases set order_id = $2 where operation_id = $1::uuid and order_id is null`,
    values: [operation, billingOrderId(provider, 'sale', invoice.id)],
  })
  const bound = (await read(attempt)).invoice as string
  if (bound === invoice.id) return invoice
  await adapter.withdraw(api, invoice.id)
  return adapter.fetch(api, bound)
}

async function read({ db, operation }: PurchaseAttempt): Promise<Stored> {
  const s = db.schema
  const [row] = await db.query<Stored>({
    text: `select ${presentSubject(s, 'a.subject')} as subject, c.credit, c.source, c.customer_id as customer, c.product, c.quantity, c.add_ons as "addOns",
        regexp_replace(c.order_id, '^[^:]+:sale:', '') as invoice, c.outcome, r.below::float8 as below,
        extract(epoch from least(o.created_at, lost.since))::float8 * 1000 as "recordedMs", lost.since is not null as "isAfterRestore",
        o.created_at < now() - interval '1 hour' as "isLate",
        array(select regexp_replace(order_id, '^[^:]+:[^:]+:', '') from ${s}orders
          where subject = any (${mergedSubjectsSql(s, 'a.subject')}) and workflow like 'billing-%'
            and updated_at > now() - interval '1 hour' order by opened_at) as recent,
        exists (select from ${s}customer_links l
          where l.customer_id = c.customer_id and l.subject = any (${mergedSubjectsSql(s, 'a.subject')})) as "isLinked"
      from ${s}card_purchases c join ${s}credit_accounts a using (account_id) join ${s}outbox_operations o using (operation_id)
      left join ${s}top_up_rules r on r.account_id = c.account_id and r.credit = c.credit and r.stop_reason is null
        and (r.customer_id, r.product, r.quantity, coalesce(r.add_ons, '{}')) = (c.customer_id, c.product, c.quantity, coalesce(c.add_ons, '{}'))
      left join (${lastRestoresSql(s)}) lost on true
      where c.operation_id = $1::uuid`,
    values: [operation],
  })
  return row as Stored
}
