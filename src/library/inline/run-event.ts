/** Runs one event once: a single transaction inserts its id and runs its handler. */
import { idleTimeoutMs } from '../../base/core/limits.ts'
import type { OwnClient } from '../../base/transaction/own-client/own-client.ts'
import { invalid } from '../../base/core/config-problem.ts'
import { HookledgerError, PermanentError } from '../../base/core/errors.ts'
import { EventFailure } from '../../engine/worker/batch-failure.ts'
import { alreadyHandled, runOnClient } from '../../engine/worker/run/client-handler.ts'
import { inlineLockId } from '../../engine/worker/run/handler-keys.ts'
import { keyTurn } from '../../engine/worker/run/key-turn.ts'
import { runPlainHandler } from '../../engine/worker/run/user-functions.ts'
import type { Plain } from '../../engine/worker/shared/batch-data.ts'
import { contentOf } from '../../engine/worker/shared/stored-events.ts'
import {
  claimId,
  createTableSql,
  flushEarlier,
  releaseId,
} from '../../engine/inbox/inline-table.ts'
import type { IncomingEvent } from '../../engine/inbox/intake-statement.ts'
import { renewAppCode } from '../../base/postgres/app-code.ts'
import type { Executor, Row, Settings } from '../../base/postgres/executor.ts'
import { setConfig } from '../../base/postgres/keyed-plans.ts'
import { sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { unknownShape } from '../../providers/shared/source/define-source.ts'
import { anyEvent } from '../../engine/workflow/events/any-event.ts'
import type { EndListener } from '../../base/core/transaction-client.ts'
import { readUnadmitted } from '../../engine/workflow/events/unadmitted.ts'
import { gatherFor } from './gather.ts'
import { needsEngine, type InlineParts } from './options.ts'
import { beforeClaim } from './reporter.ts'
import { requireSnapshots } from './thin-event.ts'

/** What became of an event. Only the id of an `ignored` one is not in the table. */
export type InlineResult = 'processed' | 'duplicate' | 'ignored'

/** One call of `ingest` or `apply`. */
export interface Call {
  /** Identifies its `onCommit` callbacks. */
  readonly key: bigint
  /** The name of the source that received it. */
  readonly source: string
  /** True once the sender has got 503 for a timeout. No handler starts after that. */
  isOverdue: boolean
}

/** Resolves only when the sender may forget the event. Otherwise rejects, with the handler's error if it threw. */
export async function runEvent(
  parts: InlineParts,
  call: Call,
  named: IncomingEvent,
  rawBody: Uint8Array,
): Promise<InlineResult> {
  const matched = match(parts, call, named, rawBody)
  if (matched === null) return requireSnapshots(parts, call.source, named).then(() => 'ignored')
  await parts.functions.prepared()
  const requireTime = (): void => {
    if (call.isOverdue) throw new Error('the request timed out before its handler could start')
  }
  // A parsed body can take twenty times its size, so none is kept while its event waits.
  const withBody = <T>(work: (plain: Plain) => Promise<T>): Promise<T> =>
    parts.budget.hold(rawBody, async () => {
      requireTime()
      return work(matched.parse())
    })
  const [gathered] = matched.hasGather
    ? await Promise.allSettled([withBody((plain) => gatherFor(parts, plain))])
    : []
  const evidence = gathered?.status === 'fulfilled' ? gathered.value : undefined
  const admit = (): void => {
    // It is thrown only now, because a duplicate needs no evidence.
    if (gathered?.status === 'rejected') throw gathered.reason
    requireTime()
  }
  const { client } = parts
  return parts.inTurn(() =>
    withBody((plain) =>
      client
        ? onClient(parts, client, Object.assign(plain, { evidence }), admit)
        : onPool(parts, Object.assign(plain, { evidence }), admit),
    ),
  )
}

async function onClient(
  { table, limits, functions }: InlineParts,
  client: OwnClient,
  plain: Plain,
  admit: () => void,
): Promise<InlineResult> {
  let isClaimed = false
  const onClaimed = (): void => {
    isClaimed = true
    admit()
  }
  const [lockId, ifDeclined] = [inlineLockId(plain), releaseId(table, plain.event)]
  try {
    const result = await runOnClient(
      { client, table, limits, functions, addOperation, lockId, onClaimed, ifDeclined },
      plain,
    )
    if (result === alreadyHandled) return 'duplicate'
    return result?.kind === 'not_ours' ? 'ignored' : 'processed'
  } catch (error) {
    throw isClaimed ? error : claimFailure(table, error, client.sqlstateOf(error))
  }
}

async function onPool(
  { connected, table, limits, functions }: InlineParts,
  plain: Plain,
  admit: () => void,
): Promise<InlineResult> {
  const [claim, lockId] = [claimId(table, plain.event), inlineLockId(plain)]
  const turn = lockId === undefined ? undefined : keyTurn(table, lockId, limits)
  let isNew: boolean | undefined
  let opened: Row[] = []
  const work = async (tx: Executor): Promise<InlineResult> => {
    if (turn) {
      const { locked: _, ...kept } = opened[0] as Settings
      opened = await tx.query({ ...claim, before: [...turn.restart, setConfig(kept)] })
    }
    isNew = opened.length > 0
    if (!isNew) return tx.execute(flushEarlier(table)).then(() => 'duplicate')
    admit()
    const listeners: EndListener[] = []
    tx.onEnd?.((outcome) => {
      // The first is that of `db` itself, which needs no waiting.
      listeners.shift()?.(outcome)
      functions.notify(plain.event.key, listeners, outcome)
    })
    const ctx = { limits, functions, addOperation }
    if ((await runPlainHandler({ ctx, tx, listeners }, plain)) === null) return 'processed'
    await tx.execute(releaseId(table, plain.event))
    return 'ignored'
  }
  const settings = {
    statement_timeout: limits.statementTimeoutMs,
    // A frozen process must not keep the id from the retry.
    idle_in_transaction_session_timeout: idleTimeoutMs(limits),
  }
  try {
    // The claim or the wait travels with BEGIN. `transaction` rejects if PostgreSQL answers COMMIT with ROLLBACK.
    return await connected.database.transaction(work, {
      opening: [{ settings, statement: turn ? { text: turn.wait } : claim }],
      withOpening: (tx) => renewAppCode(functions, tx),
      onSetup: (rows) => void (opened = rows),
      ...(turn && { afterRollback: turn.cleanUp }),
    })
  } catch (error) {
    if (error instanceof EventFailure) throw error.cause
    throw isNew === undefined ? claimFailure(table, error, sqlstateOf(error)) : error
  }
}

function claimFailure(table: string, error: unknown, sqlstate: string | undefined): unknown {
  if (sqlstate !== '42P01') return beforeClaim(error)
  const message = `the table is missing, so add this to your migrations:\n${createTableSql(table)}`
  return new HookledgerError('HKL_SCHEMA_MISSING', message)
}

const addOperation = (): Promise<never> => Promise.reject(needsEngine('outbox.add'))

/**
 * The event with its handler, or null if it is not for these handlers. Where the engine would keep an event for
 * an operator, this throws, because the sender has the only copy.
 */
function match(
  { configured, lookup, registry, environment, limits }: InlineParts,
  { key, source: route }: Call,
  { namespace, eventId, eventType, occurredAt }: IncomingEvent,
  rawBody: Uint8Array,
): { readonly hasGather: boolean; parse(): Plain } | null {
  const { identity: source, accountAllowed, unusable } = lookup.identify(namespace)
  if (source.environment === 'test' && environment === 'live') return null
  const problem = unusable?.(eventType) ?? unknownShape(eventType)
  if (problem !== undefined) throw new PermanentError(problem)
  const handler = registry.candidates(source.name ?? '', eventType)?.plain
  if (!handler) {
    // An account belongs to the first source that allows it, which may not be the one with the handler.
    const isWanted = registry.candidates(route, eventType) !== null
    if (!isWanted || !configured.get(route)?.source.allowsAccount(source.account)) return null
    throw invalid(
      `source ${source.name} has the same account, so give it the handlers of ${route} too`,
    )
  }
  if (source.environment !== environment)
    throw new HookledgerError(
      'HKL_CONFIG_ENVIRONMENT',
      'the event is live, but the environment is test',
    )
  const foreign = accountAllowed ? undefined : readUnadmitted(source.account)
  if (foreign)
    throw invalid(`account ${foreign.account} is not allowed by source ${foreign.source}`)
  const parse = (): Plain => {
    const content = contentOf(rawBody, limits, 'webhook', source.provider)
    if (!content.readable) throw new PermanentError(content.reason)
    const event = {
      key,
      sourceId: 0,
      source,
      accountAllowed,
      eventId,
      eventType,
      receivedAt: new Date(),
      occurredAt: occurredAt === null ? null : new Date(occurredAt),
      synthetic: false,
      content,
    }
    return { kind: 'plain', event, body: anyEvent(event, content.value), handler }
  }
  return { hasGather: handler.gather !== undefined, parse }
}
