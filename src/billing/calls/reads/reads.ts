/** The reads behind a billing page. */
import { accountOf, type Account, type PlanChooser } from '../../rules/account/account.ts'
import type { InvoicePage, UpcomingInvoice } from '../../rules/account/statements.ts'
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
  /** The status, plan, balances and possible actions, without a request to the provider. */
  account(subject: string): Promise<Account<Product, Entitlement, Credit, Meter>>
  /** What the subject pays, owes and will be charged, in its own currency and at its own prices. It asks the provider. */
  statement(request: StatementRequest<Product>): Promise<Statement<Product>>
  /** A page of invoices, including open ones. Only Stripe's have links. */
  invoices(request: InvoicesRequest): Promise<InvoicePage>
  /** The plan's next invoice, without unsent usage. Null if there is none, or the provider is not Stripe. */
  upcoming(request: { readonly subject: string }): Promise<UpcomingInvoice | null>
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
