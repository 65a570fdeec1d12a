/** What the steps of a command pass to each other. */
import type { BillingActions, Change, Command, CurrentBill } from '../../rules/actions.ts'
import type { CurrentPrice, CurrentSubscription, Loss } from '../../rules/actions.ts'
import type { Ending } from '../../rules/action-endings.ts'
import type { LossKind, Plan, Preparation } from '../../rules/actions.ts'
import type { Refusal, UnbilledChange } from '../../rules/action-endings.ts'
import type { Named } from '../../rules/commands/items.ts'
import type { Stakes, ValuedLoss } from '../../rules/commands/losses.ts'
import type { BillingParts } from '../sellers.ts'

/** A command, and the state in which it was given. */
export interface SubscriptionRequest {
  readonly subscription: string
  readonly command: Command
  readonly from: Plan
  /** All items, if there were several. */
  readonly fromItems?: readonly Plan[] | undefined
  /** The changes that were still under way, and that this command may follow. */
  readonly follows?: readonly (Plan & Pick<Change, 'items'>)[]
  readonly named?: Named | undefined
  readonly periodEnd: string | undefined
  readonly latestSale: string | undefined
  /** The ids of its bills. */
  readonly bills?: readonly string[] | undefined
  /** For its receipt. */
  readonly unbilled?: UnbilledChange | undefined
  /** True if it was set to cancel at the period's end. */
  readonly wasEnding?: boolean | undefined
  readonly isBehindCancellation?: boolean | undefined
  readonly allowLoss?: readonly LossKind[] | undefined
  readonly version?: number | undefined
  readonly forecast?: Forecast | undefined
  /** The table's answer at that time. It is the command's result. */
  readonly refusal?: Refusal | undefined
}

/** A provider's client, and billing's configuration and clock. */
export interface Reader {
  readonly parts: Pick<BillingParts, 'config' | 'database'>
  readonly actions: BillingActions
  readonly api: unknown
  readonly order: string
}

/** What a command needs in the subscription's present state. */
export interface Reading {
  readonly current: CurrentSubscription
  /** The command as the adapter gets it. */
  readonly command: Command
  /** Set if that command needs no call. The two fields below may still ask for one. */
  readonly held: Ending | undefined
  readonly preparations: readonly Preparation[]
  /** Set if a change has yet to withdraw the cancellation. */
  readonly resumes: BillingActions['resumes']
  readonly refusal?: Refusal | undefined
  readonly losses?: readonly Loss[] | undefined
  readonly forecast?: Forecast | undefined
  readonly fate?: ScheduleFate | undefined
  /** Also true for billing's own schedule, if the change only confirms quantities that it does not touch. */
  readonly keepsSchedule?: boolean
  readonly bills?: readonly CurrentBill[] | undefined
  readonly unbilled?: UnbilledChange | undefined
  readonly price?: CurrentPrice | undefined
}

/** What was known before a command was sent. */
export interface Forecast {
  readonly stakes: Stakes
  readonly losses: readonly ValuedLoss[]
  /** The kinds that the command gives up by definition. */
  readonly named: readonly LossKind[]
}

/** A change may withdraw billing's `own` schedule. Any other is `kept` beside the change, or `lost`. */
export type ScheduleFate = 'own' | 'kept' | 'lost'
