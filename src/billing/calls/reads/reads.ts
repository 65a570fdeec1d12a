/** The reads behind a billing page. */
import { accountOf, type Account, type PlanChooser } from '../../rules/account/account.ts'
import type { InvoicePage } from '../../rules/account/statements.ts'
import type { Queryable } from '../../rules/credits/call.ts'
import { billingOf, checkedSubject, type BillingParts } from '../sellers.ts'
import type { InvoicesRequest } from './invoices.ts'
import type { Quote, QuoteRequest } from './quote.ts'
import type { Statement, StatementRequest } from './statement.ts'

/** They write nothing. */
export interface Reads<
  Product extends string = string,
  Entitlement extends string = string,
  Credit extends string = string,
  Meter extends string = string,
> {
  /**
   * The status, plan, balances and possible actions, without a request to the provider.
   *
   * It therefore has no prices. Its plan is that of `overview`, which does not know a page's
   * offers, so it can name another plan than `GET /account`.
   */
  account(subject: string): Promise<Account<Product, Entitlement, Credit, Meter>>
  /**
   * What the subject pays, owes and will be charged, in its own currency and at its own prices. It
   * asks the provider.
   *
   * It asks only about a linked customer. Only Stripe gives `paymentMethod`,
   * `withoutPaymentMethod`, `topUps` and the amount of `nextIfResumed`. Polar and Lemon Squeezy
   * give only the date of `next`. Paddle and Polar have no `owed.url` and no `changeUrl`. On Lemon
   * Squeezy, a trial has no prices, and `isDiscounted` follows the last period. `next` is null
   * while collection is paused, whatever `pausedBy` says. `owed` is null after the subscription's
   * end, when only `invoices` lists what is unpaid.
   *
   * `owed.failure`, like the hook `pastDue`, has a reason that you may show to the buyer:
   * `insufficient_funds`, `expired_card`, `incorrect_details`, `authentication_required` or
   * `declined`. Every other code is `declined`, because Stripe advises against revealing suspected
   * fraud or a lost or stolen card. `hookledger explain` also shows the provider's own code.
   *
   * The reason is absent on Lemon Squeezy, which gives none, and if the key may not read payments.
   * On Polar, that takes the scope `payments:read`. It is also absent if its lookup fails, and
   * `pastDue` is not repeated to add it. A lookup that hangs still uses up the request's time
   * limit.
   */
  statement(request: StatementRequest<Product>): Promise<Statement<Product>>
  /**
   * A page of invoices, including open ones. Only Stripe's have links.
   *
   * A page has 20. On Stripe, they are the linked customer's, and a one-time checkout has one only
   * with `invoice_creation`. Elsewhere, they are the stored sales.
   */
  invoices(request: InvoicesRequest): Promise<InvoicePage>
  /** What a change, or a cancellation with `cancel: true`, would cost and when it would apply. */
  quote(request: QuoteRequest<Product>): Promise<Quote<Credit>>
}

/** It works without the providers' API keys. */
export function readBuyerAccount(
  config: BillingParts['config'],
  s: string,
  q: Queryable,
  subject: string,
  choosePlan?: PlanChooser,
): Promise<Account> {
  const { catalogue } = billingOf(config)
  const selling = [...config.sources.values()].filter(({ name }) => catalogue.byId.has(name))
  const adapters = new Map(selling.map(({ source }) => [source.provider, source.billing]))
  return accountOf({ catalogue, adapters }, s, q, checkedSubject(subject), choosePlan)
}
