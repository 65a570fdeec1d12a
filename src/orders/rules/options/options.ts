/** The `orders` option, and what its hooks receive. */
import type { Money } from '../../../base/core/money.ts'
import type { HandlerOutbox } from '../../../engine/workflow/outbox-port.ts'
import type { OnCommit, TransactionClient } from '../../../base/core/transaction-client.ts'
import type { OrderRequestCalls } from '../requests/types.ts'
import type { ProviderPayment } from './payments.ts'
import type { Sale, SaleConditions } from './sale.ts'

/** The state of one of your orders. It follows from the order's payments and its row. */
export type OrderState =
  | 'unpaid'
  | 'processing'
  | 'partly_paid'
  | 'held'
  | 'paid'
  | 'disputed'
  | 'refunded'
  | 'lost'

/** One of your orders, as the ledger has it. */
export interface OrderStatus {
  /** The row's id, as text. */
  readonly id: string
  /** The state after the latest decision. */
  readonly state: OrderState
  /**
   * Whether `fulfill` has run, or is running now. It stays true after a refund, so check it before you undo a
   * fulfillment.
   */
  readonly fulfilled: boolean
  /** Payments minus refunds and lost disputes. */
  readonly kept: Money
}

/** The part of {@link OrderHookContext} that most hooks need. */
export interface OrderHookInput {
  /** The deciding transaction, which has locked the order's row. */
  readonly db: TransactionClient
  /** The order after this decision. */
  readonly order: OrderStatus
  /** Records calls to other systems, which are sent after the commit. */
  readonly outbox: HandlerOutbox
  /**
   * True in `changed` during the `restore` repair: make the row agree with `order.state`, whatever it says
   * now. Overwrite your own statuses, such as `canceled`, only then.
   */
  readonly restoring: boolean
}

/** How far one payment has come. A captured payment stays `paid` after a refund. */
export type OrderPaymentStatus =
  | 'open'
  | 'processing'
  | 'authorized'
  | 'paid'
  | 'failed'
  | 'canceled'

/** One payment of an order, or an attempt at one. */
export interface OrderPayment {
  /** The source's name in the configuration. */
  readonly source: string
  /** The merchant's account, or null for the source's own. */
  readonly account: string | null
  /** The provider's id. */
  readonly id: string
  /**
   * Only `canceled` is final without a capture, and a refunded payment stays `paid`. On PayPal, a capture
   * replaces its order and authorization in the list.
   */
  readonly status: OrderPaymentStatus
  /** What is captured or authorized. Null in the other statuses. */
  readonly amount: Money | null
  readonly refunds: readonly OrderRefund[]
  readonly disputes: readonly OrderDispute[]
}

/** One refund of an order's payment. */
export interface OrderRefund {
  /** The provider's id. */
  readonly id: string
  readonly amount: Money
  readonly status: 'pending' | 'succeeded' | 'failed'
  /** The key of its request, or null for a refund that was made elsewhere. */
  readonly key: string | null
}

/** One dispute of an order's payment. */
export interface OrderDispute {
  /** The provider's id. */
  readonly id: string
  readonly status: 'open' | 'won' | 'lost'
  /** What a loss takes, beyond any refund that carries it. Null while the payment's amount is unknown. */
  readonly amount: Money | null
}

/** A requested refund, capture or cancellation. */
export interface OrderRequest {
  /** It starts with `hookledger:` for the request of an operator, a repair or `autoCapture`. */
  readonly key: string
  readonly kind: 'refund' | 'capture' | 'cancel'
  readonly status: 'pending' | 'done' | 'failed'
  /** Why it failed, or why it is `done` without anything being sent. Otherwise null. */
  readonly reason: string | null
}

/** One of your orders with its payments, as hooks and `orders.get` see it. */
export interface OrderDetails extends OrderStatus {
  /** The row's total, or null if the row is missing or invalid. */
  readonly total: Money | null
  /**
   * What is left to pay, which is never negative. After the fulfillment, only what the total has grown by, so
   * a refund makes nothing due. The exception is an exchange, in which the total falls with the refund and
   * then rises again.
   */
  readonly due: Money
  /** The sum of the authorizations that can still be captured. */
  readonly authorized: Money
  /** Why the order is `held`, or null. */
  readonly reason: string | null
  /** One entry for each payment or attempt. */
  readonly payments: readonly OrderPayment[]
  /** The refunds, captures and cancellations that were requested. */
  readonly requests: readonly OrderRequest[]
  /** As in the sale that created the order. Absent for an order that began as a row, or before version 0.8.0. */
  readonly checkout?: string | null
  /** As in the sale that created the order. See `checkout`. */
  readonly invoice?: string | null
  /** As in the sale that created the order. See `checkout`. */
  readonly subscription?: string | null
}

