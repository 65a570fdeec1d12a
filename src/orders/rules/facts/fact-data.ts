/**
 * The types of an order's facts. A *fact* is something that a decision has learned about the order, such as a
 * payment or a refund. Each is stored in the ledger as an effect, and the order's state is derived from them. For
 * example, an order that is paid, delivered and refunded gets a `captured`, a `fulfillment` and a `refund` fact.
 *
 * - The *row* is the app's own record of the order, which has its total.
 * - `fulfill` and `changed` are the app's hooks, which deliver an order and follow its state.
 * - A *source* is a provider account that is configured to send webhooks.
 * - A *lost period* is the time between a backup and the failure after which the database was restored from it.
 *   An order that may have lost commits in it is held, until an operator clears that doubt (`lost-periods.ts`).
 * - Amounts are minor units in strings, so that they stay exact in JSON. Names that end in `Ms` are times.
 */
import type { Effect } from '../../../engine/workflow/order.ts'
import type { OrderState } from '../options/options.ts'
import type { RequestFacts } from '../requests/facts.ts'

/** A stored fact. `reference` is unique within its type, and `reversed` means that it was taken back. */
export type Fact<Data> = Pick<Effect, 'type' | 'reference' | 'amount' | 'reversed'> & {
  readonly data: Data
}

/** A payment's id within its source. */
export type PaymentKey = { readonly source: number; readonly payment: string }

/** Groups of source ids. The sources of a group read one account, and so report the same payments. */
export type SameSources = readonly (readonly number[])[]

/** The order after a decision. `kept` is the paid money that the seller still has. */
export type Snapshot = {
  readonly state: OrderState
  readonly fulfilled: boolean
  readonly kept: string
  readonly currency: string
}

/**
 * The figures that the hooks receive: the row's total, how much of it is still due, and how much is authorized.
 * `reason` says why the order needs attention, if it does. They are stored, so that a hook gets those of its own
 * decision even if the row has changed since.
 */
export type Standing = {
  readonly total: string | null
  readonly due: string
  readonly authorized: string
  readonly currency: string
  readonly reason: string | null
}

/** Where and when a payment was made. */
export type Sighting = {
  /** The connected account that has the payment. Absent for the source's own account. */
  readonly account?: string
  /** Absent if it is unknown, and for an attempt in which the buyer has agreed to nothing. */
  readonly madeMs?: number
  /** It was made after the backup from which the database was restored, so its order may have been lost. */
  readonly isFromLostPeriod?: true
  /**
   * It was made before that backup, but may have succeeded in a lost period. Each such period is identified by one
   * time within it, such as 10:05 for a period from 10:00 to 10:20.
   */
  readonly doubtedTimes?: readonly number[]
}

/** A refund as the provider reported it. `atMs` is when it succeeded. */
type Refunded = {
  readonly amount: string
  readonly currency: string
  readonly atMs?: number
  /** When the provider created it. Null if the provider does not say, and absent before 0.9.0. */
  readonly createdMs?: number | null
}

/** The data of each type of fact. */
export interface FactData extends RequestFacts {
  // Payments

  /** A report about a payment that is not captured yet, such as a declined card or an authorization. */
  attempt: PaymentKey &
    Sighting & {
      /** Identifies one try of the buyer. A payment can have several, as with different cards. */
      readonly attempt: string
      readonly status: 'open' | 'processing' | 'failed'
      /** The amount that is reserved on the buyer's card. */
      readonly authorized?: string
      /** The part of the authorization that has been captured under its own id. */
      readonly captured?: string
      readonly createdMs?: number
      /** The buyer has agreed to pay, as on PayPal, but nothing is reserved. */
      readonly approved?: true
      /** The amount of an approval, which can be captured only whole. */
      readonly capturable?: string
      readonly currency?: string
      readonly canceled?: true
    }
  /** The payment has succeeded. Its amount is in the ledger's payments. */
  captured: PaymentKey & Sighting
  /**
   * The payment `by` has replaced this one, as a capture replaces its authorization. With `part`, it took only
   * that amount.
   */
  replacement: PaymentKey & { readonly by: string; readonly part?: string }
  /** When an authorization expires. */
  expiry: PaymentKey & { readonly expiresMs: number }
  /** The part of a payment that its provider cannot return. */
  unrefundable: PaymentKey & { readonly amount: string }
  /**
   * After a capture of 70 from an authorization of 100, the provider will report the released 30 as a refund. A
   * first such fact announces that, and a second one has the id of that `refund`.
   */
  release: PaymentKey & { readonly amount: string; readonly atMs: number; readonly refund?: string }
  /** The checkout or invoice that created the order: what it had to collect, and in how many payments. */
  sale: {
    readonly source: number
    readonly account?: string
    readonly total: string
    readonly currency: string
    readonly payments: number
    /** What was paid beyond `total`, from the customer's credit or outside the provider. */
    readonly credit?: string
    readonly checkout?: string | null
    readonly invoice?: string | null
    readonly subscription?: string | null
  }

  // Refunds and disputes

