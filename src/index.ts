/**
 * The public face: names only.
 */
export { PermanentError, RetryAfter, HookledgerError, type ErrorCode } from './core/errors.ts'
export { money, wholeUnits, minorUnitDigits, formatMoney, type Money } from './core/money.ts'
export type { Limits } from './core/limits.ts'
export { createHookledger, defineWorkflow, type Hookledger } from './hookledger.ts'
export type { OpenOrderRequest, TransactionLike, Outbox } from './hookledger.ts'
export type { AppTransaction } from './adapters/app-transaction.ts'
export { joinable } from './transaction/joinable.ts'
export { outsideTransaction } from './runtime/call-scope.ts'
export type { OnCommit, TransactionClient } from './workflow/transaction-client.ts'
export type { LogTarget } from './observe/log-target.ts'
export type { HookledgerOptions, FindingOptions } from './config/options.ts'
export type { AppEntitlement, AppEntitlements } from './repair/shadow/shadow-config.ts'
export type {
  EntitlementChange,
  EntitlementChangesOption,
  EntitlementListener,
} from './config/entitlement-changes-option.ts'
export type { RunOnceOptions, RunOnceResult } from './app/invocations.ts'
export type { ReconcileRequest } from './hookledger.ts'
export type { Takings, TakingsPeriod } from './takings/counts.ts'
export type { TakingsCounts, TakingsKind, TakingsOutcome } from './takings/outcomes.ts'
export type { ReconcileReport } from './reconciliation/report.ts'
export type { OpeningAnswer as OpenOrderResult } from './workflow/opening.ts'
export type { GrantEnding } from './ledger/grant.ts'
export type { GrantedEntitlement, GrantEnd, GrantRequest } from './workflow/grant.ts'
export type {
  CustomerLink,
  SubjectMerge,
  LinkAnswer,
  MergeAnswer,
} from './workflow/subject-acts.ts'
export type { EraseRequest } from './app/erase.ts'
export type { ConfirmRequest } from './app/confirm/create-confirm.ts'
export type { Confirmation } from './app/confirm/confirm.ts'
export type { CurrentEntitlement } from './ledger/current-entitlements.ts'
export type { IngestOutcome } from './inbox/receiver.ts'
export type { IngestRequest } from './inbox/verify.ts'
export { stripe, type StripeOptions } from './providers/stripe/stripe.ts'
export { stripeSubscription } from './providers/stripe/subscription/stripe-subscription.ts'
export type { StripeSubscription } from './providers/stripe/subscription/stripe-subscription.ts'
export type { StripeSubscriptionOptions } from './providers/stripe/subscription/options.ts'
export type { Plan, PlanEntitlement } from './providers/stripe/subscription/plan-set.ts'
export type { SubscriptionState } from './providers/stripe/subscription/states.ts'
export { invoiceOf, paymentOf, paymentsOf, stripeNames } from './providers/stripe/stripe-names.ts'
export { subscriptionMetadataOf, subscriptionOf } from './providers/stripe/stripe-names.ts'
export { standardWebhooks } from './providers/standard-webhooks.ts'
export { customRecords } from './providers/custom-records.ts'
export type { CustomKind, CustomRecords, CustomRecordsOptions } from './providers/custom-records.ts'
export type { CustomEvent, CustomPage, CustomRecord } from './providers/custom-record-checks.ts'
export { RecordsError, type Fact, type ProviderRecord } from './workflow/records.ts'
export type { RecordQuery, RecordReference, Records } from './workflow/records.ts'
export type {
  PaymentPage,
  PaymentQuery,
  Payments,
  RefundRequest,
} from './orders/rules/options/payments.ts'
export type {
  CaptureRequest,
  PaymentCall,
  PaymentRequest,
} from './orders/rules/options/payments.ts'
export type {
  ProviderDispute,
  ProviderPayment,
  ProviderRefund,
  ProviderSale,
  SaleNotice,
} from './orders/rules/options/payments.ts'
export type { Source, EventNames, EventBody } from './providers/provider.ts'
export { contradict, defer, effect, fulfill, move } from './workflow/decision.ts'
export { linkedCustomer, mirrored, operation, reverse, skip, state } from './workflow/decision.ts'
export type {
  Decision,
  EffectClaim,
  MirrorDecision,
  Send,
  Figures,
  Unchanged,
  Missing,
  Changes,
  MirrorChanges,
} from './workflow/decision.ts'
export { byName, idOf, name, names, notOurs, orderId, waitFor } from './workflow/resolution.ts'
export type { Resolution, Expandable } from './workflow/resolution.ts'
export type { Effect, Entitlement, Name, Order, Payment } from './workflow/order.ts'
export type { Operation, OperationState } from './workflow/order.ts'
export type { ReceivedEvent, UntypedBody, Environment } from './workflow/event.ts'
export type {
  AppliedEffect,
  ApplyInput,
  StateChange,
  DecideInput,
  MirrorInput,
  UserExecutor,
} from './workflow/workflow.ts'
export type { FetchInput, GatherInput, LinkedCustomer } from './workflow/gathering.ts'
export type { History, Workflow } from './workflow/workflow.ts'
export { handle, type HandlerInput } from './config/handle.ts'
export type { AppOperation, HandlerOutbox } from './workflow/outbox-port.ts'
export { http } from './outbox/destinations/http.ts'
export type { HttpLookup, HttpOptions } from './outbox/destinations/http-options.ts'
export { custom, type CustomCall, type CustomOptions } from './outbox/destinations/custom.ts'
export { NotDone } from './outbox/destinations/not-done.ts'
export { stripeCalls, type StripeCallsOptions } from './providers/stripe/destination/stripe.ts'
export type { StripeCall } from './providers/stripe/destination/stripe-call.ts'
export type { Destination, DestinationContract, EncodedSend } from './outbox/destination.ts'
export type { CallOutcome, LookupOutcome, OutgoingRequest, Receipt } from './outbox/destination.ts'
export { defaultContract } from './outbox/destination.ts'
export type { Notification, NotificationOptions } from './config/notification-options.ts'
export type { Action } from './billing/calls/action-operations.ts'
export type { Billing, CreditCall } from './billing/calls/billing-api.ts'
export type { MoveRequest, MoveTerms, SubscriptionMove } from './billing/calls/move-subscription.ts'
export type { TakeBack, TakeBackRequest, TakeBackTerms } from './billing/calls/take-back-credits.ts'
export type {
  CheckoutConfirmation,
  CheckoutRequest,
  PortalRequest,
} from './billing/calls/checkout/checkout.ts'
export type { SubjectAccess } from './billing/rules/credits/access.ts'
export type { HistoryPage, HistoryRequest } from './billing/rules/credits/history.ts'
export type {
  BillingOptions,
  FreePlan,
  Hook,
  HookEvent,
  Hooks,
  Product,
  CatalogueNames,
  MeterNames,
} from './billing/rules/options.ts'
export type {
  BuyRequest,
  RemoveTopUpRequest,
  SetTopUpRequest,
} from './billing/calls/purchases/purchases.ts'
export type { TopUp, TopUpStopped } from './billing/rules/top-ups.ts'
export type { Account } from './billing/rules/account/account.ts'
export type { Invoice, UpcomingInvoice, InvoicePage } from './billing/rules/account/statements.ts'
export type { Quote, QuoteRequest } from './billing/calls/reads/quote.ts'
export type { Statement, StatementRequest } from './billing/calls/reads/statement.ts'
export type { BillingOverview } from './billing/rules/overview.ts'
export type { Loss, LossKind } from './billing/rules/actions.ts'
export type { BillingAdapter, EmbeddedCheckout } from './billing/rules/adapter.ts'
export type { BillingUsage } from './billing/rules/usage/adapter.ts'
export type { ReportRequest, ReportResult, Usage } from './billing/rules/usage/counting.ts'
export type { CreditRule } from './billing/rules/credits/line-lots.ts'
export type {
  CreditGrant,
  ReserveRequest,
  SettleRequest,
  SettleResult,
  SpendRequest,
  SpendResult,
  UnspendRequest,
} from './billing/rules/credits/spending.ts'
export type {
  OrderCancelRequest,
  OrderMoneyRequest,
  OrderRefundRequest,
  OrderRequestCalls,
} from './orders/rules/requests/types.ts'
export type {
  OrderDetails,
  OrderDispute,
  OrderHookContext,
  OrderResendContext,
  OrderHookInput,
  OrderPayment,
  OrderPaymentStatus,
  OrderRefund,
  OrderRequest,
  OrdersOptions,
  OrderState,
  OrderStatus,
  SaleHookContext,
  SaleOrdersOptions,
} from './orders/rules/options/options.ts'
export type { Sale, SaleAddress, SaleConditions, SaleItem } from './orders/rules/options/sale.ts'
export { hold } from './orders/rules/hooks/hold.ts'
export type { OrderConfirmation, OrderConfirmRequest, Orders } from './orders/calls/orders-api.ts'
export type {
  DefineWorkflow,
  ApiOf,
  EventsOf,
  SubjectOf,
  WorkflowBuilder,
  WorkflowOptions,
} from './workflow/define-workflow.ts'
export type { StripeEvents } from './providers/stripe/stripe-event-types.ts'
export type { ReceiveOptions } from './inbox/receive-request.ts'
export type { StripeSource } from './providers/stripe/stripe.ts'
export type {
  PaymentLike,
  InvoicePaymentLike,
  InvoiceLike,
} from './providers/stripe/stripe-names.ts'
export type {
  StandardWebhooksOptions,
  StandardWebhooksSource,
} from './providers/standard-webhooks.ts'
export type { HandledEvent } from './config/handle.ts'
export type { PlainHandler } from './workflow/registry.ts'
export type { HttpWorld } from './outbox/destinations/http.ts'
export type { PricesRequest, ListedPrice } from './billing/calls/prices.ts'
export type {
  ChangeRequest,
  ChangePreview,
  CancelRequest,
  ResumeRequest,
} from './billing/calls/actions.ts'
export type { PlanChange } from './billing/calls/commands/change-request.ts'
export type { RefundRequest as BillingRefundRequest } from './billing/calls/refunds.ts'
export type { InvoicesRequest } from './billing/calls/reads/invoices.ts'
