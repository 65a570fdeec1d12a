/** The roles of a long-lived process, each with the signals that wake it. A serverless host never loads them. */
import type { Signals } from '../core/signals.ts'
import type { GatherContext } from '../engine/fetch/context.ts'
import { createGatherer, type Gatherer } from '../engine/fetch/fetch.ts'
import {
  createWorker,
  type Worker,
  type WorkerOptions,
  type WorkerParts,
} from '../engine/worker.ts'
import { createDispatcher, type Dispatcher } from '../outbox/dispatcher.ts'
import type { OutboxParts } from '../outbox/outbox.ts'
import type { Poller } from '../postgres/poller.ts'

export function workRole(parts: WorkerParts, options: WorkerOptions, signals: Signals): Worker {
  const worker = createWorker(parts, options)
  const wake = (): void => worker.wake()
  return hearingUntilStopped(
    worker,
    signals.on('inbox.events.stored', ({ isClaimed }) => isClaimed ?? wake()),
    signals.on('outbox.events.woken', wake),
    signals.on('gather.answers.stored', wake),
    signals.on('reconcile.events.injected', wake),
  )
}

export function dispatchRole(parts: OutboxParts, poller: Poller): Dispatcher {
  const dispatcher = createDispatcher(parts, poller)
  return hearingUntilStopped(
    dispatcher,
    parts.signals.on('outbox.operations.recorded', ({ destinations }) =>
      dispatcher.wake(destinations),
    ),
  )
}

export function gatherRole(context: GatherContext, poller: Poller): Gatherer {
  const gatherer = createGatherer(context, poller)
  return hearingUntilStopped(
    gatherer,
    context.signals.on('gather.answers.wanted', () => gatherer.wake()),
  )
}

/** The role, made to hear nothing any more once it is told to stop. */
function hearingUntilStopped<
  Role extends { readonly stop: (timeoutMs: number) => Promise<unknown> },
>(role: Role, ...unhear: readonly (() => void)[]): Role {
  return {
    ...role,
    stop: (timeoutMs: number) => {
      for (const each of unhear) each()
      return role.stop(timeoutMs)
    },
  }
}
