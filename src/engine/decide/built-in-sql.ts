/** Runs the lookups and projections of built-in workflows, each once for all its events. */
import type { Executor, Statement } from '../../postgres/executor.ts'
import { NotYet, type BuiltInSql, type LookupPurpose } from '../../workflow/built-in.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { Registry } from '../../workflow/registry.ts'
import { looks, type Claim } from '../../workflow/resolve-event.ts'
import { notesOf } from './event-notes.ts'

/** A lookup has failed and needs a fix. Its events wait, and the rest of the batch runs again. */
export class LookupFailure extends Error {
  readonly keys: readonly bigint[]
  readonly wait: NotYet

  constructor(keys: readonly bigint[], wait: NotYet) {
    super(wait.message)
    this.keys = keys
    this.wait = wait
  }
}

/** Adds each lookup's result to its claim, and drops the claims that are left to another worker. */
export async function withLookups(
  schema: string,
  tx: Executor,
  claims: readonly Claim[],
  purpose: LookupPurpose,
): Promise<readonly Claim[]> {
  const contexts = new Map<Claim, unknown>()
  for (const lookup of new Set(claims.map(({ candidate }) => candidate.handler.lookup))) {
    if (lookup === undefined) continue
    const ready = claims.filter((each) => each.candidate.handler.lookup === lookup && isReady(each))
    if (ready.length === 0) continue
    const results = await lookup(
      sqlOf(schema, tx),
      ready.map(({ body, event, orderId, inputs, candidate }) => ({
        event: body,
        key: event.key,
        sourceId: event.sourceId,
        orderId,
        fetched: inputs?.mirror === undefined ? inputs?.gather?.evidence : inputs.mirror.current,
        notes: purpose === 'batch' ? notesOf(candidate.workflow, event.key) : [],
      })),
      purpose,
    ).catch((error: unknown) => {
      const keys = ready.map(({ event }) => event.key)
      throw error instanceof NotYet ? new LookupFailure(keys, error) : error
    })
    ready.forEach((claim, index) => contexts.set(claim, results[index]))
  }
  if (contexts.size === 0) return claims
  return claims.flatMap((claim) => {
    const context = contexts.get(claim)
    if (context === undefined) return claim
    return context === 'leave' ? [] : { ...claim, inputs: { ...claim.inputs, context } }
  })
}

function isReady(claim: Claim): boolean {
  if (!looks(claim) || (claim.inputs?.mirror ?? claim.inputs?.gather) !== undefined) return true
  return claim.candidate.handler.shortcut?.applies(claim.body) === true
}

/** Runs after the ledger's write. Workflows in shadow mode project nothing. */
export async function runProjections(
  tx: Executor,
  settled: readonly { readonly outcome: Outcome }[],
  registry: Registry,
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<void> {
  for (const { name, builtIn, shadowOf } of registry.workflows.values()) {
    const projection = builtIn?.projection
    if (projection === undefined || shadowOf !== undefined) continue
    const decided = settled.flatMap(({ outcome }) => {
      const order = orders.get(outcome.orderId ?? '')
      return order?.workflow === name ? { outcome, order } : []
    })
    const changes = decided.filter(({ outcome }) => outcome.effects.length > 0)
    if (changes.length > 0) await projection.project(sqlOf(projection.schema, tx), changes)
    if (decided.length > 0) await projection.projectEvery?.(sqlOf(projection.schema, tx), decided)
  }
}

function sqlOf(schema: string, tx: Executor): BuiltInSql {
  return { schema, query: (statement) => tx.query(statement as Statement) }
}
