/** The operator's actions on an operation, and the state to which each leads. */
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { act, type ActReport, type Change, type Standing } from './acts.ts'
import type { Destination, Receipt } from './destination.ts'
import { traitsOf, type OutboxParts } from './dispatch/dispatch-context.ts'
import { needsNewKey, planOf } from './round/next-step.ts'

export type { OutboxParts }

/** Options of a retry. */
interface RetryOptions {
  /** Does nothing if the operation is uncertain and already due, as after a double click. */
  readonly skipRepeat?: boolean
  /** Sends it although a refund or dispute has stopped it. Set it only if the operator has named this operation. */
  readonly overrules?: boolean
}

/** What a person found out about an operation. */
type Resolution =
  | { readonly as: 'sent'; readonly receipt?: Receipt | undefined }
  /** It was not done: it is sent again. */
  | { readonly as: 'not_done' }

/** What a person decides about an operation. */
export interface OutboxActs {
  /**
   * Retries the unchanged request. A dead operation gets a new key if the destination would replay its refusal.
   * An uncertain one may already have had its effect, so it keeps its key or is looked up.
   *
   * @throws HookledgerError HKL_OUTBOX_OPERATION_UNKNOWN, HKL_OUTBOX_NOT_OPEN, HKL_CONFIG_UNKNOWN_NAME for a
   * destination that is not configured, HKL_OUTBOX_UNDECIDED where the key is forgotten and nothing can be looked up
   */
  retry(operationId: string, by: ActReason, options?: RetryOptions): Promise<ActReport>
  /**
   * Records what a person found out.
   *
   * @throws HookledgerError HKL_OUTBOX_OPERATION_UNKNOWN, HKL_OUTBOX_NOT_OPEN, HKL_CONFIG_UNKNOWN_NAME
   */
  resolve(operationId: string, resolution: Resolution, by: ActReason): Promise<ActReport>
  /**
   * Ends it without sending it. Where its destination is not configured any more nothing else would ever end
   * it: then one that is pending, or that its dispatcher left behind, is ended too.
   *
   * @throws HookledgerError HKL_OUTBOX_OPERATION_UNKNOWN, HKL_OUTBOX_NOT_OPEN
   */
  discard(operationId: string, by: ActReason): Promise<ActReport>
}

/** The acts, each recorded with reason and actor in the commit of what it changes. */
export function outboxActs(parts: OutboxParts): OutboxActs {
  return {
    retry: (id, by, options = {}) =>
      act(parts, id, 'outbox retry', by, (standing) => retried(parts, standing, options)),
    resolve(id, resolution, by) {
      const decide = (standing: Standing): Change => {
        const { contract } = configured(parts, standing)
        if (resolution.as === 'sent')
          return { to: 'sent', receipt: resolution.receipt ?? { resolved_by: by.actor } }
        const newGeneration = needsNewKey(contract) && standing.attempts > 0
        return { to: 'pending', newGeneration, rechecks: true }
      }
      return act(parts, id, 'outbox resolve', by, decide, { as: resolution.as })
    },
    discard: (id, by) => act(parts, id, 'outbox discard', by, () => ({ to: 'discarded' })),
  }
}

function retried(parts: OutboxParts, standing: Standing, options: RetryOptions): Change | null {
  const { state, key_generation: generation, key_age_ms: keyAgeMs } = standing
  const traits = traitsOf(configured(parts, standing))
  if (options.skipRepeat && state === 'uncertain' && standing.is_due === true) return null
  if (state === 'dead')
    return {
      to: 'pending',
      newGeneration: needsNewKey(traits.contract) && keyAgeMs !== null,
      rechecks: !options.overrules,
    }
  const plan = planOf({ uncertain: true, generation, keyAgeMs, calls: 0, lookups: 0 }, traits)
  if (plan.act !== 'ask') return { to: 'uncertain', rechecks: !options.overrules }
  throw new HookledgerError(
    'HKL_OUTBOX_UNDECIDED',
    `operation ${standing.operation_id} may have been done, and "${standing.destination}" can no longer deduplicate it: check the destination, then resolve it as sent or not done`,
  )
}

/** A discarded operation needs no destination any more; whatever is sent does. */
function configured({ destinations }: OutboxParts, { destination: name }: Standing): Destination {
  const destination = destinations.get(name)
  if (destination !== undefined) return destination
  throw new HookledgerError(
    'HKL_CONFIG_UNKNOWN_NAME',
    `destination "${name}" is not in this configuration: add it, or discard the operation`,
  )
}
