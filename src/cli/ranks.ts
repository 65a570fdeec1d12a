/**
 * Ranks each command and export as everyday or advanced. The help and the reference follow
 * this list, and a test fails for a name that it lacks.
 */
const words = (text: string): string[] => text.trim().split(/\s+/)

/** The sections of the help. The first has the commands of an ordinary app, and the others need `--all`. */
export const commandSections: Readonly<Record<string, readonly string[]>> = {
  Everyday: words(
    'init dev drill migrate doctor status explain problems repair reconcile audit billing',
  ),
  Testing: words('send rehearse reset'),
  Running: words('start console notify prune'),
  'Events and recovery': words('payments replay dead outbox restored rescan adopt'),
  'Customers and billing': words('add credits grant subject export erase'),
  'Custom workflows': words('graph shadow'),
}

/** Members of the main objects, then functions, then types and classes. */
export const everyday: readonly string[] = words(`
  billing.access billing.account billing.balance billing.buy billing.cancel billing.change
  billing.checkout billing.confirm billing.grantCredits billing.has billing.history billing.invoices
  billing.isProduct billing.limit billing.portal billing.prices billing.quote billing.refund
  billing.removeTopUp billing.report billing.reserve billing.resume billing.setTopUp billing.settle
  billing.spend billing.statement billing.tag billing.unspend billing.usage hookledger.billing
  hookledger.endGrant hookledger.entitlements hookledger.erase hookledger.grant hookledger.ingest
  hookledger.linkCustomer hookledger.mergeSubjects hookledger.orders hookledger.outbox
  hookledger.outbox.add hookledger.receive hookledger.runOnce hookledger.start hookledger.stop
  orders.cancel orders.capture orders.confirm orders.get orders.refund orders.tag simulated.advance
  simulated.close simulated.connect simulated.env simulated.failRenewal simulated.now
  simulated.options simulated.renew simulated.settle webhooks.apply webhooks.ingest webhooks.prune
  webhooks.receive webhooks.stop

  adyen buyerRoutes checkoutSessionCompleted clerk consoleRoutes crashAt createBillingClient
  createBuyer createConsole createExpressHandler createFastifyPlugin createHookledger createInline
  createNodeHandler createWorker cronRoute custom deliverTwice formatMoney github gocardless handle
  hmac hold http inlineTableSql invoicePaid joinable lemonSqueezy mollie money notOurs oidc
  outsideTransaction paddle paymentIntentSucceeded paypal paystack perRequest polar razorpay
  recordOperations resend revenueCat shopify shuffle signStandardWebhook signStripe simulateSeller
  simulateStripe square standardWebhookDelivery standardWebhookEvent standardWebhooks startWorker
  stripe stripeBody stripeDelivery stripeEvent subscriptionOf totalOf webhookRoute wholeUnits
  withHookledger

  Account Action ApiOptions AppOperation AppTransaction Authorize Billing BillingClient
  BillingClientError BillingOptions BillingRefundRequest BillingSnapshot BuyRequest Buyer
  BuyerHandler BuyerOptions CancelRequest ChangeChoice ChangeRequest CheckoutConfirmation
  CheckoutRequest Choice Console ConsoleMountOptions CreditGrant CreditRule CronRouteOptions
  CurrentEntitlement CustomCall CustomOptions CustomerLink EmbeddedCheckout Environment EraseRequest
  ErrorCode ExpressHandler ExpressHandlerOptions FastifyPlugin FastifyPluginOptions FreePlan
  GrantEnd GrantRequest HandlerInput HandlerOutbox HistoryPage HistoryRequest HmacOptions Hook
  HookEvent Hookledger HookledgerError HookledgerOptions Hooks HttpOptions Identity IngestOutcome
  IngestRequest Inline InlineOptions InlineResult Invoice InvoicePage InvoicesRequest
  LemonSqueezyOptions Limits ListedPrice Loss LossKind MollieOptions Money MountOptions NodeHandler
  NodeHandlerOptions NotDone Notification NotificationOptions Offer OfferedPrice OidcOptions
  OnCommit OrderCancelRequest OrderConfirmRequest OrderConfirmation OrderDetails OrderDispute
  OrderHookContext OrderHookInput OrderMoneyRequest OrderPayment OrderPaymentStatus OrderRefund OrderRefundRequest
  OrderRequest OrderRequestCalls OrderResendContext OrderState OrderStatus Orders OrdersOptions
  Outbox PayPalOptions PermanentError PlanChange PolarOptions PortalRequest PricesRequest Product
  Quote QuoteRequest ReceiveOptions ReceivedEvent RemoveTopUpRequest ReportRequest ReportResult
  ReserveRequest ResumeRequest RetryAfter RevenueCatOptions Role RouteHandler RunOnceOptions
  RunOnceResult Sale SaleAddress SaleConditions SaleHookContext SaleItem SaleOrdersOptions
  SellerOptions Sent SetTopUpRequest SettleRequest SettleResult SignIn SignedDelivery
  SignedSourceOptions SimulatedPrice SimulatedPrices SimulatedSeller SimulatedStripe SpendRequest
  SpendResult SquareOptions StandardWebhooksOptions Statement StatementRequest StripeOptions
  SubjectAccess SubjectMerge TopUp TopUpStopped TransactionClient UnspendRequest
  Usage WorkerContext WorkerHandlers WorkerOptions
`)

