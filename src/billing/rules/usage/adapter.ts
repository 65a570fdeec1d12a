/** What a provider implements to bill usage. Hookledger counts, and the provider prices. */
import type { Item } from '../facts.ts'

/** A metered price of a subscription, with its own period. Times are ISO 8601 strings in UTC. */
export interface MeteredItem extends Pick<Item, 'ids' | 'interval'> {
  /** The id that {@link BillingUsage.meter} takes, and that {@link InvoicedUsage} names. */
  readonly price: string
  readonly periodStart: string
  readonly periodEnd: string
}

/** The provider's meter behind a price. */
export interface ProviderMeter<Raw = unknown> {
  readonly id: string
  /** Why it would miscount batches: the cause, then the fix. `doctor` fails, and nothing is sent. */
  readonly problem?: string | undefined
  /** True if invoices show another quantity than the units sent, such as packages. They are not compared. */
  readonly transformsQuantity?: boolean | undefined
  /** What the adapter's other functions need, such as the event's name. */
  readonly raw: Raw
}

/** Units to send as one event. */
export interface UsageBatch {
  /** The same on every attempt. The provider must count it once. */
  readonly id: string
  readonly customer: string
  readonly amount: number
  /** When the latest of these units was reported. */
  readonly at: string
}

/** A line of an invoice. */
export interface InvoicedUsage {
  readonly invoice: string
  readonly price: string
  /** The time whose usage it bills. With `billsOnArrival`, it may run from its first to its last event. */
  readonly period: { readonly start: string; readonly end: string }
  /** With `billsOnArrival`: true if it has all units of its price up to the end of `period` that no earlier invoice has. */
  readonly isExact?: boolean | undefined
  /** Including free units. Null if the line does not state it. */
  readonly quantity: number | null
  /** The text that should state the quantity, if the adapter cannot read it. It opens a problem. */
  readonly unreadable?: string | undefined
  /** The most units that the provider may have deducted from `quantity` as included. */
  readonly credited?: number | undefined
  /** In minor units. It shows what is unpaid if the quantity is unknown. */
  readonly amount?: number | undefined
  /** When the invoice was created. */
  readonly issuedAt?: string | undefined
  /** `open` is still being collected. `stopped` can be paid, but nothing will charge it. Default: paid. */
  readonly unpaid?: 'open' | 'stopped' | 'void' | undefined
}

/** Usage support of a billing adapter. Without it, a product's `meter` is refused at startup. */
export interface BillingUsage<Api = unknown, Raw = unknown> {
  /** What a restricted key needs. */
  readonly permissions?: readonly string[] | undefined
  /** How long the provider recognizes a batch's id. An uncertain batch is not sent again after that. */
  readonly keyRetentionMs: number
  /** The most batches to send in a second, over all processes. */
  readonly ratePerSecond: number
  /** True if an event is billed in the period in which it arrives, whatever its timestamp is. */
  readonly billsOnArrival?: boolean | undefined
  /** Pure. Takes whatever `subscriptions.read` has accepted. */
  items(current: unknown): {
    readonly customer: string | undefined
    readonly items: readonly MeteredItem[]
  }
  /** `id` is a catalogue id or an item's `price`, and `name` is the product's `meter`. Null if it is not metered. */
  meter(api: Api, id: string, name: string): Promise<ProviderMeter<Raw> | null>
  /** Resolves also if the provider already has the batch. */
  send(api: Api, meter: ProviderMeter<Raw>, batch: UsageBatch): Promise<void>
  /** What an error of `send` means. Only `uncertain` may have been counted. */
  failureOf(error: unknown): 'retry' | 'uncertain' | 'refused' | 'declined'
  /** The units that the provider has counted, by their timestamps. The times are whole minutes, and `end` is excluded. */
  summary(
    api: Api,
    meter: ProviderMeter<Raw>,
    of: { readonly customer: string; readonly start: string; readonly end: string },
  ): Promise<number>
  /** The lines of the subscription's invoices since that time, without drafts that are still to be issued. A line of another price only shows that its invoice exists. */
  invoiced(
    api: Api,
    of: {
      readonly subscription: string
      readonly since: string
      readonly meter?: ProviderMeter<Raw>
      /** For a line of the meter whose price the provider no longer lists. */
      readonly price?: string | undefined
    },
  ): Promise<readonly InvoicedUsage[]>
  /** What one period's units cost at a price, in minor units before discounts. It sets a finding's severity. */
  rate?(
    api: Api,
    id: string,
    meter: ProviderMeter<Raw>,
  ): Promise<{ readonly currency: string; costOf(units: number): number | undefined } | undefined>
  /** What a switch between plans with their own metered prices does to the period's usage. `doctor` warns of it. */
  readonly atSwitch?: 'restarts' | undefined
}
