/** `buy`, `setTopUp` and `removeTopUp`. A purchase grants nothing itself: its paid invoice does. */
import { creditNames, type CatalogueProduct } from '../../rules/catalogue.ts'
import { checkedName } from '../../rules/credits/input.ts'
import type { AllowanceRule } from '../../rules/credits/reads.ts'
import { joinedTransaction } from '../../rules/joined-transaction.ts'
import { billingOrderId } from '../../rules/routing.ts'
import { requireKnown } from '../../../base/core/config-problem.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { registerDestinations } from '../../../engine/outbox/round/destination-row.ts'
import type { Value } from '../../../base/postgres/executor.ts'
import { permanentId } from '../../../base/postgres/permanent-id.ts'
import { presentSubject } from '../../../base/postgres/present-subject.ts'
import { createConfirm } from '../../../library/calls/confirm/create-confirm.ts'
import { actionsOf, dispatch, invalid, note, report, unsupported } from '../action-operations.ts'
import { keyIsUsed, type Action, type Recorded as RecordedAction } from '../action-operations.ts'
import { addOnsOf, checkedAddOns, idsOf, requireQuantity, type AddOns } from '../add-ons.ts'
import { linkedCustomers } from '../checkout/checkout.ts'
import { creditsOfPurchase } from './purchase-attempt.ts'
import { purchaseDestinations } from './purchase-destination.ts'
import { checkFields } from '../request-fields.ts'
import { billingOf, checkedSubject, sellersOf, type BillingParts, type Seller } from '../sellers.ts'

interface Item<Product extends string> {
  readonly subject: string
  /** A one-time product. Its first id is sold. */
  readonly product: Product
  /** Default: 1. */
  readonly quantity?: number | undefined
  /** Further one-time products with their quantities, such as a fee. Their first ids are sold. */
  readonly addOns?: AddOns<Product> | undefined
  /** For the audit log. Default: `requested in the app`. */
  readonly reason?: string | undefined
}

/** The argument of `billing.buy`. */
export interface BuyRequest<Product extends string = string> extends Item<Product> {
  /** Identifies this request permanently. Use a request id. */
  readonly key: string
  /** For the audit log. Default: `app`. */
  readonly actor?: string | undefined
}

/** The argument of `billing.removeTopUp`. */
export interface RemoveTopUpRequest<Credit extends string = string> {
  readonly subject: string
  readonly credit: Credit
  /**
   * Who decided it, for the audit log.
   *
   * Erasure keeps it, so use no name or address.
   */
  readonly actor: string
  /** For the audit log. Default: `requested in the app`. */
  readonly reason?: string | undefined
}

/** The argument of `billing.setTopUp`. */
export interface SetTopUpRequest<Product extends string = string, Credit extends string = string>
  extends Item<Product>, RemoveTopUpRequest<Credit> {
  /** A purchase starts when a spend leaves fewer credits than this. One purchase must grant at least as many. */
  readonly below: number
  /**
   * The most purchases in a UTC month.
   *
   * Purchases that were not charged do not count, and setting the rule again does not reset the
   * count. When the last permitted one is paid, `topUpStopped` runs with `at_limit`.
   */
  readonly maxPerMonth: number
}

