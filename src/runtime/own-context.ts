/**
 * Runs the app's functions outside the async context of their caller. A service that finds its
 * transaction in an `AsyncLocalStorage` would otherwise write in that of the request which called `confirm`.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { processWide } from './process-wide.ts'
import { isWorkerd } from './workerd.ts'

type Enter = <T>(work: () => T) => T

/** On Workers a context belongs to one request, so there `asInvocation` captures it. */
const root = processWide('root-context', (): Enter | undefined => {
  if (isWorkerd()) return undefined
  const resource = new AsyncResource('hookledger')
  // The package may be loaded inside a request. Node keeps that request's stores under these names.
  for (const key of Object.getOwnPropertySymbols(resource))
    if (/^(?:kResourceStore|context_frame)$/.test(key.description ?? ''))
      Reflect.set(resource, key, undefined)
  return (work) => resource.runInAsyncScope(work)
})

const invocation = processWide('invocation', () => new AsyncLocalStorage<{ enter?: Enter }>())

/** Hookledger's own storages whose stores a function keeps. */
export const inheritedStorages: Set<AsyncLocalStorage<unknown>> = processWide(
  'inherited-storages',
  () => new Set(),
)

/** Makes the current context the one in which functions run, if `work` starts them. */
export function asInvocation<T>(work: () => T): T {
  const captured: { enter?: Enter } = {}
  return invocation.run(captured, () => {
    captured.enter = AsyncLocalStorage.snapshot()
    return work()
  })
}

/** OpenTelemetry's API registers the app's context manager here, so it need not be loaded. */
interface Telemetry {
  readonly context?: { active(): unknown; with<T>(context: unknown, work: () => T): T }
}

/** Runs `work` with nothing of the caller's context but its trace. */
export function inOwnContext<T>(work: () => T): Promise<Awaited<T>> {
  const { context } = (Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1')) ??
    {}) as Telemetry
  const trace = context?.active()
  // It starts in a copy, so that an `enterWith` cannot change the captured context.
  const start = (): Promise<Awaited<T>> =>
    new AsyncResource('hookledger').runInAsyncScope(async (): Promise<Awaited<T>> => await work())
  let run = context ? () => context.with(trace, start) : start
  for (const storage of inheritedStorages) {
    const [store, inner] = [storage.getStore(), run]
    run = () => storage.run(store, inner)
  }
  const enter = invocation.getStore()?.enter ?? root
  return enter === undefined ? run() : enter(run)
}
