/** What `orders` needs from a payment provider. An implementation only translates, and holds no policy. */
import type { Priority } from '../../../base/core/priority.ts'
import type { Money } from '../../../base/core/money.ts'
import type { LookupOutcome } from '../../../engine/outbox/destination.ts'
import type { CustomOptions } from '../../../engine/outbox/destinations/custom.ts'
import type { EventMeta } from '../../../engine/workflow/events/event.ts'
import type { EndpointState } from '../../../engine/workflow/provider-reads/records.ts'
import type { TakingsApiOf } from '../../../engine/workflow/provider-reads/takings-api.ts'
import type { Sale, SaleItem } from './sale.ts'

/** What a provider reports about one payment. A missing member is unknown, and changes nothing. */
export interface ProviderPayment {
  readonly id: string
  /** Holds the order's tag. Without `metadata`, the order is found by the payment's id. */
  readonly metadata?: Readonly<Record<string, string>> | undefined
  /** True if only its checkout may have the tag. Its id then finds the order, whatever other metadata it has. */
  readonly followsCheckout?: boolean | undefined
  /** Identifies one attempt of a payment that can be tried again. Default: `id`. */
  readonly attempt?: string | undefined
  /** `processing` is authorized or under way. A captured payment stays `paid` after a refund. */
  readonly status?: 'open' | 'processing' | 'paid' | 'failed' | undefined
  /** What was captured. */
  readonly amount?: Money | undefined
  /** When it was captured. It distinguishes new payments from those made before `orders` first started. */
  readonly paidAt?: Date | undefined
  /** When the provider created the payment. It can be long before the buyer paid. */
  readonly createdAt?: Date | undefined
  /**
   * The money that is reserved, beside the status `processing`. A paid payment has it too if it was captured
   * manually, because a capture can overtake its authorization.
   */
  readonly authorized?: Money | undefined
  /** Beside `processing`: the part of `authorized` that has been captured under this id. The rest stays reserved. */
  readonly captured?: Money | undefined
  /** When the authorization can no longer be captured. */
  readonly expiresAt?: Date | undefined
  /** For a capture with its own id that is not final: what it takes of the authorization in `replaces`. */
  readonly part?: Money | undefined
  /** Beside `paid`: the uncaptured rest of the authorization, if the provider also reports it as a refund. */
  readonly released?: Money | undefined
  /** Beside `paid`: the part that the provider cannot refund, such as a voucher's. Default: none. */
  readonly unrefundable?: Money | undefined
  /** True beside `failed` if the payment cannot be tried again. */
  readonly canceled?: boolean | undefined
  /** The ids of the payments that this one ends, such as a PayPal capture's order and authorization. */
  readonly replaces?: readonly string[] | undefined
  /** True beside `open` if the buyer has agreed to pay and the seller must act next. Nothing is reserved. */
  readonly approved?: boolean | undefined
  /** The amount of an approval that `capture` can take. It takes all or nothing, and can be declined. */
  readonly capturable?: Money | undefined
  readonly refunds?: readonly ProviderRefund[] | undefined
  /** Inquiries, in which no money has moved, are left out. */
  readonly disputes?: readonly ProviderDispute[] | undefined
}

/** One refund of a payment. */
export interface ProviderRefund {
  readonly id: string
  readonly amount: Money
  readonly status: 'pending' | 'succeeded' | 'failed'
  /** Beside `failed`: the seller withdrew it, so the buyer is not waiting for it. */
  readonly canceled?: boolean | undefined
  /** The `operationId` of the request that made it, read back from its metadata. */
  readonly operationId?: string | undefined
  /** Distinguishes a payment's `released` rest from a later refund of the same amount. */
  readonly createdAt?: Date | undefined
  /** True if the provider took the money back because of a dispute, and reports that as a refund. */
  readonly reversal?: boolean | undefined
  /** True if the seller has given as its reason that the buyer paid twice. */
  readonly duplicate?: boolean | undefined
}

/** One dispute or chargeback of a payment. */
export interface ProviderDispute {
  readonly id: string
  readonly status: 'open' | 'won' | 'lost'
  /** What the seller loses with it, and the provider does not also report as a refund. Default: the whole payment. */
  readonly amount?: Money | undefined
  /** Beside `lost`: what the buyer got back that the provider also reports as a refund. It counts once. */
  readonly refunded?: Money | undefined
  /**
   * What the provider's records show as credited to the seller again. Beside `won`, that is of a reversal. Beside
   * `lost`, it is the part of `amount` that the seller had already refunded.
   */
  readonly restored?: Money | undefined
  /** Beside `open`: until when the seller can respond. */
  readonly dueAt?: Date | undefined
}

