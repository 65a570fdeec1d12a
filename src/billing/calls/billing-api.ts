/** `hookledger.billing`. */
import { appExecutor, type AppTransaction } from '../../base/orms/app-transaction.ts'
import { creditNames, type Catalogue } from '../rules/catalogue.ts'
import { accessOfSubject, limitOf, type SubjectAccess } from '../rules/credits/access.ts'
import { groupedOver } from '../rules/credits/call-queues.ts'
import type { Queryable } from '../rules/credits/call.ts'
import { hasEntitlement } from '../rules/credits/has.ts'
import { historyOf, type HistoryPage, type HistoryRequest } from '../rules/credits/history.ts'
import { checkedName } from '../rules/credits/input.ts'
import { CreditWriter } from '../rules/credits/own-connection.ts'
import { creditBalance, type AllowanceRule } from '../rules/credits/reads.ts'
import { grantCredits, reserve, settle, spend, unspend } from '../rules/credits/spending.ts'
import type {
  CreditGrant,
  ReserveRequest,
  SettleRequest,
  SettleResult,
  SpendRequest,
  SpendResult,
  UnspendRequest,
} from '../rules/credits/spending.ts'
import { joinedTransaction } from '../rules/joined-transaction.ts'
import { overviewOf, type BillingOverview } from '../rules/overview.ts'
import { readUsage, reportUsage } from '../rules/usage/counting.ts'
import type { ReportRequest, ReportResult, Usage } from '../rules/usage/counting.ts'
import { meterNames } from '../rules/usage/terms.ts'
import { requireKnown } from '../../base/core/config-problem.ts'
import type { Confirmation } from '../../library/calls/confirm/confirm.ts'
import type { Confirm } from '../../library/calls/confirm/create-confirm.ts'
import { createActions, type Actions } from './actions.ts'
import { checkout, confirmCheckout, portal } from './checkout/checkout.ts'
import type { CheckoutConfirmation, CheckoutRequest, PortalRequest } from './checkout/checkout.ts'
import type { Corrections } from './corrections.ts'
import { moveSubscription, previewMove } from './move-subscription.ts'
import { previewTakeBack, takeBackCredits } from './take-back-credits.ts'
import { cachedPrices, type ListedPrice, type PricesRequest } from './prices.ts'
import { createPurchases, type Purchases } from './purchases/purchases.ts'
import { invoices } from './reads/invoices.ts'
import { quote } from './reads/quote.ts'
import { readBuyerAccount, type Reads } from './reads/reads.ts'
import { statement } from './reads/statement.ts'
import { checkFields } from './request-fields.ts'
import { billingOf, checkedSubject, type BillingParts } from './sellers.ts'
import { refusePlaceholder } from './tag.ts'
import type { EmbeddedCheckout } from '../rules/adapter.ts'

/** The credit's name, and the app's transaction to join. */
export interface CreditCall<Credit extends string> {
  readonly credit: Credit
  /** The app's transaction. The subject's account stays locked until it ends. */
  readonly tx?: AppTransaction | undefined
}

/** Sells the catalogue and reads what a subject has. Calls inside handlers and hooks join their transaction. */
export interface Billing<
  Product extends string = string,
  Entitlement extends string = string,
  Credit extends string = string,
  Meter extends string = string,
