/** `hookledger.billing`. */
import { appExecutor, type AppTransaction } from '../../adapters/app-transaction.ts'
import type { Queryable } from '../../billing/credits/call.ts'
import { hasEntitlement } from '../../billing/credits/has.ts'
import { creditBalance } from '../../billing/credits/reads.ts'
import { grantCredits, spend, unspend } from '../../billing/credits/spending.ts'
import type {
  CreditGrant,
  SpendRequest,
  SpendResult,
  UnspendRequest,
} from '../../billing/credits/spending.ts'
import { joinedTransaction } from '../../billing/joined-transaction.ts'
import { overviewOf, type BillingOverview } from '../../billing/overview.ts'
import { requireKnown } from '../../config/config-problem.ts'
import type { Confirmation } from '../confirm/confirm.ts'
import type { Confirm } from '../confirm/create-confirm.ts'
import { checkout, confirmCheckout, portal, tagOf } from './checkout.ts'
import type { CheckoutConfirmation, CheckoutRequest, PortalRequest } from './checkout.ts'
import { billingOf, checkedSubject, type BillingParts } from './sellers.ts'

/** The credit's name, and the app's transaction to join. */
interface CreditCall<Credit extends string> {
  readonly credit: Credit
  readonly tx?: AppTransaction | undefined
}

/** Sells the catalogue and reads what a subject has. Calls inside handlers and hooks join their transaction. */
export interface Billing<
  Product extends string = string,
  Entitlement extends string = string,
  Credit extends string = string,
> {
  /**
   * Creates a checkout. Redirect the buyer to its `url`.
   *
   * @throws HookledgerError HKL_BILLING_SUBSCRIBED if the subject already subscribes to the product
   */
  checkout(
    request: CheckoutRequest<Product>,
  ): Promise<{ readonly url: string; readonly id: string }>
  /** Fulfills a checkout from the success page, without waiting for the webhook. */
  confirm(request: CheckoutConfirmation): Promise<Confirmation>
  /** The metadata that assigns a checkout of your own to a subject. */
  tag(subject: string): { hookledger: string }
  /**
   * Opens the provider's customer portal.
   *
   * @throws HookledgerError HKL_BILLING_NO_CUSTOMER if no customer is linked with the subject
   */
  portal(request: PortalRequest): Promise<{ readonly url: string }>
  /** Returns subscriptions, purchases, entitlements and balances as plain JSON. */
  overview(subject: string): Promise<BillingOverview<Product, Entitlement, Credit>>
  /** Whether the subject has the entitlement now. */
  has(subject: string, entitlement: Entitlement): Promise<boolean>
  /** The credits that the subject can spend now. Negative if spent credits were refunded. */
  balance(subject: string, credit: Credit): Promise<number>
  /** Spends credits, all or nothing, once per key. */
  spend(request: SpendRequest & CreditCall<Credit>): Promise<SpendResult>
  /** Returns the credits of a spend, once. */
  unspend(request: UnspendRequest & CreditCall<Credit>): Promise<{ readonly balance: number }>
  /** Grants credits without a sale, once per key. */
  grantCredits(request: CreditGrant & CreditCall<Credit>): Promise<{ readonly balance: number }>
}

/** Creates the API. It reads the configuration on first use. */
export function createBilling(parts: BillingParts, confirm: Confirm): Billing {
  const connection = (tx?: AppTransaction): [schema: string, Queryable] => {
    const { options } = billingOf(parts.config)
    const db = parts.database()
    return [db.schema, tx === undefined ? (joinedTransaction(options) ?? db) : appExecutor(tx)]
  }
  let credits: readonly string[] | undefined
  const forCredit = (call: CreditCall<string>): [schema: string, Queryable] => {
    credits ??= [...billingOf(parts.config).catalogue.products.values()].flatMap((each) =>
      Object.keys(each.credits),
    )
    requireKnown('credit', String(call?.credit), credits)
    return connection(call.tx)
  }
  return Object.freeze<Billing>({
    checkout: (request) => checkout(parts, request),
    confirm: (request) => confirmCheckout(parts, confirm, request),
    tag: (subject) => tagOf(parts, subject),
    portal: (request) => portal(parts, request),
    overview: async (subject) =>
      overviewOf(billingOf(parts.config).catalogue, ...connection(), checkedSubject(subject)),
    has: async (subject, entitlement) => hasEntitlement(...connection(), subject, entitlement),
    balance: async (subject, credit) => creditBalance(...forCredit({ credit }), subject, credit),
    spend: async (request) => spend(...forCredit(request), request),
    unspend: async (request) => unspend(...forCredit(request), request),
    grantCredits: async (request) => grantCredits(...forCredit(request), request),
  })
}