/** Requests the payments that were created, refunded or disputed in `[from, to)`. */
export interface PaymentQuery {
  readonly from: Date
  readonly to: Date
  /** The previous page's `next`, or null for the first page. */
  readonly cursor: string | null
  /** The merchant whose payments are listed. Default: the source's own account. */
  readonly account?: string | undefined
  readonly signal: AbortSignal
}

/** Complete payments, as `fetch` returns them. `next` is null on the last page. */
export interface PaymentPage {
  readonly payments: readonly ProviderPayment[]
  readonly next: string | null
  /** Payments that could not be translated. They open a finding, and the scan continues. */
  readonly unreadable?: readonly { readonly id: string; readonly reason: string }[] | undefined
}

/** Requests something for one payment. On its own, it requests the release of an authorization. */
export interface PaymentRequest {
  /** The payment's id. */
  readonly id: string
  /** The connected account or merchant that has the payment. Default: the source's own. */
  readonly account?: string | undefined
  /** The idempotency key. It is the same for every attempt, until a lookup proves that none had an effect. */
  readonly key: string
  /**
   * Identifies the request permanently. Store it in a refund's metadata, so that `lookup` can find the refund.
   * Refund repairs that 0.5.0 recorded have none.
   */
  readonly operationId?: string | undefined
  readonly signal: AbortSignal
}

/** Requests a refund of all or part of a payment. */
export interface RefundRequest extends PaymentRequest {
  readonly amount: Money
  /** The value that `refund.params` had when the request was recorded. */
  readonly params?: Readonly<Record<string, string | number | boolean>> | undefined
}

/** Requests the final capture of an authorization or an approval. The rest of an authorization is released. */
export interface CaptureRequest extends PaymentRequest {
  /** What captures from elsewhere had taken when this one was planned. `amount` comes on top of it. */
  readonly captured?: Money | undefined
  readonly amount: Money
}

/** One kind of request to the provider. `contract` and the errors of `call` are those of `custom()`. */
export interface PaymentCall<Request> {
  readonly contract: CustomOptions['contract']
  /**
   * Returns `{ id }`: the id of the refund, or of the captured or canceled payment. For a refusal, throw
   * `new NotDone(reason, { forGood: true })` if no attempt had an effect, and otherwise `PermanentError`.
   */
  call(request: Request): ReturnType<CustomOptions['call']>
  /** Checks whether an earlier call had an effect. The receipt is that of `call`. Return `absent` only with proof. */
  lookup?(request: Request): Promise<LookupOutcome>
}

/** What an event says about the sale that it may complete. */
export interface SaleNotice {
  /** What to pass to `sale`. */
  readonly id: string
  /** The payment, if `read` reports it for the same event. */
  readonly payment?: string | undefined
  readonly metadata: Readonly<Record<string, string>>
  /** True if there was nothing to pay. A sale that the customer's credit has paid is not free. */
  readonly isFree: boolean
  /** What it has collected, in minor units, if the object may be only the receipt of another event's payment. */
  readonly receiptAmount?: string | undefined
  /** True if the customer's credit has paid some or all of it. */
  readonly usedCredit?: boolean | undefined
}

/** A sale that may still be paid, and one that has expired or whose debit has failed. */
export type Unpaid = 'unpaid' | 'failed'