>
  extends
    Actions<Product>,
    Reads<Product, Entitlement, Credit, Meter>,
    Purchases<Product, Credit>,
    Corrections<Credit> {
  // TypeScript takes the first signature for an argument of type `any`, and the last for `ReturnType`.
  /**
   * Creates a checkout. Redirect the buyer to its `url`.
   *
   * A subscriber of the product or its `group` is refused, unless the price is one-time or that
   * subscription was never paid. On Stripe, that holds even before the webhook has arrived.
   *
   * On Stripe, a repeated request for a subscription returns the open session, and another request
   * for the product or its group expires it. Both stay open only if Stripe lists new sessions over
   * three seconds late. On other providers, and for a one-time product, both checkouts can be paid.
   *
   * A subject that was built from a missing value, such as `user:undefined` or
   * `user:[object Promise]`, throws `HKL_SUBJECT_INVALID`, because one payment would serve every
   * signed-out visitor.
   *
   * With `embedded: true`, it returns the `clientSecret` of Stripe's embedded Checkout instead of a
   * URL. The buyer returns to `successUrl`, unless `params.redirect_on_completion` is `never`. A
   * `cancelUrl` then throws, as does choosing a `params.ui_mode` other than hosted yourself. Other
   * providers throw `HKL_BILLING_UNSUPPORTED`.
   *
   * @throws HookledgerError HKL_BILLING_SUBSCRIBED if the subject already subscribes to the product
   */
  checkout(
    request: CheckoutRequest<Product> & { readonly embedded?: undefined },
  ): Promise<{ readonly url: string; readonly id: string }>
  /** Creates Stripe's embedded Checkout, under the same rules as a hosted one. */
  checkout(
    request: CheckoutRequest<Product> & { readonly embedded: true },
  ): Promise<EmbeddedCheckout>
  /** Creates a hosted checkout, as without `embedded`. */
  checkout(
    request: CheckoutRequest<Product> & { readonly embedded?: false | undefined },
  ): Promise<{ readonly url: string; readonly id: string }>
  /**
   * Fulfills a checkout from the success page, without waiting for the webhook.
   *
   * The `outcome` is `decided`, `pending`, or `unknown` for another subject's checkout. On Stripe and Paddle, a
   * one-time purchase that is already served costs no request, and has its recorded state, such as `refunded`.
   * Neither does Paddle's checkout of a subscription that is running.
   */
  confirm(request: CheckoutConfirmation): Promise<Confirmation>
  /**
   * The metadata that assigns a checkout of your own to a subject.
   *
   * For an invoice, put it in the invoice's `metadata`. It throws for a subject such as
   * `user:undefined`, and a sale with such a tag waits for a subject.
   */
  tag(subject: string): { hookledger: string }
  /**
   * Opens the provider's customer portal.
   *
   * @throws HookledgerError HKL_BILLING_NO_CUSTOMER if no customer is linked with the subject
   */
  portal(request: PortalRequest): Promise<{ readonly url: string }>
  /**
   * The catalogue's prices, for a pricing page. Cached for five minutes, and longer during an
   * outage.
   *
   * There is one entry for each id that names a single price, which a Paddle product does not.
   */
  prices(request?: PricesRequest): Promise<readonly ListedPrice<Product>[]>
  /** Whether a value, such as a form field, is the name of one of the catalogue's products. */
  isProduct(value: unknown): value is Product
  /** Returns subscriptions, purchases, entitlements and balances as plain JSON. */
  overview(subject: string): Promise<BillingOverview<Product, Entitlement, Credit>>
  /**
   * Whether the subject has the entitlement now.
   *
   * For an entitlement of the free plan, it is always true, without a query.
   */
  has(subject: string, entitlement: Entitlement): Promise<boolean>
  /**
   * How many of the entitlement the subject may use: 0 without it, `Infinity` if it is unlimited.
   * With `tx`, other calls for the subject wait until the commit, so that you can count and insert safely.
   *
   * While the free plan applies, it is the free quantity plus what was bought: 3 and an add-on of 5
   * give 8. Otherwise it is the larger of the two.
   */
  limit(
    subject: string,
    entitlement: Entitlement,
    options?: { readonly tx?: AppTransaction | undefined },
  ): Promise<number>
  /** Every limit and balance, in one statement. */
  access(subject: string): Promise<SubjectAccess<Entitlement, Credit>>
  /**
   * A page of grants, spends, take-backs and expiries, newest first.
   *
   * An entry's `kind` is `grant`, `spend`, `unspend`, `revoke`, `restore` or `expire`. A settled
   * hold is a `spend`, and a monthly installment appears when it starts.
   */
  history(request: HistoryRequest<Credit>): Promise<HistoryPage<Credit>>
  /**
   * The credits that the subject can spend now. Negative if spent credits were refunded.
   *
   * Merging subjects combines their credits, debt, holds, used keys and used trials. If both have a
   * hold with one key, each name settles its own. Both allowances stay, and later periods get one.
   * Calls accept either name, and the SQL views show the remaining one.
   *
   * Erasing a subject replaces its name and its keys with pseudonyms, and ends its holds. Amounts
   * stay. If the name returns, it starts with no credits and can have a new trial and allowance.
   */
  balance(subject: string, credit: Credit): Promise<number>
  /**
   * Spends credits, all or nothing, once per key.
   *
   * It takes the credits that expire first. The same key with another amount, or after `unspend`,
   * throws `HKL_CREDIT_KEY`. For a free credit, a subject such as `user:undefined` throws
   * `HKL_SUBJECT_INVALID`.
   *
   * Without `tx`, the calls that arrive while a statement is under way share the next one, so a
   * busy subject is not slowed down by its own lock. Each returns what it would have returned
   * alone, in the order of the subject's calls, and only after its commit. Nothing is cached. `has`
   * and `access` are grouped in the same way.
   *
   * With `tx`, an invalid amount or key does not abort the transaction. At `REPEATABLE READ` or
   * above, a concurrent write causes a serialization failure, so retry the transaction. A worker
   * that finds the account locked waits for `limits.lockTimeoutMs`, and then retries later without
   * using an attempt.
   *
   * A call without `tx` waits for a locked account without a connection, under any default
   * isolation level. After `limits.statementTimeoutMs`, it throws SQLSTATE `55P03` and has changed
   * nothing. These rules hold for every call that changes credits.
   */
  spend(request: SpendRequest & CreditCall<Credit>): Promise<SpendResult>
  /**
   * Holds credits for work whose cost is known only afterwards, all or nothing, once per key.
   *
   * Repeating it while the hold is open extends the hold, and another amount throws
   * `HKL_CREDIT_KEY`. After the hold's expiry or release, it makes a new hold if the balance
   * allows. After its settlement, it holds nothing and returns `replayed`.
   */
  reserve(request: ReserveRequest & CreditCall<Credit>): Promise<SpendResult>
  /**
   * Charges what the work of a hold has cost, once. An amount of 0 releases the hold.
   *
   * The first positive amount is final, and every call returns it. An amount above the hold, or
   * after its expiry, is charged in full. What the balance lacks becomes debt without a problem,
   * and only a debt beyond the largest safe integer throws.
   *
   * A refund or dispute during the hold leaves the same balance as if `settle` had come first. If
   * credits expire during the hold, `settle` may still take the held amount from them, and the
   * balance reads too low until then.
   */
  settle(request: SettleRequest & CreditCall<Credit>): Promise<SettleResult>
  /**
   * Returns the credits of a spend, once.
   *
   * They keep their original expiry. It also undoes a settlement, including its debt.
   */
  unspend(request: UnspendRequest & CreditCall<Credit>): Promise<{ readonly balance: number }>
  /**
   * Grants credits without a sale, once per key.
   *
   * The keys of grants are separate from those of spends.
   */
  grantCredits(request: CreditGrant & CreditCall<Credit>): Promise<{ readonly balance: number }>
  /**
   * Counts usage in the current period, once per key. With `max`, it refuses to pass that total.
   *
   * A repeated key counts nothing, also in a later period, and throws `HKL_CREDIT_KEY` with another
   * amount. Concurrent calls cannot pass `max`. Without `tx`, they share one statement.
   *
   * Without a running subscription that has the meter, usage counts per UTC month and is never
   * sent. A paused subscription is not running. In a trial, usage counts and is not sent. While the
   * subscription is past due or unpaid, it is billable. If the period has ended and its renewal has
   * not arrived, a new period starts at the old end, unless the subscription was set to end.
   *
   * Usage counts, is not sent and opens `usage_withheld` if the subscription's customer is not
   * linked with the subject. So it does if the subject or its customer has two subscriptions with
   * the meter, even if one is in its trial, because the provider would bill it on both.
   *
   * A refund leaves usage as it is. Merged subjects share their keys, their subscription and the
   * month's total. An erasure waits for unsent usage, and then replaces the keys.
   *
   * For up to 35 days after a restore, each batch reads the customer's meter first, and deducts the units
   * that the provider has beyond the recorded batches. Nothing is sent while the meter cannot be read, and a
   * meter that is ahead opens no problem for three days. The first deduction opens `usage_deducted`, and each
   * later one ends its dismissal. Nothing is deducted from a subscription that begins over three days after
   * the restore. See docs/operations/restore.md.
   *
   * Usage cannot be backdated, because Stripe accepts an event for a finalized invoice and never bills
   * it. Each key is stored permanently, unless you set `limits.creditRetentionDays`. For an alert at
   * 80%, compare the result's `used`, and add an outbox operation in the same transaction.
   */
  report(
    request: ReportRequest<Meter> & { readonly tx?: AppTransaction | undefined },
  ): Promise<ReportResult>
  /** What the subject has used of a meter in the current period. */
  usage(subject: string, meter: Meter): Promise<Usage>
}