export const advanced: readonly string[] = words(`
  billing.moveSubscription billing.overview billing.previewMove billing.previewTakeBack
  billing.takeBackCredits hookledger.confirm hookledger.limits hookledger.onEntitlementsChanged
  hookledger.openOrder hookledger.reconcile hookledger.takings simulated.double simulated.merchant
  webhooks.limits

  byName charge chargeDisputeClosed chargeDisputeCreated chargeRefunded checkBilling checkSource
  checkoutSession checkoutSessionAsyncPaymentSucceeded checkoutSessionExpired contradict crashSteps
  createStripeDouble createTestClock createWebhookSender customRecords customer customerUpdated
  defaultContract defer defineSource defineWorkflow deliverEvents dispute drawStripeAnswers effect
  everyOrder fulfill hmacSigning idOf invoice invoiceOf invoicePayment invoicePaymentPaid kysely
  linkedCustomer matchSignature minorUnitDigits mirrored move name names nats operation orderId
  paymentIntent paymentOf paymentsOf perAccount play prisma refund refundCreated refundFailed
  refundUpdated reverse sellerApi serveStripeDouble skip standardWebhookBody standardWebhookId state
  stripeApiVersion stripeCalls stripeNames stripeSubscription subscription subscriptionCreated
  subscriptionDeleted subscriptionMetadataOf subscriptionUpdated typeorm waitFor

  ActionInput ApiCallEntry ApiOf AppEntitlement AppEntitlements AppliedEffect ApplyInput
  BillingAdapter BillingOverview BillingUsage CallOutcome CaptureRequest CatalogueNames Changes
  ChargeOptions CheckoutSessionOptions ConfirmRequest Confirmation CrashOptions CreditCall
  CustomEvent CustomKind CustomPage CustomRecord CustomRecords CustomRecordsOptions CustomerOptions
  DataSourceLike DecideInput Decision DefineWorkflow Deliverable Delivery DeliveryCounts
  DeliveryEntry DeliveryResult Destination DestinationContract DisputeOptions DroppedEntry Effect
  EffectClaim EncodedSend Entitlement EntitlementChange EntitlementChangesOption EntitlementListener
  EventBody EventDescription EventEntry EventNames EventsIn EveryOrderOptions EveryOrderReport
  Expandable ExplainedDecision ExpressRequestLike Fact FastifyLike FastifyReplyLike
  FastifyRequestLike Fault FaultMatch FaultPhase FaultRule FetchInput Figures FindingOptions
  GatherInput GrantEnding GrantedEntitlement HandledEvent History HmacScheme HttpLookup HttpWorld
  ImportedSubscription
  InboxEntry Ingest InvoiceLike InvoiceOptions InvoicePaymentLike InvoicePaymentOptions LinkAnswer
  LinkedCustomer ListFault Listing LogEntry LogTarget LookupOutcome MergeAnswer MeterNames
  MirrorChanges MirrorDecision MirrorInput Missing MockSeller MollieEvent MollieSource MoveRequest
  MoveTerms Name NamedEvent NatsOptions OpenOrderRequest OpenOrderResult Operation OperationState
  Order OrderMattersError OutgoingRequest Payment PaymentCall PaymentIntentOptions PaymentLike
  PaymentPage PaymentQuery PaymentRequest Payments PerAccountOptions PlainHandler Plan
  PlanEntitlement Play PlayAnswering PlayDelivery PlayDestination PlayDestinations PlayLink
  PlayOpening PlayOptions PlaySource PlayedOrder ProviderDispute ProviderLog ProviderPayment
  ProviderRecord ProviderRefund ProviderSale Receipt ReconcileReport ReconcileRequest RecordQuery
  RecordReference RecordedOperation Records RecordsError RefundOptions RefundRequest Resolution
  RestApi RestSettings SaleNotice SellerSimulator Send SentOperation ServedDouble SignedHeaders
  SigningSettings SimulatedRequest SimulatedSale Source SourceDefinition SourceExample
  SourceSettings StandardWebhookDeliveryOptions StandardWebhookEvent StandardWebhookEventOptions
  StandardWebhookOptions StandardWebhooksSource StateChange Step StepNotReachedError StripeAnswers
  StripeBehavior StripeCall StripeCallsOptions StripeDeliveryOptions StripeDouble
  StripeDoubleOptions StripeEvent StripeEventOptions StripeEvents StripeObject StripeSource
  StripeSubscription StripeSubscriptionOptions StripeVerbs SubscriptionMove SubscriptionOptions
  SubscriptionState TakeBack TakeBackRequest TakeBackTerms Takings TakingsCounts TakingsKind
  TakingsOutcome TakingsPeriod TestClock TransactionLike TwiceOptions Unchanged UnsignedIdOptions
  UntypedBody UserExecutor Verdict WebhookSender WebhookSenderOptions Workflow
  EventsOf SubjectOf WorkflowBuilder WorkflowOptions
`)