/** Charges a saved card. Providers other than Stripe throw `HKL_BILLING_UNSUPPORTED`. */
export interface Purchases<Product extends string = string, Credit extends string = string> {
  /**
   * Buys a one-time product with the subject's saved card, once per key.
   *
   * It creates an invoice, finalizes it and pays it, and an attempt after a crash continues with
   * the same invoice. The result is `pending` while Stripe is unavailable or a bank debit is under
   * way. After `needs_payment`, nothing retries the card, and the invoice stays open until it is
   * paid or you void it. A refusal's code is `no_payment_method`, `provider` or `expired`.
   *
   * It charges the first of these that exists: the customer's default card, the card of a running
   * subscription, the newest card that `saveCard` stored, and the only card that a SetupIntent
   * attached. If SetupIntents attached several, `setTopUp` throws, so send the buyer to
   * `portal({ flow: 'payment_method' })`.
   *
   * The customer is the one that the subject already pays with, even after a move or merge. Tax is
   * automatic if it is on the latest checkout or a running subscription, and otherwise follows a
   * running subscription's tax rates. The currency is that of the latest checkout, if every price
   * offers it. The customer's balance applies before the card, and the customer's coupon does not
   * apply.
   *
   * A total below Stripe's smallest charge, such as 0.50 USD, is refused, because Stripe would mark
   * it paid without a charge. That minimum applies in your settlement currency, which Hookledger
   * does not know, so a small foreign price can pass. The purchase is then `done`, its total waits
   * for the next invoice, and `money_forfeited` opens.
   *
   * With Managed Payments, the buyer authorizes only Stripe's charges. If a card is known only from
   * such a sale, `buy` is refused with `no_payment_method`, and `setTopUp` throws. This check needs
   * API version 2026-04-22 or newer, because older ones do not show which sales are managed.
   *
   * Like `setTopUp`, it throws `HKL_BILLING_NO_CUSTOMER` without a linked customer. It throws
   * `HKL_BILLING_INVALID` for a recurring or free price, and inside a transaction, because it waits
   * for Stripe.
   *
   * After a restore, a repeated call returns the result of its earlier invoice. It searches the customer's
   * newest 100 invoices, and for 35 days all since the lost period began.
   */
  buy(request: BuyRequest<Product>): Promise<Action>
  /**
   * Records the buyer's consent to automatic purchases. It replaces the credit's rule.
   *
   * A stopped rule restarts only if this call changes it, so that a repeated call does not charge a
   * declined card again. To restart it unchanged, call `removeTopUp` first.
   *
   * A purchase starts when this call, or a `spend`, `reserve` or `settle`, leaves the balance below
   * `below`, also if the spend was refused. It is recorded in that call's transaction, which never
   * waits for Stripe. No second one starts until its credits are in the ledger, which can take days
   * for a bank debit. Credits that arrive, expire or are taken back by support start nothing before
   * the next spend.
   *
   * The product is sold at its price on the day of the purchase, to the customer that was linked
   * when the rule was set. If Stripe is down, the purchase is retried. After an hour it expires
   * without an open invoice, and the rule stays on. A queued purchase is not charged if the rule
   * changes to other products or quantities, unless the charge was already sent.
   *
   * The rule stops for these reasons, and calls `topUpStopped` once for each stop:
   *
   * - `declined`: the card was declined or demands 3-D Secure, or a debit failed. The invoice is
   *   voided.
   * - `no_payment_method`: no card is saved.
   * - `refunded`: a top-up was refunded or disputed, a refund or dispute of another sale took the
   *   balance below `below`, or a purchase is due while any sale has an open dispute. Otherwise the
   *   credits that are taken back would buy themselves again.
   * - `failed`: Stripe rejected the request, or the catalogue no longer has the product. The
   *   problem `top_up_failed` opens. A worker with an older catalogue leaves the purchase to a
   *   newer one instead. If none has run for 15 minutes, the problem opens, and after a week the
   *   product counts as removed.
   *
   * After a merge, the remaining subject keeps its own rule, and the purchases of both count for
   * the month. A subject's rules are removed as soon as its erasure is requested, and the erasure
   * waits for a charge that is under way.
   *
   * For 35 days after a restore, a due top-up first records the lost ones again, with the rule's present
   * product. They count for `maxPerMonth`, but `boughtThisMonth` lacks them until then. Nothing is charged if
   * their credits raise the balance to `below`, or while the debit of one is under way. If one was refunded,
   * the rule stops, even if it was set again within three days. `topUpStopped` may run again with a new key.
   */
  setTopUp(request: SetTopUpRequest<Product, Credit>): Promise<void>
  /** Removes the credit's rule. A queued purchase is then not charged. */
  removeTopUp(request: RemoveTopUpRequest<Credit>): Promise<{ readonly removed: boolean }>
}

interface Recorded extends Pick<RecordedAction, 'destination' | 'state' | 'receipt' | 'dueInMs'> {
  readonly source: string
  readonly isSame: boolean | null
}

const defaultReason = 'requested in the app'
const itemFields = ['subject', 'product', 'quantity', 'addOns', 'reason', 'actor']
const mostUnits = 999_999_999