/** The calls that return a promise, and can therefore wait for this file to load. */
export type AsyncBilling = Omit<Billing, 'tag' | 'isProduct'>

const creditFields = ['subject', 'credit', 'key', 'tx']
const takeBackFields = [...creditFields, 'amount', 'reason', 'actor']
const moveFields = ['subscription', 'to', 'keepCustomer', 'reason', 'actor']
/** A preview accepts the request of its call. Actions, purchases and checkout list their own fields. */
const fields = {
  confirm: ['id', 'subject', 'source'],
  limit: ['tx'],
  history: ['subject', 'credit', 'limit', 'cursor'],
  spend: [...creditFields, 'amount'],
  reserve: [...creditFields, 'amount', 'holdMs'],
  settle: [...creditFields, 'amount'],
  unspend: creditFields,
  grantCredits: [...takeBackFields, 'expiresAt'],
  report: ['subject', 'meter', 'amount', 'key', 'max', 'tx'],
  takeBackCredits: takeBackFields,
  previewTakeBack: takeBackFields,
  moveSubscription: moveFields,
  previewMove: moveFields,
}

type Call = keyof typeof fields

function checked<Request>(parts: BillingParts, call: Call, request: Request): Request {
  checkFields(parts, call, request, fields[call])
  return request
}

/** Creates the API. It reads the configuration on first use. */
export function createBilling(parts: BillingParts, confirm: Confirm): AsyncBilling {
  const catalogue = (): Catalogue => billingOf(parts.config).catalogue
  const { connection, locking } = connections(parts)
  const { allowanceOf, checkedMeter } = nameChecks(catalogue)
  const writing =
    <Request extends UnspendRequest, Result>(
      call: Call,
      write: (s: string, q: Queryable, request: Request, rule: AllowanceRule) => Promise<Result>,
    ) =>
    async (request: Request & CreditCall<string>): Promise<Result> => {
      const allowance = allowanceOf(checked(parts, call, request)?.credit)
      // Otherwise all signed-out visitors would share one free allowance.
      if (allowance !== undefined) refusePlaceholder(checkedName(request.subject, 'subject'))
      return write(...locking(request.subject, request.tx), request, allowance)
    }
  return Object.freeze<AsyncBilling>({
    ...createActions(parts),
    ...createPurchases(parts, allowanceOf),
    account: async (subject) => readBuyerAccount(parts.config, ...connection(), subject),
    statement: (request) => statement(parts, request),
    invoices: (request) => invoices(parts, request),
    quote: (request) => quote(parts, request),
    prices: cachedPrices(parts),
    checkout: ((request: CheckoutRequest) => checkout(parts, request)) as Billing['checkout'],
    confirm: async (request) => confirmCheckout(parts, confirm, checked(parts, 'confirm', request)),
    portal: (request) => portal(parts, request),
    overview: async (subject) => overviewOf(catalogue(), ...connection(), checkedSubject(subject)),
    async has(subject, entitlement) {
      if (!Object.hasOwn(catalogue().free?.entitlements ?? {}, entitlement))
        return hasEntitlement(...connection(), subject, entitlement)
      checkedSubject(subject)
      return true
    },
    limit: async (subject, entitlement, options) =>
      limitOf(catalogue(), ...connection(checked(parts, 'limit', options)?.tx), {
        subject: checkedSubject(subject),
        entitlement: checkedName(entitlement, 'entitlement', 'HKL_CONFIG_UNKNOWN_NAME'),
        locks: options?.tx !== undefined,
      }),
    access: async (subject) =>
      accessOfSubject(catalogue(), ...connection(), checkedSubject(subject)),
    async history(request) {
      checked(parts, 'history', request)
      if (request?.credit !== undefined) allowanceOf(request.credit)
      return historyOf(...connection(), { ...request })
    },
    balance: async (subject, credit) =>
      creditBalance(...connection(), subject, credit, allowanceOf(credit)),
    spend: writing('spend', spend),
    reserve: writing('reserve', reserve),
    settle: writing('settle', settle),
    unspend: writing('unspend', unspend),
    grantCredits: writing('grantCredits', grantCredits),
    async report(request) {
      checked(parts, 'report', request)
      checkedMeter(request?.meter)
      // Otherwise all signed-out visitors would share one quota.
      refusePlaceholder(checkedName(request.subject, 'subject'))
      return reportUsage(...locking(request.subject, request.tx), request)
    },
    usage: async (subject, meter) =>
      readUsage(...connection(), checkedSubject(subject), checkedMeter(meter)),
    takeBackCredits: writing('takeBackCredits', takeBackCredits),
    previewTakeBack: async (terms) =>
      previewTakeBack(
        ...connection(),
        checked(parts, 'previewTakeBack', terms),
        allowanceOf(terms?.credit),
      ),
    moveSubscription: async (request) =>
      moveSubscription(parts, checked(parts, 'moveSubscription', request)),
    previewMove: async (terms) => previewMove(parts, checked(parts, 'previewMove', terms)),
  })
}

