/**
 * The public face: names only.
 */
export { PermanentError, RetryAfter, HookledgerError, type ErrorCode } from './base/core/errors.ts'
export { money, wholeUnits, minorUnitDigits, formatMoney, type Money } from './base/core/money.ts'
export type { Limits } from './base/core/limits.ts'
export { createHookledger, defineWorkflow, type Hookledger } from './hookledger.ts'
export type { OpenOrderRequest, TransactionLike, Outbox } from './hookledger.ts'
export type { AppTransaction } from './base/orms/app-transaction.ts'
export { joinable } from './base/transaction/joinable.ts'
export { outsideTransaction } from './base/runtime/call-scope.ts'
export type { OnCommit, TransactionClient } from './base/core/transaction-client.ts'
export type { LogTarget } from './base/telemetry/log-target.ts'
export type { HookledgerOptions, FindingOptions } from './library/config/options.ts'
export type { AppEntitlement, AppEntitlements } from './recovery/repair/shadow/shadow-config.ts'
export type {
  EntitlementChange,
  EntitlementChangesOption,
  EntitlementListener,
} from './library/config/entitlement-changes-option.ts'
export type { RunOnceOptions, RunOnceResult } from './library/calls/invocations.ts'
export type { ReconcileRequest } from './hookledger.ts'
export type { Takings, TakingsPeriod } from './monitoring/payments/counts.ts'
export type { TakingsCounts, TakingsKind, TakingsOutcome } from './monitoring/payments/outcomes.ts'
export type { ReconcileReport } from './recovery/reconciliation/report.ts'
export type { OpeningAnswer as OpenOrderResult } from './engine/workflow/opening.ts'
export type { GrantEnding } from './engine/ledger/grant.ts'
export type { GrantedEntitlement, GrantEnd, GrantRequest } from './engine/workflow/define/grant.ts'
export type {
  CustomerLink,
  SubjectMerge,
  LinkAnswer,
  MergeAnswer,
} from './engine/workflow/subject-acts.ts'
export type { EraseRequest } from './library/calls/erase.ts'
export type { ConfirmRequest } from './library/calls/confirm/create-confirm.ts'
export type { Confirmation } from './library/calls/confirm/confirm.ts'
export type { CurrentEntitlement } from './engine/ledger/current-entitlements.ts'
export type { IngestOutcome } from './engine/inbox/receiver.ts'
export type { IngestRequest } from './engine/inbox/verify.ts'
export { stripe, type StripeOptions } from './providers/stripe/stripe.ts'
export { stripeSubscription } from './providers/stripe/subscription/stripe-subscription.ts'
export type { StripeSubscription } from './providers/stripe/subscription/stripe-subscription.ts'
export type { StripeSubscriptionOptions } from './providers/stripe/subscription/options.ts'
export type { Plan, PlanEntitlement } from './providers/stripe/subscription/plan-set.ts'
export type { SubscriptionState } from './providers/stripe/subscription/states.ts'
export { invoiceOf, paymentOf, paymentsOf, stripeNames } from './providers/stripe/stripe-names.ts'
export { subscriptionMetadataOf, subscriptionOf } from './providers/stripe/stripe-names.ts'
export { standardWebhooks } from './providers/standard-webhooks.ts'
export { customRecords } from './providers/shared/records/custom-records.ts'
export type {
  CustomKind,
  CustomRecords,
  CustomRecordsOptions,
} from './providers/shared/records/custom-records.ts'
export type {
  CustomEvent,
  CustomPage,
  CustomRecord,
} from './providers/shared/records/custom-record-checks.ts'
export {
  RecordsError,
  type Fact,
  type ProviderRecord,
} from './engine/workflow/provider-reads/records.ts'
export type {
  RecordQuery,
  RecordReference,
  Records,
} from './engine/workflow/provider-reads/records.ts'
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
export type { Source, EventNames, EventBody } from './providers/shared/source/provider.ts'
export { contradict, defer, effect, fulfill, move } from './engine/workflow/decision.ts'
export {
  linkedCustomer,
  mirrored,
  operation,
  reverse,
  skip,
  state,
} from './engine/workflow/decision.ts'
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
} from './engine/workflow/decision.ts'
export {
  byName,
  idOf,
  name,
  names,
  notOurs,
  orderId,
  waitFor,
} from './engine/workflow/route/resolution.ts'
export type { Resolution, Expandable } from './engine/workflow/route/resolution.ts'
export type { Effect, Entitlement, Name, Order, Payment } from './engine/workflow/order.ts'
export type { Operation, OperationState } from './engine/workflow/order.ts'
export type { Environment } from './base/core/environment.ts'
export type { ReceivedEvent, UntypedBody } from './engine/workflow/events/event.ts'
export type {
  AppliedEffect,
  ApplyInput,
  StateChange,
  DecideInput,
  MirrorInput,
  UserExecutor,
} from './engine/workflow/workflow.ts'
export type {
  FetchInput,
  GatherInput,
  LinkedCustomer,
} from './engine/workflow/provider-reads/gathering.ts'
export type { History, Workflow } from './engine/workflow/workflow.ts'
export { handle, type HandlerInput } from './library/config/handle.ts'
export type { AppOperation, HandlerOutbox } from './engine/workflow/outbox-port.ts'
export { http } from './engine/outbox/destinations/http.ts'
export type { HttpLookup, HttpOptions } from './engine/outbox/destinations/http-options.ts'
export { custom, type CustomCall, type CustomOptions } from './engine/outbox/destinations/custom.ts'
export { NotDone } from './engine/outbox/destinations/not-done.ts'
export { stripeCalls, type StripeCallsOptions } from './providers/stripe/destination/stripe.ts'
export type { StripeCall } from './providers/stripe/destination/stripe-call.ts'
export type { Destination, DestinationContract, EncodedSend } from './engine/outbox/destination.ts'
export type {
  CallOutcome,
  LookupOutcome,
  OutgoingRequest,
  Receipt,
} from './engine/outbox/destination.ts'
export { defaultContract } from './engine/outbox/destination.ts'
export type { Notification, NotificationOptions } from './library/config/notification-options.ts'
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
export type { Invoice, InvoicePage } from './billing/rules/account/statements.ts'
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
} from './engine/workflow/define/define-workflow.ts'
export type { StripeEvents } from './providers/stripe/stripe-event-types.ts'
export type { ReceiveOptions } from './engine/inbox/receive-request.ts'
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
export type { HandledEvent } from './library/config/handle.ts'
export type { PlainHandler } from './engine/workflow/define/registry.ts'
export type { HttpWorld } from './engine/outbox/destinations/http.ts'
export type { PricesRequest, ListedPrice } from './billing/calls/prices.ts'
export type { ChangeRequest, CancelRequest, ResumeRequest } from './billing/calls/actions.ts'
export type { PlanChange } from './billing/calls/commands/change-request.ts'
export type { RefundRequest as BillingRefundRequest } from './billing/calls/refunds.ts'
export type { InvoicesRequest } from './billing/calls/reads/invoices.ts'