/** Creates them. `allowanceOf` throws for an unknown credit. */
export function createPurchases(
  parts: BillingParts,
  allowanceOf: (credit: unknown) => AllowanceRule,
): Purchases {
  return {
    buy: (request) => buy(parts, request),
    async setTopUp(request) {
      checkFields(parts, 'setTopUp', request, [...itemFields, 'credit', 'below', 'maxPerMonth'])
      const item = checkedItem(parts, 'setTopUp', request)
      const { credit, reason = defaultReason, actor } = request
      const allowance = allowanceOf(credit) ?? null
      const by = [note({ reason, actor }, 'reason'), note({ reason, actor }, 'actor')]
      const below = checkedCount('below', request.below, Number.MAX_SAFE_INTEGER)
      const maxPerMonth = checkedCount('maxPerMonth', request.maxPerMonth, mostUnits)
      const granted = creditsOfPurchase(billingOf(parts.config).catalogue, item, credit)
      const { seller, offer } = await prepare(parts, item)
      if (granted < below)
        throw invalid(
          `one purchase of "${item.product}" grants ${granted} ${credit}, which must be at least below: lower it, raise quantity, or choose another product`,
        )
      const obstacle = await seller.call(async (api) =>
        seller.adapter.purchases?.cannotCharge?.(api, offer.customer),
      )
      if (obstacle !== undefined) throw invalid(obstacle)
      const rule = JSON.stringify({ ...offer, below, maxPerMonth })
      const call = 'set_top_up($1, $2, $3::text::jsonb, $4::text::jsonb, $5, $6)'
      await write(parts, call, [item.subject, credit, rule, allowance, ...by])
    },
    async removeTopUp(request) {
      checkFields(parts, 'removeTopUp', request, ['subject', 'credit', 'reason', 'actor'])
      return removeTopUp(parts, request)
    },
  }
}

/** A rule can also be removed after its credit has left the catalogue. */
export async function removeTopUp(
  parts: Pick<BillingParts, 'config' | 'database'>,
  request: RemoveTopUpRequest,
): Promise<{ readonly removed: boolean }> {
  const subject = checkedSubject(request?.subject)
  const credit = checkedName(request.credit, 'credit', 'HKL_CONFIG_UNKNOWN_NAME')
  const by = { reason: request.reason ?? defaultReason, actor: request.actor }
  const values = [subject, credit, note(by, 'reason'), note(by, 'actor')]
  const removed = (await write(parts, 'remove_top_up($1, $2, $3, $4)', values)) === 'true'
  if (!removed) requireKnown('credit', credit, creditNames(billingOf(parts.config).catalogue))
  return { removed }
}

async function buy(parts: BillingParts, request: BuyRequest): Promise<Action> {
  checkFields(parts, 'buy', request, [...itemFields, 'key'])
  const item = checkedItem(parts, 'buy', request)
  const { reason = defaultReason, actor = 'app' } = request
  const by = [note({ reason, actor }, 'reason'), note({ reason, actor }, 'actor')]
  const key = checkedName(request.key, 'key', 'HKL_BILLING_INVALID')
  await parts.registration.ensure()
  const operation = permanentId((await parts.installation()).id, ['billing action', key])
  const find = (): Promise<Recorded | undefined> => findRecorded(parts, operation, item)
  if ((await find()) === undefined) {
    const offer = JSON.stringify((await prepare(parts, item)).offer)
    const call = 'record_purchase($1::uuid, $2, $3::text::jsonb, $4, $5)'
    await write(parts, call, [operation, item.subject, offer, ...by])
  }
  const recorded = (await find()) as Recorded
  try {
    return await statusOf(parts, operation, item.subject, await dispatch(parts, recorded, find))
  } catch (error) {
    report(parts, error)
    return { operation, status: 'pending' }
  }
}

type Checked = Pick<Item<string>, 'subject' | 'product'> & {
  readonly quantity: number
  readonly addOns: Readonly<Record<string, number>> | undefined
}
type Offer = Omit<Checked, 'subject'> & { readonly source: string; readonly customer: string }

function checkedItem({ config }: BillingParts, name: string, request: Item<string>): Checked {
  if (joinedTransaction(billingOf(config).options) !== undefined)
    throw invalid(
      `billing.${name} waits for the provider, so it cannot run inside a transaction: call it from an afterCommit hook`,
    )
  const subject = checkedSubject(request?.subject)
  const quantity = checkedCount('quantity', request.quantity ?? 1, mostUnits)
  const product = checkedName(String(request.product), 'product', 'HKL_CONFIG_UNKNOWN_NAME')
  const entries = checkedAddOns(request.addOns).filter(([, units]) => units > 0)
  for (const [addOn, units] of entries)
    checkedCount(
      `addOns.${checkedName(addOn, 'add-on', 'HKL_CONFIG_UNKNOWN_NAME')}`,
      units,
      mostUnits,
    )
  return {
    subject,
    product,
    quantity,
    addOns: entries.length > 0 ? Object.fromEntries(entries) : undefined,
  }
}

function checkedCount(field: string, value: number, most: number): number {
  if (Number.isInteger(value) && value >= 1 && value <= most) return value
  throw invalid(`${field} must be an integer from 1 to ${most}`)
}

