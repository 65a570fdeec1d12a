/**
 * What a campaign really came into, counted by what was seen and not by what was planned: a campaign in which nothing
 * happened proves nothing, and is a failure.
 */
import type { CommitFaultMode } from '../src/testing/drill/proxy/commit-proxy.ts'
import type { SimulationResult } from '../demo/simulation/simulation-report.ts'
import type { Judged } from './judge.ts'
import type { Fleet } from './fleet.ts'
import { commitsOf } from './sales.ts'
import type { Role } from './schedule.ts'

/** What it is read from. */
export interface Read {
  readonly judged: Omit<Judged, 'result'>
  readonly fleet: Fleet
}

/** A counter of situations. */
export class Coverage {
  readonly #struck: Record<string, number> = {}
  readonly #steps: Record<string, number> = {}
  #counts: Record<string, number> = {}

  /** A fault happened. */
  strike(kind: string): void {
    this.#struck[kind] = (this.#struck[kind] ?? 0) + 1
  }

  /** A fault at a step is about to happen. */
  step(step: string, action: string): void {
    const name = `${step} ${action}`
    this.#steps[name] = (this.#steps[name] ?? 0) + 1
  }

  /** A commit was struck; null: the server died before it said whether it was one. */
  commit(role: Role, mode: CommitFaultMode, committed: boolean | null): void {
    const came = committed === true ? 'kept' : committed === false ? 'lost' : 'unknown'
    this.strike(`commit of ${role}: ${mode}, ${came}`)
  }

  /** Reads the situations off the tables and the logs of the world. */
  async read(
    { judged, fleet }: Read,
    result: SimulationResult,
    others: Readonly<Record<string, number>>,
  ): Promise<void> {
    const { pool, world } = judged
    const { rows } = await pool.query<Record<string, number>>(situations)
    const mail = world.mail.log.counts()
    const deliveries = world.double.log.entries('delivery')
    this.#counts = {
      ...rows[0],
      ...others,
      on_commit: commitsOf(world).length,
      events: result.counts.events,
      duplicates: result.counts.duplicates,
      reordered: result.counts.reordered,
      never_delivered: result.counts.lost,
      refused_for_now: deliveries.filter(({ status }) => status === 503).length,
      answers_lost: deliveries.filter(({ status }) => status === null).length,
      emails: mail.emails,
      emails_asked_again: mail.absorbed,
      restarts: fleet.restarts,
    }
  }

  get struck(): Readonly<Record<string, number>> {
    return sorted(this.#struck)
  }

  get steps(): Readonly<Record<string, number>> {
    return sorted(this.#steps)
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#counts
  }

  /** What had to happen in so many milliseconds of faults and did not. */
  vacuous(faultsMs: number): string[] {
    const least: Readonly<Record<string, number>> = {
      events: faultsMs / 100,
      effects: faultsMs / 200,
      catalogue_sales: 10,
      spends: 1,
      synced: 1,
      holds_settled: 10,
      allowances: 10,
      refund_actions: 5,
      card_purchases: 10,
      usage_batches: 2,
      writes_broken: 10,
      orders_held: 9,
      holds_released: 6,
      on_commit: 5,
      refund_requests: 21,
      capture_requests: 3,
      cancel_requests: 3,
      requests_broken: 9,
      merchants: 3,
      foreign_payments: 6,
      emails: 10,
      duplicates: 10,
      duplicates_known: 1,
      reordered: 5,
      by_reconciliation: 5,
      restarts: 3,
    }
    const times = (kind: string): number =>
      Object.entries(this.#struck)
        .filter(([name]) => name === kind || name.startsWith(`${kind} of `))
        .reduce((sum, [, each]) => sum + each, 0)
    const struck = Object.values(this.#struck).reduce((sum, times) => sum + times, 0)
    const steps = Object.values(this.#steps).reduce((sum, times) => sum + times, 0)
    return [
      ...Object.entries(least)
        .filter(([name, times]) => (this.#counts[name] ?? 0) < times)
        .map(([name, times]) => `${name}: ${this.#counts[name] ?? 0}, at least ${times}`),
      ...(struck < faultsMs / 2500 ? [`only ${struck} faults struck`] : []),
      ...['postgres kill', 'commit', 'kill', 'stop']
        .filter((kind) => times(kind) === 0)
        .map((kind) => `${kind}: never struck`),
      ...(steps < 1 ? ['no fault struck at a step'] : []),
    ]
  }
}

function sorted(counts: Readonly<Record<string, number>>): Record<string, number> {
  return Object.fromEntries(Object.entries(counts).sort(([a], [b]) => (a < b ? -1 : 1)))
}

const situations = `select
  (select count(*)::int from hookledger.fulfillment_effects) as effects,
  (select count(*)::int from studio.receipts) as catalogue_sales,
  (select count(*)::int from studio.jobs) as spends,
  (select count(*)::int from hookledger.inbox_events where event_id like 'object:sync:checkout.%') as synced,
  (select count(settled)::int from hookledger.credit_holds) as holds_settled,
  (select count(*)::int from hookledger.credit_lots where free) as allowances,
  (select count(*)::int from hookledger.operator_acts where act = 'billing refund') as refund_actions,
  (select count(*)::int from hookledger.card_purchases) as card_purchases,
  (select count(*)::int from hookledger.usage_batches) as usage_batches,
  (select count(distinct order_id)::int from hookledger.fulfillment_effects where effect_type = 'hold' and data ->> 'reason' in ('out', 'gone')) as orders_held,
  (select count(*)::int from hookledger.orders where state = 'paid' and order_id in (select order_id from hookledger.fulfillment_effects where effect_type = 'hold')) as holds_released,
  (select count(*)::int from hookledger.order_requests where kind = 'refund') as refund_requests,
  (select count(*)::int from hookledger.order_requests where kind = 'capture') as capture_requests,
  (select count(*)::int from hookledger.order_requests where kind = 'cancel') as cancel_requests,
  (select count(distinct source_id)::int from hookledger.ledger_payments join hookledger.sources using (source_id) where provider_account <> 'stripe') as merchants,
  (select count(*)::int from hookledger.findings where kind = 'foreign_account') as foreign_payments,
  (select count(*)::int from hookledger.inbox_events where via = 'reconciliation' and event_id not like 'object:sync:%') as by_reconciliation,
  (select count(*)::int from hookledger.deliveries) as deliveries_kept,
  (select count(*)::int from (select from hookledger.deliveries group by source_id, event_id having count(*) > 1) d) as duplicates_known,
  (select count(*)::int from hookledger.ledger_decisions where kind = 'deferred') as deferred,
  (select count(*)::int from hookledger.ledger_decisions where kind = 'dead') as dead,
  (select count(*)::int from hookledger.outbox_attempts) as calls,
  (select count(*)::int from hookledger.outbox_attempts a left join hookledger.outbox_answers w using (attempt_id) where w.outcome is null or w.outcome = 'uncertain') as calls_of_unknown_outcome,
  (select count(*)::int from hookledger.reconciliation_runs where state = 'complete') as passes,
  (select count(*)::int from hookledger.reconciliation_runs where state <> 'complete') as passes_that_failed,
  (select count(*)::int from hookledger.findings) as findings`
