/** Wires repairs to the ledger, the inbox, the outbox and the sources that can be asked. */
import { HookledgerError } from '../../core/errors.ts'
import type { Signals } from '../../core/signals.ts'
import { EventFailure } from '../../engine/batch-failure.ts'
import { ownSource } from '../../inbox/own-event.ts'
import type { ClaimedRow } from '../../engine/shared/batch-data.ts'
import { runEffectSql } from '../../engine/run/effects.ts'
import { Ledger } from '../../ledger/ledger.ts'
import { operationAdder } from '../../outbox/add.ts'
import { createOutboxPort } from '../../outbox/outbox-port.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { installation } from '../../postgres/schema/migrate.ts'
import type { KindTable } from '../../workflow/kinds/kind.ts'
import type { AskedSource, FeatureRepairs, RepairContext } from './ports.ts'
import { createRepairs, type Repairs } from './repairs.ts'
import { DecideAgain } from '../../workflow/built-in.ts'
import { grantWorkflow } from '../../workflow/grant-workflow.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import { emitOutcomes } from '../../engine/write/outcome-signals.ts'
import { createRepairFold } from './repair-fold.ts'
import { fetchRecord } from './ask.ts'
import { sourceLookup } from '../../providers/known-source.ts'
import type { FetchRecord } from '../../reconciliation/compare/judge.ts'
import {
  createSetup,
  type ReconcileFeature,
  type ReconcileParts,
  type ReconcileSetup,
} from '../../reconciliation/setup.ts'
import { isFindingResolved } from '../../reconciliation/verify-finding.ts'
import { userFunctionsOf } from '../../runtime/user-functions.ts'
import type { ReconcileConfig } from '../../reconciliation/settings.ts'

export { differences } from '../../workflow/difference.ts'
export type { ChoiceOffer, RepairPlan } from './plan.ts'
export type { GivenPlan, RepairReport, Repairs } from './repairs.ts'

/** What repairs are made of. */
export interface RepairParts {
  readonly db: Database
  readonly config: ReconcileConfig & { readonly prepare: (() => unknown) | undefined }
  readonly signals: Signals
  readonly kinds: KindTable
  readonly checkRestore: RepairContext['checkRestore']
  readonly features: readonly (ReconcileFeature & {
    readonly repair?: () => Promise<FeatureRepairs>
  })[]
}

/** How long one call to a provider may take, in milliseconds. */
const callMs = 20_000

/** The repairs of one configuration. */
export async function repairsOf(parts: RepairParts): Promise<Repairs> {
  const { db, config, signals, features } = parts
  const installed = await installation(db)
  const ledger = new Ledger(db, installed, config.findings)
  const { limits, environment, registry } = config
  const context: RepairContext = {
    db,
    source: sourceOf(config),
    callMs,
    kinds: parts.kinds,
    checkRestore: parts.checkRestore,
    installationId: installed.id,
    environment,
    workflows: new Map([...registry.workflows, [grantWorkflow.name, grantWorkflow]]),
    features: await Promise.all(features.flatMap(({ repair }) => repair?.() ?? [])),
    destinations: config.destinations,
    ledger,
    fold: createRepairFold({
      db,
      ledger,
      workflows: [...registry.workflows.values()],
      environment,
      sources: config.sources,
      outbox: createOutboxPort(installed.id, config.destinations),
    }),
    payer: async (tx, sourceId, id) =>
      (await ledger.payers(tx, [{ sourceId, id }])).get(`${sourceId}\n${id}`) ?? null,
    addOperation: operationAdder(db.schema, installed.id, config.destinations),
    functions: userFunctionsOf(parts),
    runEffects: (tx, outcome, orders) => runEffects(parts, tx, outcome, orders, context),
    told: (outcome, destinations) => {
      tell(signals, outcome, destinations)
    },
    holds: repairHolds({ db, installed, config, signals, features }),
    lockTimeoutMs: limits.lockTimeoutMs,
    statementTimeoutMs: limits.statementTimeoutMs,
  }
  return createRepairs(context)
}

function sourceOf({ sources }: ReconcileConfig): RepairContext['source'] {
  const lookup = sourceLookup(sources)
  return (row): AskedSource | null => {
    const { identity, accountAllowed } = lookup.identify(row)
    const configured = identity.name === null ? undefined : sources.get(identity.name)
    if (configured === undefined || !accountAllowed || row.environment !== configured.environment)
      return null
    const { name, account, source } = configured
    const records = source.problem === undefined ? (source.records ?? null) : null
    return { name, provider: source.provider, account, records }
  }
}

/**
 * Checks whether a finding still applies, by fetching from the provider and repeating reconciliation's
 * comparison. The comparison is set up on the first call.
 */
function repairHolds(parts: ReconcileParts): RepairContext['holds'] {
  let setup: ReconcileSetup | undefined
  const fetch: FetchRecord = (reference, { name, account, source: { provider, records } }) =>
    fetchRecord({ callMs }, { name, account, provider, records: records ?? null }, reference)
  return async ({ id }) => {
    setup ??= createSetup(parts)
    const agrees = await isFindingResolved(setup, id, fetch)
    return agrees === null ? null : !agrees
  }
}

/** The effects' own SQL; what it throws undoes all of the repair, except that `DecideAgain` repeats the effects. */
async function runEffects(
  parts: RepairParts,
  tx: Executor,
  outcome: Outcome,
  orders: ReadonlyMap<string, OrderLedger>,
  context: RepairContext,
): Promise<void> {
  const { registry, limits } = parts.config
  let isUndone = false
  const attempt: Executor = {
    ...tx,
    onEnd: (listener) => tx.onEnd?.((end) => listener(isUndone ? 'rolled_back' : end)),
  }
  await tx.query({ text: 'savepoint hookledger_effects' })
  try {
    await runEffectSql({ ...context, registry, limits }, attempt, outcome, orders)
  } catch (error) {
    if (!(error instanceof EventFailure)) throw error
    const { cause } = error
    if (cause instanceof DecideAgain) {
      isUndone = true
      await tx.query({ text: 'rollback to savepoint hookledger_effects' })
      return runEffects(parts, tx, outcome, orders, context)
    }
    throw new HookledgerError(
      'HKL_REPAIR_IMPOSSIBLE',
      `the SQL of an effect failed, and nothing was applied: ${cause instanceof Error ? cause.message : 'no reason given'}`,
      { cause },
    )
  }
}

/** What the inbox calls the row of an event in work; a repair's event never was on the ready list. */
function heldRow({ event }: Outcome): ClaimedRow {
  return {
    key: event.key,
    receivedOn: '',
    attempts: 0,
    deadlineAt: null,
    waitsFor: null,
    overdue: false,
  }
}

function tell(signals: Signals, outcome: Outcome, destinations: readonly string[]): void {
  if (destinations.length > 0) signals.emit('outbox.operations.recorded', { destinations })
  emitOutcomes(signals, [
    {
      row: heldRow(outcome),
      outcome: {
        ...outcome,
        event: { ...outcome.event, source: { ...outcome.event.source, name: ownSource } },
      },
      waits: [],
    },
  ])
}
