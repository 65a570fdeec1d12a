/** Runs the functions of a decision: each new effect's `apply` or `reverse`, and then the workflow's `changed`. */
import { idleTimeoutMs } from '../../../base/core/limits.ts'
import { setConfig } from '../../../base/postgres/keyed-plans.ts'
import { conditionalFindings, type FoundDiscrepancy } from '../../ledger/findings.ts'
import type { Executor, Statement } from '../../../base/postgres/executor.ts'
import { functionOf, hasEffectSql, stateFunction } from '../../workflow/define/effect-functions.ts'
import { operationsOf, viewEffects } from '../../workflow/fold/fold-context.ts'
import { reversedSuffix, type LedgerEffect, type OrderLedger } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { EndListener } from '../../../base/core/transaction-client.ts'
import type { ApplyInput } from '../../workflow/workflow.ts'
import { EventFailure } from '../batch-failure.ts'
import { runProjections } from '../write/write.ts'
import { userPlanner } from './savepoint.ts'
import { callFunction, type FunctionContext, type FunctionScope } from './user-functions.ts'

/** A statement, or a finding with the SQL condition under which it opens. */
export type Closer = Statement | (FoundDiscrepancy & { readonly condition: string })

/**
 * Runs `apply` once for each effect that this batch newly inserted, in the order of the decisions.
 *
 * @param done the effects, as `type:reference`, whose function a person has replaced
 */
export async function applyEffects(
  scope: FunctionScope & { readonly closing: Closer[] },
  outcome: Outcome,
  ledger: OrderLedger | undefined,
  done: readonly string[] = [],
): Promise<void> {
  const { registry, addOperation } = scope.ctx
  const state = ledger?.state ?? ''
  const order = { id: outcome.orderId ?? '', subject: ledger?.subject ?? null, state }
  const about = { source: '', orderId: order.id, eventKey: outcome.event.key }
  for (const effect of outcome.effects) {
    const run = functionOf(registry, outcome.workflow, effect)
    if (run === undefined || done.includes(`${effect.type}:${effect.reference}`)) continue
    const name = `the function for ${effect.type} of ${outcome.workflow}`
    await callFunction(scope, outcome.event.key, name, async (db) => {
      await run({
        db: db.client,
        onCommit: db.onCommit,
        ledger,
        event: outcome.event,
        beforeCommit: (text) =>
          void scope.closing.push({ text, values: [[order.id]], repeated: true }),
        flagIf: (condition, draft) => void scope.closing.push({ condition, draft, ...about }),
        order: { ...order },
        effect: viewOf(effect, ledger),
        state,
        send: (operation, whileStates) =>
          db.guarded((on) =>
            addOperation(on, operation, { whileStates, eventKey: about.eventKey }),
          ),
      })
    }).catch((error: unknown) => {
      if (error instanceof EventFailure) error.effect = effect
      throw error
    })
  }
  const changed = stateFunction(registry, outcome)
  if (changed === undefined) return
  await callFunction(scope, outcome.event.key, `changed of ${outcome.workflow}`, async (db) =>
    changed({ db: db.client, onCommit: db.onCommit, order, from: outcome.from ?? '' }),
  )
}

/** Call it after the last function and the last write of the ledger. It does not wait for the results. */
export async function runClosers(
  { ledger }: FunctionContext,
  tx: Executor,
  closers: readonly Closer[],
): Promise<void> {
  const later = (error: unknown): unknown => error
  for (const closer of closers) {
    if ('text' in closer) await tx.query({ later, ...closer })
    else {
      const part = ledger.findingsPart([closer])
      if (part !== null) await tx.query({ ...conditionalFindings(part, closer.condition), later })
    }
  }
}

/** Runs the projections and functions of a decision outside a batch. A failure must end the transaction. */
export async function runEffectSql(
  ctx: FunctionContext,
  tx: Executor,
  outcome: Outcome,
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<void> {
  await runProjections(tx, [{ outcome }], ctx.registry, orders)
  if (!hasEffectSql(ctx.registry, outcome)) return
  const idleTimeout = { idle_in_transaction_session_timeout: idleTimeoutMs(ctx.limits) }
  await tx.query(setConfig({ ...userPlanner, ...idleTimeout }))
  const listeners: EndListener[] = []
  tx.onEnd?.((ending) => ctx.functions.notify(outcome.event.key, listeners, ending))
  const closing: Closer[] = []
  const scope = { ctx, tx, listeners, closing, earlier: { writes: new Set<string>() } }
  await applyEffects(scope, outcome, orders.get(outcome.orderId ?? ''))
  await runClosers(ctx, tx, closing)
}

/** The effect as `apply` sees it; a reversal is shown as the effect that it reverses. */
function viewOf(effect: LedgerEffect, order: OrderLedger | undefined): ApplyInput['effect'] {
  const operations = order?.operations ?? []
  if (!effect.type.endsWith(reversedSuffix)) {
    return Object.freeze({
      ...effect,
      reversed: false,
      operations: operationsOf(effect, operations),
    })
  }
  const type = effect.type.slice(0, -reversedSuffix.length)
  const original = viewEffects(order?.effects ?? [], operations).find(
    (each) => each.type === type && each.reference === effect.reference,
  )
  return original ?? Object.freeze({ ...effect, type, reversed: true, operations: [] })
}