  /** A refund that has succeeded, or has failed if the fact is reversed. `isEarly` means before the fulfillment. */
  refund: PaymentKey & Refunded & { readonly isEarly?: true }
  /** A refund that arrived before its payment. It becomes a `refund` when the payment is recorded. */
  earlyRefund: PaymentKey & Refunded
  /** A refund that the provider has begun. It counts until a `refund` with its id succeeds or fails. */
  pendingRefund: PaymentKey & {
    readonly refund: string
    readonly amount: string
    readonly currency: string
    readonly receivedMs: number
    readonly createdMs?: number | null
  }
  /** Links a refund to the outbox operation that made it, whose id the provider keeps in the refund's metadata. */
  refundOperation: PaymentKey & { readonly refund: string; readonly operationId: string }
  /** A refund that has failed without being canceled, so the buyer may still be owed its amount. */
  failedRefund: PaymentKey & {
    readonly refund: string
    readonly currency: string
    readonly atMs: number
    /** The ids of the refunds that existed when it failed, which cannot make up for it. Absent before 0.9.0. */
    readonly known?: readonly string[]
    /** The order was not fulfilled yet. */
    readonly isEarly?: true
  }
  /** A refund that was canceled on purpose, so nothing is owed. */
  canceledRefund: PaymentKey & { readonly refund: string }
  /** The provider made this refund because of a dispute. */
  reversal: PaymentKey & { readonly refund: string }
  /** One change of a dispute. A dispute that is opened and then lost has two such facts. */
  dispute: PaymentKey & {
    readonly dispute: string
    readonly status: 'open' | 'won' | 'lost'
    /** Counts the order's dispute facts. The one with the highest number has a dispute's present status. */
    readonly number: number
    readonly atMs: number
    readonly receivedMs: number
    /** What the seller loses with the dispute. Each of these three sums is null if the provider gave none. */
    readonly amount: string | null
    /** What the seller loses in a form that the provider also reports as a refund. */
    readonly refunded: string | null
    /** What the provider has credited to the seller again after a win. It is always null for a lost dispute. */
    readonly restored: string | null
    /** Set for a fact of 0.5.0. A later report with the same status does not change its sums. */
    readonly hasFinalSums?: true
    /** The deadline for a response, if the first report of an open dispute had one. */
    readonly dueMs?: number
    readonly currency?: string
  }
  /** The bank has given this much of a lost dispute back, because the seller had already refunded it. */
  reinstatement: PaymentKey & { readonly dispute: string; readonly amount: string }

  // What Hookledger and operators have decided

  /** A payment that arrived after the fulfillment, and how it found the row and the order. */
  latePayment: PaymentKey & {
    /** The row's total at that time. If it is null, the row's present total stands for it. */
    readonly total: string | null
    /** Whether the app had closed the row by then. */
    readonly isClosed: boolean
    /** Whether the order was `refunded` or `held` by then. */
    readonly wasRefunded: boolean
    /** The refunds that had begun before it was made. */
    readonly refunds?: readonly string[]
  }
  /**
   * Goods were returned and refunded, so only `amount` of the total still counts as paid. `after` is how many
   * `latePayment` facts came before the return.
   */
  lowered: { readonly amount: string; readonly after: number }
  /** A payment that may not pay the order, and why. It is recorded at the fulfillment, or at a later arrival. */
  exclusion: PaymentKey & { readonly reason: string }
  /** The order must not be fulfilled, for example because `fulfill` has refused it. */
  hold: {
    /** Null ends the hold. */
    readonly reason: string | null
    /** A hash of the row that was refused, so that a change of the row can end the hold. */
    readonly rowHash: string
    /** Set if the only reason is that the order may have been fulfilled in a lost period. One time for each period. */
    readonly doubtedTimes?: readonly number[]
    /**
     * Releases 0.10.0 to 0.12.0 wrote such a hold to stop workers of 0.9.0. Today's rules ignore it, and use an
     * `exclusion` of the one doubtful payment instead.
     */
    readonly isForOlderWorkers?: true
  }
  /**
   * A refund that an operator's repair sent in an older release. It has succeeded once the payment's refunds add
   * up to `upTo`.
   */
  refundRequest: PaymentKey & { readonly upTo: string }
  /**
   * An operator has accepted a payment that does not fit the row. `leavesExcess` means that the order then had
   * more money than its total.
   */
  acceptance: PaymentKey & { readonly leavesExcess?: true }
  /** An operator has confirmed that the database lost nothing at these `doubtedTimes`, which ends that doubt. */
  notLost: { readonly times: readonly number[] }
  /** The order was fulfilled. */
  fulfillment: Snapshot & {
    /** The row's total at that time. If it is null, the row's present total stands for it. */
    readonly total: string | null
    readonly rowHash: string
    /** The order had already been delivered, as on an authorization, so `fulfill` does not run. */
    readonly isShipped?: true
    /** A person has delivered it. Only such a fulfillment can be reversed. */
    readonly byHand?: true
    /** The sum of the items that `fulfill` received, which a check compares with the provider's. */
    readonly itemsTotal?: string
    /** The id of the sale that has those items. */
    readonly itemsOf?: string
  }
  /** The order's state after a decision. */
  change: Snapshot & {
    /** A hash of its findings. Empty if it has none. */
    readonly problems: string
    /** Whether `changed` is called. */
    readonly runsHook: boolean
    /** `changed` was left out, because the order was delivered by hand and its row is still open. */
    readonly awaitsRow?: true
    /** An operator has asked for `changed` to overwrite the row, so that it matches the ledger. */
    readonly restoring?: true
    /**
     * Absent unless two sources have reported the same payment id. `[[1, 2]]` then says that sources 1 and 2 read one
     * account, so it is one payment. `[]` says that they read different accounts, so there are two payments.
     */
    readonly sameSources?: SameSources
    /** The order is due for its fulfillment, and waits for the fetch of its sale. */
    readonly awaitsSale?: true
    /**
     * The order was created from a sale, and had a row at this decision. If such an order's last change lacks this,
     * a configuration without `orders.creates` made it and did not call `changed`, so that call is made up for.
     */
    readonly hadRow?: true
    /** Absent if an operator's repair made the decision. */
    readonly standing?: Standing
    /** The reason with which `changed` has refused this state. Null ends an earlier refusal. */
    readonly refused?: string | null
  }
}