/** A paid sale, as its provider reports it. */
export interface ProviderSale {
  readonly sale: Omit<Sale, 'source' | 'account' | 'firstCheckout' | 'tax' | 'items' | 'raw'> & {
    readonly tax?: Sale['tax'] | undefined
    readonly items: readonly (Omit<SaleItem, 'name'> & Partial<Pick<SaleItem, 'name'>>)[]
    readonly firstCheckout?: Sale['firstCheckout'] | undefined
    readonly raw: {
      readonly session: Readonly<Record<string, unknown>> | null
      readonly invoice: Readonly<Record<string, unknown>> | null
      readonly intents: readonly Readonly<Record<string, unknown>>[]
    }
  }
  /** True for an invoice that only returns money or moves it, such as a downgrade's. It makes no order. */
  readonly buysNothing?: boolean | undefined
  /** True if the buyer has paid for more than `sale.items`. The sale is held. */
  readonly hasOtherItems?: boolean | undefined
  /** When its checkout, invoice or payment was created. */
  readonly createdAt: Date
  /** What `payments` must cover: the total without credit, and without money that was paid elsewhere. */
  readonly due: Money
  /** The part of the total that credit notes canceled before the payment. */
  readonly canceled?: Money | undefined
  /** What the provider has collected in a way that `payments` cannot report. */
  readonly untracked?: Money | undefined
  /** As `fetch` returns them. */
  readonly payments: readonly ProviderPayment[]
  /** What may name the order of those payments. A subscription's metadata must not, or all renewals would share one. */
  readonly metadata: Readonly<Record<string, string>>
  /** The invoice that a checkout's payment has paid, if any. */
  attachedTo?(): Promise<string | null>
  /** Whether it is the first invoice with a price of a subscription whose checkout was free. */
  isFirstCharge?(): Promise<boolean>
  /** All ids under which billing's catalogue could list one of its lines. */
  catalogueIds(): Promise<readonly string[]>
}

/** Translates a provider's payments for `orders`. `Body` is the type of its events. */
export interface Payments<Body = unknown> {
  /** The event types that `read` receives. */
  readonly types: readonly string[]
  /** Those of `types` that no payment or refund depends on. An endpoint that lacks one opens no finding. */
  readonly optionalTypes?: readonly string[] | undefined
  /** What a restricted API key must be allowed to write for `refund`, `capture` and `cancel`. `doctor` lists them. */
  readonly writePermissions?: readonly string[] | undefined
  /**
   * Pure. The result may be partial, such as an id with one refund. Return null for an event that concerns no
   * payment, and throw `PermanentError` for a value that you do not know.
   */
  read(event: Body & EventMeta): ProviderPayment | null
  /**
   * The payment with its metadata, refunds and disputes, or null if it does not exist. The id of a checkout may
   * return that checkout's payment. `account` is that of {@link PaymentRequest}.
   */
  fetch?(id: string, signal: AbortSignal, account?: string): Promise<ProviderPayment | null>
  /** The event types that can complete a sale. */
  readonly saleTypes?: readonly string[] | undefined
  /** Pure, and must not throw. Return null for an event that completes no sale. */
  saleOf?(event: Readonly<Record<string, unknown>>): SaleNotice | null
  /**
   * With `saleOf`, enables `creates` and `fetchSale`. `id` is that of a sale, a payment, a notice or its event.
   * Return null if it does not exist.
   */
  sale?(
    id: string,
    signal: AbortSignal,
    account?: string,
    priority?: Priority,
  ): Promise<ProviderSale | Unpaid | null>
  /** Lets `creates` catch up on the refunds and disputes that a deployment without `orders` has received. */
  readonly returns?: {
    readonly types: readonly string[]
    /** The payments that such an event concerns, with all their refunds and disputes. Null for an unknown event. */
    fetch(
      event: string,
      signal: AbortSignal,
      account?: string,
    ): Promise<readonly ProviderPayment[] | null>
  }
  /** Together with `fetch`, enables reconciliation. */
  list?(query: PaymentQuery): Promise<PaymentPage>
  /** With `list`: the provider's webhook endpoints, so that reconciliation can report a missing event type. */
  endpoints?(signal: AbortSignal): Promise<readonly EndpointState[]>
  /** Enables `orders.refund` and the refund repair. `params` is stored with each request, so that a retry is identical. */
  readonly refund?: (PaymentCall<RefundRequest> & Pick<RefundRequest, 'params'>) | undefined
  /** The `operationId` of one refund. Needed only if `fetch` can leave it out, to find a retry that a restore has lost. */
  operationOf?(refund: string, signal: AbortSignal, account?: string): Promise<string | undefined>
  /** Enables `orders.capture` and `autoCapture`. */
  readonly capture?: PaymentCall<CaptureRequest> | undefined
  /** Enables `orders.cancel`. */
  readonly cancel?: PaymentCall<PaymentRequest> | undefined
  /** Only `mollie()` and `paypal()` set this. Takings read any other source through `list`. */
  readonly apiForTakings?: TakingsApiOf | undefined
}