type Connection = [schema: string, Queryable]

/** Where reads and locking writes run: in the app's transaction if there is one. */
function connections(parts: BillingParts): {
  readonly connection: (tx?: AppTransaction) => Connection
  readonly locking: (subject: string, tx?: AppTransaction) => Connection
} {
  const transaction = (tx?: AppTransaction): Queryable | undefined =>
    tx === undefined ? joinedTransaction(billingOf(parts.config).options) : appExecutor(tx)
  let reader: Queryable | undefined
  let writer: CreditWriter | undefined
  return {
    connection(tx) {
      const q = transaction(tx)
      reader ??= groupedOver(parts.database(), parts.config.limits.statementTimeoutMs)
      return [parts.database().schema, q ?? reader]
    },
    locking(subject, tx) {
      const db = parts.database()
      writer ??= new CreditWriter(db, parts.config.limits.statementTimeoutMs)
      return [db.schema, transaction(tx) ?? writer.of(subject)]
    },
  }
}

/** Both throw for a name that the catalogue lacks. They read it on first use. */
function nameChecks(catalogue: () => Catalogue): {
  readonly allowanceOf: (credit: unknown) => AllowanceRule
  readonly checkedMeter: (meter: string) => string
} {
  let credits: ReadonlyMap<string, AllowanceRule> | undefined
  const allowanceOf = (credit: unknown): AllowanceRule => {
    credits ??= allowanceRules(catalogue())
    if (!credits.has(credit as string)) requireKnown('credit', String(credit), credits.keys())
    return credits.get(credit as string)
  }
  let meters: ReadonlySet<string> | undefined
  const checkedMeter = (meter: string): string => {
    meters ??= new Set(meterNames(catalogue()))
    if (!meters.has(meter))
      requireKnown('meter', typeof meter === 'string' ? meter : `(${typeof meter})`, meters)
    return meter
  }
  return { allowanceOf, checkedMeter }
}

/** Every credit of the catalogue, with its rule in the free plan. */
export function allowanceRules(catalogue: Catalogue): Map<string, AllowanceRule> {
  const { credits = {}, unless } = catalogue.free ?? {}
  return new Map<string, AllowanceRule>([
    ...creditNames(catalogue).map((credit) => [credit, undefined] as const),
    ...Object.entries(credits).map(
      ([credit, rule]) => [credit, JSON.stringify({ ...rule, unless })] as const,
    ),
  ])
}