/** Checks that the subject can buy the product, and returns what the SQL records of it. */
async function prepare(
  parts: BillingParts,
  { subject, product, quantity, addOns }: Checked,
): Promise<{ readonly seller: Seller; readonly offer: Offer }> {
  const { catalogue } = billingOf(parts.config)
  const { products } = catalogue
  requireKnown('product', product, products.keys())
  const sold = products.get(product) as CatalogueProduct
  requireQuantity(sold, quantity)
  const further = [...addOnsOf(catalogue, sold, Object.entries(addOns ?? {})).keys()]
  const selling = sellersOf(parts.config).filter(({ name }) => sold.ids.has(name))
  const able = selling.filter(({ adapter }) => adapter.purchases !== undefined)
  if (able.length === 0)
    throw unsupported(selling[0] as Seller, 'it cannot charge a saved card: use billing.checkout')
  await parts.registration.ensure()
  for (const seller of able) {
    const [customer] = await linkedCustomers(parts.database(), seller, subject)
    if (customer === undefined) continue
    const most = seller.adapter.purchases?.mostAddOns ?? 0
    if (further.length > most)
      throw unsupported(seller, `a saved card buys at most ${most} addOns: use billing.checkout`)
    for (const each of [sold, ...further]) {
      const price = await seller.call((api) =>
        actionsOf(seller).price(api, idsOf(each, seller)[0] as string),
      )
      if (price === null || price.interval !== undefined || (each === sold && price.amount === 0))
        throw invalid(
          `the first id of product "${each.name}" is no one-time price above zero: a saved card buys only those`,
        )
    }
    await registerDestinations(parts.database(), new Map(purchaseDestinations(parts)))
    return { seller, offer: { source: seller.name, customer, product, quantity, addOns } }
  }
  throw new HookledgerError(
    'HKL_BILLING_NO_CUSTOMER',
    'no customer is linked with the subject: sell the first purchase through billing.checkout with saveCard; for an earlier customer, call linkCustomer',
  )
}

/** Calls a function that locks the account, in the transaction of the running hook if there is one. */
async function write(
  parts: Pick<BillingParts, 'config' | 'database'>,
  call: string,
  values: Value[],
): Promise<string | undefined> {
  const db = parts.database()
  const statement = { text: `select ${db.schema}${call}::text as result`, values }
  const joined = joinedTransaction(billingOf(parts.config).options)
  const [row] = await (joined?.query<{ result: string }>(statement) ??
    db.transaction((tx) => tx.query<{ result: string }>(statement)))
  return row?.result
}

async function findRecorded(
  parts: BillingParts,
  operation: string,
  { subject, product, quantity, addOns = {} }: Checked,
): Promise<Recorded | undefined> {
  const s = parts.database().schema
  const [row] = await parts.database().query<Recorded>({
    text: `select c.source, p.destination, p.state, p.receipt,
        case when p.state = 'sending' then 0 else extract(epoch from p.next_attempt_at - now())::float8 * 1000 end as "dueInMs",
        ${presentSubject(s, 'a.subject')} = ${presentSubject(s, '$2::text')} and c.product = $3 and c.quantity = $4::integer
          and coalesce(c.add_ons, '{}') = $5::text::jsonb as "isSame"
      from ${s}outbox_operations p left join ${s}card_purchases c using (operation_id) left join ${s}credit_accounts a using (account_id)
      where p.operation_id = $1::uuid`,
    values: [operation, subject, product, quantity, JSON.stringify(addOns)],
  })
  if (row === undefined || row.isSame === true) return row
  throw keyIsUsed(operation)
}

async function statusOf(
  parts: BillingParts,
  operation: string,
  subject: string,
  { state, receipt, source }: Recorded,
): Promise<Action> {
  if (state === 'discarded') return { operation, status: 'refused', code: 'expired' }
  if (state !== 'sent') return { operation, status: 'pending' }
  if (receipt?.status === 'refused') return { operation, ...receipt }
  const seller = sellersOf(parts.config, source)[0] as Seller
  const id = receipt?.status === 'needs_payment' ? receipt.invoice : receipt?.id
  if (receipt?.status === 'needs_payment') {
    const payment = await seller.call(async (api) =>
      actionsOf(seller).payment?.(api, receipt.invoice),
    )
    if (typeof payment === 'object') return { operation, status: 'needs_payment', url: payment.url }
    if (payment !== 'paid') return { operation, status: 'refused', code: 'expired' }
  }
  // The webhook brings the same facts, so a failure here only delays the credits.
  if (id !== undefined)
    await createConfirm(parts)({
      source,
      reference: { kind: 'invoice', id },
      order: billingOrderId(seller.provider, 'sale', id),
      subject,
    }).catch((error: unknown) => report(parts, error))
  return { operation, status: 'done' }
}