/** All that `fulfill` and `changed` receive. */
export interface OrderHookContext extends OrderHookInput, OrderRequestCalls {
  /** The order after this decision, with its payments and requests. */
  readonly order: OrderDetails
  /** Registers a function to run in this process after the commit, at most once. */
  readonly onCommit: OnCommit
  /** Only `fulfill` receives it. Null unless the sale has created the order, or `fetchSale` is set. */
  readonly sale?: Sale | null
}

/** What `fulfill` receives with `fetchSale`, or without `rows`. */
export interface SaleHookContext extends OrderHookContext {
  readonly sale: Sale
}

/** What `resend` receives. */
export interface OrderResendContext extends Pick<OrderHookInput, 'db' | 'outbox'> {
  readonly order: OrderDetails
  /** Fetched again from the provider. Null where `fulfill` gets none. */
  readonly sale: Sale | null
  /** The address that the operator gave, or else that of the sale's buyer. Null if there is neither. */
  readonly to: string | null
}

/** The option `orders`, which fulfills the orders in your own table, or sales that have no row. */
export interface OrdersOptions {
  /**
   * This app's name in payment tags. Payments with another app's tag are ignored, so that apps can share an
   * account.
   */
  readonly app: string
  /**
   * Other names whose tags count. Startup fails if this schema has used a name that is neither `app` nor
   * listed here. To rename `app`, deploy the new name as an alias first, and then swap the two.
   */
  readonly aliases?: readonly string[] | undefined
  /**
   * A query over all your orders that PostgreSQL can lock. It returns `id`, `total` (minor units), `currency`
   * and `state` (`open`, `paid`, `closed` or `external`), and optionally `installments` and `subject`. With
   * `creates`, you can omit it.
   *
   * The table must be in Hookledger's database. `id` can have any indexed type, and must differ from the
   * order ids of your workflows. `currency` can be in either case. If `installments` is true, a payment below
   * the total is a deposit. `subject` names the buyer for `explain`, the console and erasure. If you keep
   * part of a refund, such as a return fee, report the row as `paid`. With separate roles, the worker needs
   * SELECT and UPDATE on the table, and the console needs SELECT.
   *
   * An event waits without using an attempt while its row is locked or this query fails, and waits up to a
   * minute for a missing row. A refund for a deleted row is recorded without running `changed`.
   *
   * A union cannot be locked, so leave an archive out, or make it a partition of the table.
   *
   * Rows that are `paid` at the first start count as `external`. If the query overlooked some then, correct it
   * and run `hookledger rescan` with the schema owner's login. Try `--dry-run` first, because it takes every
   * paid row about which the ledger knows nothing, including those that were marked as paid by hand since.
   */
  readonly rows: string
  /**
   * For a platform. `rows` must then return `account`: the only account that may pay the row, or null for
   * your own. Without this option, payments to connected accounts are ignored.
   *
   * If a row's account changes after an attempt, its capture is not recorded, unless Hookledger had
   * already planned it. If it changes between the payment and the fulfillment, the payment is held.
   * After the fulfillment, nothing changes. A refund or dispute of a payment that is not recorded
   * is kept in case the payment counts later, up to 100 per account and order.
   *
   * Until its fulfillment, an order is listed under the last account that was allowed to pay it and
   * sent a payment or attempt. Before that, a stranger's refund or dispute can list it under the
   * stranger.
   */
  readonly accounts?: boolean | undefined
  /** Names optional columns of `rows`. */
  readonly columns?:
    | {
        /** The order number that buyers quote, for `explain` and search. Give it an index. */
        readonly number?: string | undefined
        /** What was ordered. `explain`, search and the console show its first 200 characters to every viewer. */
        readonly description?: string | undefined
        /** The `https` or `http` address of the order's page in your app, for `explain` and the console. */
        readonly link?: string | undefined
        /**
         * A `timestamptz`, such as the row's creation. A payment made over a minute earlier is held. `false` turns
         * that off. Default: `created_at`, if `rows` returns it as a `timestamptz`.
         *
         * That keeps the payment of an order which a restore has lost from paying for a new order with its
         * id. Such a payment does not count toward the total, so the order's own buyer can still pay. It is
         * part of `order.kept` until you refund it, so a refund of the buyer's own payment makes the order
         * `held`, and a row that stays `paid` then opens `row_differs`.
         */
        readonly notBefore?: string | false | undefined
        /**
         * A boolean: whether the buyer has the access that this order sells. Reconciliation, `audit` and the drills
         * compare it with the payments, and never write it. Return null where your app has no opinion, as for
         * expired or gifted access.
         *
         * Access without a paid order, or a paid order without access, opens `access_differs` once it has
         * lasted for about a quarter of an hour. `audit` spares only the rows that were created or decided
         * in that time. Neither judges a delivery by hand, a row that is `external` or was paid before the
         * first start, or an order that is `processing`, `partly_paid`, `held` or `disputed`. They also wait
         * for a failing hook, an unsent call or a pending refund, and while the row's own state differs.
         */
        readonly granted?: string | undefined
      }
    | undefined
  /**
   * Runs once per order, when its row is open and the payments cover its total. It must mark the row as paid.
   *
   * Once it has committed, it never runs again, even if the buyer pays again after a full refund. It can run
   * for a payment whose refund is next in the queue, unless that payment has waited over an hour. Operations
   * that it has added and that are still unsent are canceled if the order becomes `refunded` or `lost`.
   */
  readonly fulfill: (input: OrderHookContext) => Promise<unknown>
  /**
   * Runs after `fulfill`, and after every other new fact or repair, so it can see the same state several
   * times.
   */
  readonly changed?: ((input: OrderHookContext) => Promise<unknown>) | undefined
  /**
   * Sends a fulfilled order's email again when an operator asks, by adding it to `outbox`. Its keys are made unique
   * for each request, so it can share the code of `fulfill`. It must not deliver anything new.
   *
   * It adds Send again to the page of an order that is fulfilled and `paid`, and whose buyer is not erased.
   * If the earlier email has failed and the new one has the same destination and `key`, the failed one is
   * discarded and its alarm ends. The sale is fetched again, so a resend fails while the provider is down.
   */
  readonly resend?: ((input: OrderResendContext) => Promise<unknown>) | undefined
  /**
   * Keeps a sale's email address, name and country after its payload, until the buyer is erased. Default: false.
   *
   * From the next event on, it also covers earlier sales whose payloads are still kept. Removing it deletes
   * nothing. To drop what it kept, run `update hookledger.sale_items set buyer = null` as the schema's owner.
   */
  readonly keepBuyers?: boolean | undefined
  /**
   * Captures an authorization or a PayPal approval that covers what is due on an open row, and releases the
   * authorizations of a closed one. Default: false.
   *
   * It also captures for a row that has shipped on its authorization, and takes several
   * authorizations in turn if together they cover what is due. It waits while another payment is
   * under way, while an unfulfilled order's money is disputed or being refunded, and while
   * `fulfill` holds the order. A stored cancellation stops a capture that certainly has not
   * happened, and otherwise fails. After a PayPal decline, the state is `unpaid` and no problem
   * opens. The next `confirm` or a new approval tries again, up to 20 times for one payment.
   */
  readonly autoCapture?: boolean | undefined
  /**
   * Records a `paid` row that its payments cover as fulfilled, without running `fulfill`. Default: false, which holds it.
   *
   * Use it if your framework's return page also marks the row as paid. `changed` still runs, and a held sale
   * stays held. A paid row without a payment opens `row_differs` after about a quarter of an hour.
   */
  readonly acceptPaidRows?: boolean | undefined
  /**
   * Whether a paid sale without a tag becomes an order. It runs outside any transaction, and can
   * run several times.
   *
   * It may be async, and shares the time limit `gather.callMs` with the sale's fetch. After
   * `false`, only the answer is stored, with the sale's ids and prices. Any result other than a
   * boolean or conditions, or an error, is `HKL_ORDER_CREATES_FAILED`, and the sale is retried. The
   * error's message is not stored, because it may name the buyer. `fetch_overdue` opens after
   * `gather.overdueMs`.
   *
   * Beside `rows`, a row that has the sale's id decides instead of the holds under `createsFrom`,
   * and `fulfill` may insert that row. A created order needs no row. A sale that is already held
   * stays held until you decide, even if a row appears or changes, and even under `acceptPaidRows`.
   * If you add `rows` later, run `hookledger rescan` for the rows that were paid earlier.
   *
   * Beside `billing`, a sale with billing's tag or any item of its catalogue is billing's. For any
   * other sale, billing opens `unknown_price` only if this function declines it too. If a price
   * joins the catalogue later, `billing sync` skips the sales that already have an order.
   *
   * `fulfilled_twice` opens if billing has recorded the payment of a tagged row, or if a sync meets
   * a sale whose payment another order has. If billing has only some payments of an invoice and the
   * others go back, the order is `refunded` or `lost`, and `unexplained_money` reports the rest.
   *
   * A payment that billing has recorded stays with billing, as when a worker without `creates` took
   * the sale, or when it was declined without `sharedAccount`. If this function accepts it later,
   * the order is held, unless it was refunded in full. Check its refunds and disputes at Stripe,
   * because they never reach `changed` and `orders` cannot refund it. Then choose `accept`, and
   * dismiss billing's `unknown_price`.
   */
  readonly creates?:
    | ((sale: Sale) => boolean | SaleConditions | Promise<boolean | SaleConditions>)
    | undefined
  /**
   * A fixed time, which `creates` requires. Sales that were paid earlier are ignored, and those
   * that only began earlier are held.
   *
   * If you move it forward, a sale that was still waiting for its fetch is
   * held. If you move it back or add `accounts`, the sales that were excluded are held. So are
   * those of the last 30 days that lie between this time and the first migration.
   */
  readonly createsFrom?: Date | undefined
  /**
   * Fetches the sale for the `fulfill` of a row's order too. Default: false.
   *
   * The order is `processing` until its sale is fetched. With this option or `creates`, a tagged Stripe
   * invoice pays its row, and `confirm` accepts its id. A tagged session in subscription mode is paid by its
   * first charged invoice, unless you mark the row as `paid` or `external` when its trial begins. A tag on a
   * subscription pays nothing, because all its renewals would share one order.
   */
  readonly fetchSale?: boolean | undefined
  /**
   * Names the order of a payment without a tag, from its `metadata`, `id` and `source`. It must be
   * synchronous. Return nothing for a payment that is not an order's, such as another app's or a sale of
   * `billing`.
   */
  readonly idOf?:
    | ((
        payment: ProviderPayment & {
          readonly metadata: Readonly<Record<string, string>>
          readonly source: string
          /** With `accounts`: the merchant's account, or null for the source's own. */
          readonly account?: string | null
        },
      ) => string | number | bigint | null | undefined)
    | undefined
}

/**
 * {@link OrdersOptions} as `createHookledger` takes them. `rows` is optional with `creates`, and the sale of `fulfill`
 * is never null without `rows` or with `fetchSale`.
 */
export interface SaleOrdersOptions<
  Rows extends string | undefined = string | undefined,
  FetchSale extends boolean = boolean,
> extends Omit<OrdersOptions, 'rows' | 'fetchSale' | 'fulfill'> {
  /** A lockable query that returns `id`, `total`, `currency` and `state`. See {@link OrdersOptions.rows}. */
  readonly rows?: Rows
  /** See {@link OrdersOptions.fetchSale}. */
  readonly fetchSale?: FetchSale | undefined
  /** Runs once per order, when it is paid. If the order has a row, it must mark that row as paid. */
  readonly fulfill: (
    input: undefined extends Rows
      ? SaleHookContext
      : false extends FetchSale
        ? OrderHookContext
        : SaleHookContext,
  ) => Promise<unknown>
}

/** The name of the generated workflow. */
export const ordersWorkflowName = 'app-orders'

/** The metadata key that names a payment's order. */
export const tagKey = 'hookledger_order'
