/** The outbox's dependencies, and the operator actions bound to them. */
import type { Limits } from '../core/limits.ts'
import type { ActReason } from '../core/recorded-text.ts'
import type { Signals } from '../core/signals.ts'
import type { Tracing } from '../core/tracing.ts'
import type { FindingPolicy } from '../ledger/findings.ts'
import {
  discardOperation,
  resolveOperation,
  retryOperation,
  type ActReport,
  type Resolution,
  type RetryOptions,
} from './acts.ts'
import type { Destinations } from './outbox-port.ts'
import type { Database } from '../postgres/executor.ts'
import type { UserFunctions } from '../runtime/user-functions.ts'

/** What the outbox of one configuration is made of. */
export interface OutboxParts {
  readonly db: Database
  readonly installationId: string
  readonly destinations: Destinations
  readonly policy: FindingPolicy
  readonly limits: Limits
  readonly signals: Signals
  /** Whether to log the messages of a function's errors, which may quote secrets or buyers' data. */
  readonly logsMessages?: boolean
  readonly functions?: UserFunctions
  /** Absent or null: traces are off. */
  readonly tracing?: Tracing | null
}

/** What a person decides about an operation. */
export interface OutboxActs {
  retry(operationId: string, by: ActReason, options?: RetryOptions): Promise<ActReport>
  resolve(operationId: string, resolution: Resolution, by: ActReason): Promise<ActReport>
  discard(operationId: string, by: ActReason): Promise<ActReport>
}

/** The acts, each recorded with reason and actor in the commit of what it changes. */
export function outboxActs(parts: OutboxParts): OutboxActs {
  const context = { ...parts, lockTimeoutMs: parts.limits.lockTimeoutMs }
  return {
    retry: (id, by, options) => retryOperation(context, id, by, options),
    resolve: (id, resolution, by) => resolveOperation(context, id, resolution, by),
    discard: (id, by) => discardOperation(context, id, by),
  }
}
