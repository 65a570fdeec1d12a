/** Dependencies and shared types of repairs. */
import type { Limits } from '../../../base/core/limits.ts'
import type { Signals } from '../../../base/core/signals.ts'
import type { Ledger } from '../../../engine/ledger/ledger.ts'
import type { UserFunctions } from '../../../base/runtime/user-functions.ts'
import type { AddOperation } from '../../../engine/outbox/record/add.ts'
import type { Destinations } from '../../../engine/outbox/record/outbox-port.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import type { KindTable } from '../../../engine/workflow/kinds/kind.ts'
import type { Outcome } from '../../../engine/workflow/outcome.ts'
import type {
  Fact,
  MadeEvent,
  ProviderRecord,
  RecordReference,
  Records,
} from '../../../engine/workflow/provider-reads/records.ts'
import type { Registry } from '../../../engine/workflow/define/registry.ts'
import type { Workflow } from '../../../engine/workflow/workflow.ts'
import type { Environment } from '../../../base/core/environment.ts'
import type { OrderChange, RepairDraft } from './draft.ts'
import type { FindingRow, SourceRow } from './finding.ts'

/** A configured source and its API. */
export interface AskedSource {
  readonly name: string
  readonly provider: string
  /** Its own account. With Connect, records can belong to others. */
  readonly account: string
  readonly records: Records | null
}

/** Events made from the provider's records, to be folded over their orders. */
export interface FoldInput {
  readonly source: SourceRow
  readonly events: readonly MadeEvent[]
  /** The id of the one decision that records them all. */
  readonly decisionId: bigint
  /** Skips the checks of money and transitions, because an operator accepts the result. */
  readonly lenient: boolean
  /** Locks the orders, and inserts a missing one to reserve its id. Otherwise they are only read. */
  readonly writes: boolean
  /** Folds over this order as if it had no history. */
  readonly fromNothing?: OrderLedger | undefined
  /**
   * The records that the events were made from. A mirror is folded from them only for a comparison, because its
   * real decisions need a fetch of their own.
   */
  readonly records?: readonly ProviderRecord[] | undefined
}

/** One order, before and after. */
export interface FoldedOrder {
  readonly id: string
  readonly before: OrderLedger
  readonly after: OrderLedger
  readonly outcomes: readonly Outcome[]
}

/** The result of a fold. */
export interface Folded {
  readonly orders: readonly FoldedOrder[]
  /** The orders that another transaction has locked. */
  readonly held: readonly string[]
  /** The events that lead to no order, each with the reason. */
  readonly loose: readonly string[]
  /** The events that nothing handles or claims, each with the reason. */
  readonly ignored: readonly string[]
  /** The events whose `decide` threw, each with the error. */
  readonly failures: readonly string[]
}

/** The provider's current records. */
export interface Answers {
  /** The source that was queried. Null if none is configured. */
  readonly source: AskedSource | null
  readonly records: readonly ProviderRecord[]
  readonly facts: readonly Fact[]
  readonly events: readonly MadeEvent[]
  /** Set if a feature plans the repair by its own rules. */
  readonly draft?: (tx: Executor, input: DraftInput) => Promise<RepairDraft>
  /** Each requested record with its facts, or with `gone` if the provider has no such record. */
  readonly asked: readonly { readonly reference: RecordReference; readonly says: string }[]
}

/** The repair that an operator requests. */
export interface RepairChoice {
  /** Such as `provider` or `refund:pi_1`. The default depends on the kind of finding. */
  readonly choice?: string | undefined
  /** The order's new state, for the choice `target`. */
  readonly to?: string | undefined
  /** The given plan may be one that an earlier release made. */
  readonly isOlderPlan?: true
}

/** What a draft is made from. */
export interface DraftInput {
  readonly finding: FindingRow
  readonly answers: Answers
  readonly earlier: number
  readonly asked: RepairChoice
  readonly decisionId: bigint
  /** Set when the repair is applied. The order is then locked, and a missing one is inserted to reserve its id. */
  readonly writes: boolean
}

/** What a repair may do with an order whose effects and state only the provider's facts can change. */
export interface RepairLimits {
  /** The states that `--to` may name. Each is one that later events leave as it is. */
  readonly states: readonly string[]
  /** The commands that change the order at the provider. */
  readonly advice: string
  /** Why the order does not have this choice. Null if it does. */
  refusal(choice: string): string | null
}

/** A record whose history is missing in the ledger. No comparison covers it. */
export interface Unrecorded {
  readonly reference: RecordReference
  /** Turns the record's events into those that carry its history. */
  complete(source: string, events: readonly MadeEvent[]): Promise<MadeEvent[]>
}

/** What a feature adds to repairs. A member returns null for a finding that is not the feature's. */
export interface FeatureRepairs {
  /** Fetches what the feature needs in order to plan the repair itself. */
  ask?(
    context: RepairContext,
    finding: FindingRow,
  ): Promise<Pick<Answers, 'asked' | 'draft'> | null>
  unrecorded?(context: RepairContext, finding: FindingRow): Unrecorded | null
  limits?(
    context: RepairContext,
    finding: FindingRow,
    workflow: Workflow | null,
  ): RepairLimits | null
  /** What a repair's record keeps beside the order's state. It is read before the writes, and again after the hooks. */
  outsideState?(tx: Executor, change: OrderChange): Promise<object | null>
  /** Runs in the repair's transaction, after its writes and hooks. An error rolls the repair back. */
  afterWrite?(
    context: RepairContext,
    tx: Executor,
    finding: FindingRow,
    choice: string,
  ): Promise<void>
  /** Runs once before the unverified repairs are checked. */
  beforeVerifying?(context: RepairContext): Promise<void>
  /** Whether the finding still holds, although the refund of its repair has arrived or failed. */
  hasRefundEnded?(context: RepairContext, finding: FindingRow): Promise<boolean>
  /** Whether the condition of a repaired finding has ended. */
  isSettled?(context: RepairContext, finding: FindingRow): Promise<boolean | null>
}

/** Everything that planning and applying need. */
export interface RepairContext {
  readonly db: Database
  readonly installationId: string
  readonly environment: Environment
  readonly workflows: ReadonlyMap<string, Workflow>
  readonly features: readonly FeatureRepairs[]
  readonly kinds: KindTable
  readonly ledger: Ledger
  readonly destinations: Destinations
  /** The configured source of a row, if there is one. */
  source(row: Omit<SourceRow, 'sourceId'>): AskedSource | null
  /** Folds events over the orders that they lead to. */
  fold(tx: Executor, input: FoldInput): Promise<Folded>
  /** The order that owns a payment. */
  payer(tx: Executor, sourceId: number, paymentId: string): Promise<string | null>
  readonly addOperation: AddOperation
  readonly functions: UserFunctions
  /** Records a restore that has not been detected yet, so that the repair's decision takes it into account. */
  readonly checkRestore: () => Promise<void>
  readonly signals: Signals
  /**
   * Repeats the finding's check with fresh data from the provider, and returns whether the problem is gone.
   * Returns null if the check cannot tell, either now or at all.
   */
  isResolved(finding: FindingRow): Promise<boolean | null>
  readonly registry: Registry
  readonly limits: Limits
  /** How long a call to the provider may take. */
  readonly callMs: number
}
