/** Dependencies and shared types of repairs. */
import type { ResolvedOrders } from '../../config/orders.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { AddOperation } from '../../outbox/add.ts'
import type { Destinations } from '../../outbox/outbox-port.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { MadeEvent, ProviderRecord, Records } from '../../workflow/records.ts'
import type { Workflow } from '../../workflow/workflow.ts'
import type { Environment } from '../../workflow/event.ts'
import type { FindingRow, SourceRow } from './finding.ts'

/** A configured source, as far as it can be asked. */
export interface AskedSource {
  readonly name: string
  readonly provider: string
  /** Its own account; records may be of others (Connect). */
  readonly account: string
  readonly records: Records | null
  /** Completes the events of a sale's record with its refunds and disputes. */
  readonly withHistory?: (events: readonly MadeEvent[]) => Promise<MadeEvent[]>
}

/** Events as the provider's records give them, to be folded over the orders that they lead to. */
export interface FoldInput {
  readonly source: SourceRow
  readonly events: readonly MadeEvent[]
  /** The one decision that all of it will be of. */
  readonly decisionId: bigint
  /** Checks of money and of transitions let everything pass: a person accepts it. */
  readonly lenient: boolean
  /** Whether orders are locked, and one that no row stands for is inserted to hold its key; else they are read. */
  readonly writes: boolean
  /** Folds over an order as if nothing of it were recorded, instead of over what is. */
  readonly fromNothing?: OrderLedger | undefined
  /**
   * The records that the events were made of. What mirrors follow is folded from them only where nothing comes of
   * it but a comparison: what is decided of it is decided from an answer of its own.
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

/** What folding came to. */
export interface Folded {
  readonly orders: readonly FoldedOrder[]
  /** Orders that somebody else holds at this moment. */
  readonly held: readonly string[]
  /** Events that lead to no order, with why. */
  readonly loose: readonly string[]
  /** Events that nothing handles or claims, with why. */
  readonly ignored: readonly string[]
  /** Events whose `decide` threw, with what it said. */
  readonly failures: readonly string[]
}

/** Everything that planning and applying need. */
export interface RepairContext {
  readonly db: Database
  readonly installationId: string
  readonly environment: Environment
  readonly workflows: ReadonlyMap<string, Workflow>
  /** Null without a catalogue. `isAlone` means that the app has no workflow of its own. */
  readonly billing: { readonly mayRefund: boolean; readonly isAlone: boolean } | null
  readonly orders: ResolvedOrders | null
  readonly ledger: Ledger
  readonly destinations: Destinations
  /** The configured source of a row; null where none is configured. */
  source(row: Omit<SourceRow, 'sourceId'>): AskedSource | null
  /** Folds events over the orders that they lead to. */
  fold(tx: Executor, input: FoldInput): Promise<Folded>
  /** The order that a payment is recorded for. */
  payer(tx: Executor, sourceId: number, paymentId: string): Promise<string | null>
  readonly addOperation: AddOperation
  /** Runs the `apply` of the effects that an outcome makes. */
  runEffects(
    tx: Executor,
    outcome: Outcome,
    orders: ReadonlyMap<string, OrderLedger>,
  ): Promise<void>
  /** Told of a repair once it is committed, with the destinations that it sends to. */
  told(outcome: Outcome, destinations: readonly string[]): void
  /**
   * Compares again what a finding is about, the provider asked anew: whether it would still be found; null: this
   * cannot be told, or not now.
   */
  holds(finding: FindingRow): Promise<boolean | null>
  readonly lockTimeoutMs: number
  readonly statementTimeoutMs: number
  /** How long a call to the provider may take. */
  readonly callMs: number
}
