/**
 * Makes one request to the provider, without locks or retries. It returns by the deadline, even if the
 * workflow's code hangs.
 */
import { fetchCodeIn } from '../../../base/core/codes-in-text.ts'
import { carriedCode, type FailureCode } from '../../../base/core/failure-codes.ts'
import { HookledgerError, type RetryAfter } from '../../../base/core/errors.ts'
import { toJson } from '../../../base/core/json.ts'
import { inCallersContext, inOwnContext } from '../../../base/runtime/own-context.ts'
import { areAllAnswered, wasShared } from '../../../base/runtime/provider-requests.ts'
import type { FetchFailure, ProviderApi } from '../../workflow/provider-reads/provider-api.ts'
import { FetchBudget } from '../shared/body-budget.ts'
import type { FetchOutcome, GatherContext, LeasedFetch } from './context.ts'
import { RecordsError } from '../../workflow/provider-reads/records.ts'

type DescribedFailure = FetchFailure & {
  readonly text: string
  readonly errorCode?: FailureCode | undefined
}

/** How long a request that ignores its signal is awaited after the abort, in milliseconds. */
const graceMs = 250

/** The running requests of one gatherer. */
export class RequestsUnderWay {
  readonly aborts: Set<() => void> = new Set()
  readonly budget: FetchBudget = new FetchBudget()
  stopped = false

  /** Aborts them, and lets no other begin. */
  stop(): void {
    this.stopped = true
    for (const abort of this.aborts) abort()
  }
}

/** Never rejects. */
export function makeRequest(
  ctx: GatherContext,
  fetch: LeasedFetch,
  underWay: RequestsUnderWay,
): Promise<FetchOutcome> {
  return underWay.budget.hold(fetch.body, () => requestNow(ctx, fetch, underWay))
}

async function requestNow(
  ctx: GatherContext,
  fetch: LeasedFetch,
  underWay: RequestsUnderWay,
): Promise<FetchOutcome> {
  const { settings } = ctx
  // If the process was suspended, other gatherers may already treat this lease as expired.
  const left = settings.leaseMs - (performance.now() - fetch.leasedAt)
  if (underWay.stopped || left < settings.callMs) return { kind: 'released' }
  const api = ctx.apiOf(fetch.source.name)
  try {
    const controller = new AbortController()
    const value = await withDeadline(ctx, fetch, api, underWay, controller)
    const outcome = answeredWith(ctx, fetch, value)
    return outcome.kind === 'answered' && wasShared(controller.signal)
      ? { ...outcome, isShared: true }
      : outcome
  } catch (error) {
    if (error instanceof Stopped) return { kind: 'released' }
    const outcome = outcomeOf(fetch, failureOf(error, api), settings.maxRetryMs)
    // Without an API, `RetryAfter` is the only way in which a workflow can report its provider's outage.
    const isWait = outcome.kind === 'failed' && api !== undefined && isRetryAfter(error)
    return isWait ? { ...outcome, isWait } : outcome
  }
}

/** This process is stopping, and there is no response yet. */
class Stopped extends Error {}

/** There was no response in time. */
class TooLate extends Error {}

/** The provider had responded, and the app's code was still running at the deadline. */
class AppTooLate extends Error {}

async function withDeadline(
  ctx: GatherContext,
  fetch: LeasedFetch,
  api: ProviderApi | undefined,
  underWay: RequestsUnderWay,
  controller: AbortController,
): Promise<unknown> {
  const { callMs } = ctx.settings
  const { signal } = controller
  const tooLate = (): Error =>
    areAllAnswered(signal)
      ? new AppTooLate(
          `timed out after ${callMs} ms in your code, after the provider had responded`,
        )
      : new TooLate(`timed out after ${callMs} ms`)
  let grace: NodeJS.Timeout | undefined
  let abandon: () => void
  const abandoned = new Promise<never>((_, reject) => (abandon = reject))
  const onAbort = (): void => void (grace = setTimeout(abandon, graceMs))
  signal.addEventListener('abort', onAbort)
  const stop = (): void => controller.abort(new Stopped())
  underWay.aborts.add(stop)
  const deadline = setTimeout(() => controller.abort(tooLate()), callMs)
  try {
    return await Promise.race([run(fetch, api, signal), abandoned])
  } catch (error) {
    if (underWay.stopped) throw new Stopped()
    throw signal.aborted ? signal.reason : error
  } finally {
    clearTimeout(deadline)
    clearTimeout(grace)
    // A signal lives until a full collection, and its listener would keep the event and the response with it.
    signal.removeEventListener('abort', onAbort)
    underWay.aborts.delete(stop)
  }
}

async function run(
  fetch: LeasedFetch,
  api: ProviderApi | undefined,
  signal: AbortSignal,
): Promise<unknown> {
  const { handler, source, kind, objectId, order } = fetch
  const event = fetch.event()
  const input = {
    source: source.name,
    account: source.account,
    api: api?.client(source.account, signal, fetch.priority) as never,
    signal,
  }
  const [{ mirror }, key] = [handler, BigInt(fetch.eventKey)]
  if (mirror !== undefined)
    return inCallersContext(
      async () =>
        mirror.fetch({
          object: Object.freeze({ kind, value: objectId }),
          subject: order?.subject ?? undefined,
          state: order?.state,
          ...(event !== null && { event }),
          ...(fetch.isSuspect === true && { isSuspect: true }),
          ...input,
        }),
      key,
    )
  if (event === null) throw new Error("the event's payload has expired or is unreadable")
  return inOwnContext(() => handler.gather?.({ event, order, ...input }), key)
}

/** Serializes a result, and checks that a worker will read the same value from those bytes. */
function answeredWith(ctx: GatherContext, fetch: LeasedFetch, value: unknown): FetchOutcome {
  const isMirror = fetch.handler.mirror !== undefined
  // A missing object ends access, so a forgotten `return` must not look like one.
  if (isMirror && value === undefined)
    return failed('fetch returned undefined: return the object, or null if it does not exist')
  let body: Uint8Array
  try {
    body = Buffer.from(toJson({ value }))
  } catch {
    return failed('the result is not plain data: return a JSON-serializable value')
  }
  if (body.length > ctx.answerBytes) {
    const text = `the result has ${body.length} bytes, more than ${ctx.answerBytes} bytes (limits.fetchedBytes)`
    return {
      kind: 'failed',
      failure: { kind: 'unknown' },
      text,
      errorCode: 'too_large',
      isTooLarge: true,
    }
  }
  const content = ctx.reading.parse(body, 'fetch')
  if (!content.readable) return failed(`the result is ${content.reason}`)
  const lost = lostIn(value, content.value['value'], isMirror)
  if (lost !== null) return failed(lost)
  return { kind: 'answered', isFound: !isMirror || value !== null, body }
}

/** Describes what serializing has lost, or returns null. A lost value must not look like a deleted object. */
function lostIn(value: unknown, kept: unknown, isMirror: boolean): string | null {
  if (value === null || value === undefined) return null
  const returned = isMirror ? 'fetch returned' : 'gather returned'
  const wanted = isMirror ? 'the object as plain data, or null if it does not exist' : 'plain data'
  const isHollow =
    typeof kept === 'object' &&
    kept !== null &&
    !Array.isArray(kept) &&
    Object.keys(kept).length === 0 &&
    !isPlain(value)
  if (kept === undefined || kept === null || isHollow)
    return `${returned} ${wordFor(value)}, which JSON cannot represent: return ${wanted}`
  if (isMirror && typeof kept !== 'object')
    return `fetch returned ${wordFor(value)}: return ${wanted}`
  return null
}

function isPlain(value: unknown): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Names a value's type. Its content may be personal data. */
function wordFor(value: unknown): string {
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`
  const name: unknown = value.constructor?.name
  return typeof name === 'string' && /^\w{1,60}$/.test(name) ? `a value of ${name}` : 'an object'
}

function failed(text: string): FetchOutcome {
  return { kind: 'failed', failure: { kind: 'unknown' }, text, errorCode: 'app' }
}

function outcomeOf(fetch: LeasedFetch, failure: DescribedFailure, longestMs: number): FetchOutcome {
  const { text, errorCode = fetchCodeIn(text) } = failure
  if (failure.kind === 'later') {
    const asked: unknown = failure.retryAfterMs
    // No response may delay a retry beyond the longest pause.
    const retryAfterMs = typeof asked === 'number' && asked >= 0 ? Math.min(asked, longestMs) : null
    return {
      kind: 'failed',
      failure: { ...failure, retryAfterMs },
      text: text.slice(0, 300),
      errorCode,
    }
  }
  if (failure.kind !== 'gone')
    return { kind: 'failed', failure, text: text.slice(0, 300), errorCode }
  if (fetch.handler.mirror !== undefined)
    return { kind: 'answered', isFound: false, body: Buffer.from('{"value":null}') }
  // The type of `gather`'s result may not allow null, so its own code must decide what a missing object means.
  const advice = 'catch this in gather, and return a value that decide can handle'
  return {
    kind: 'failed',
    failure: { kind: 'unknown' },
    text: `${text.slice(0, 200)}: ${advice}`,
    errorCode,
  }
}

/** Classifies an error, through the source if it has an API. Never throws. */
export function failureOf(error: unknown, api: ProviderApi | undefined): DescribedFailure {
  try {
    const failure = meaningOf(error, api)
    return { ...failure, errorCode: carriedCode(error) ?? failure.errorCode }
  } catch {
    // The workflow's code threw this value, and even reading its fields can throw.
    return unreadable
  }
}

const unreadable = { kind: 'unknown', text: 'the source could not classify the error' } as const

function meaningOf(error: unknown, api: ProviderApi | undefined): DescribedFailure {
  if (error instanceof TooLate) return later(error.message, 'no_response')
  if (error instanceof AppTooLate) return { kind: 'unknown', text: error.message, errorCode: 'app' }
  if (isRetryAfter(error))
    return { ...later('retry requested', 'postponed'), retryAfterMs: error.delayMs }
  if (api !== undefined) {
    const failure: unknown = api.failureOf(error)
    return isFailure(failure) ? failure : unreadable
  }
  if (error instanceof RecordsError && error.trouble === 'unavailable') return later(error.message)
  if (error instanceof RecordsError || error instanceof HookledgerError)
    return { kind: 'unknown', text: error.message }
  const name = error instanceof Error && /^\w{1,60}$/.test(error.name) ? error.name : 'error'
  // Node's `fetch` reports every failed connection in this way.
  if (error instanceof TypeError && error.message === 'fetch failed')
    return later('no connection', 'no_response')
  if (name === 'AbortError' || name === 'TimeoutError') return later('timed out', 'no_response')
  return { kind: 'unknown', text: `${name} in fetch or gather`, errorCode: 'app' }
}

const failureKinds: ReadonlySet<string> = new Set(['gone', 'later', 'refused', 'unknown'])

function isFailure(value: unknown): value is DescribedFailure {
  if (typeof value !== 'object' || value === null) return false
  const { kind, text } = value as Record<string, unknown>
  return typeof kind === 'string' && failureKinds.has(kind) && typeof text === 'string'
}

function isRetryAfter(error: unknown): error is RetryAfter {
  return (
    error instanceof Error &&
    error.constructor?.name === 'RetryAfter' &&
    typeof (error as RetryAfter).delayMs === 'number'
  )
}

function later(
  text: string,
  errorCode?: FailureCode,
): Extract<DescribedFailure, { kind: 'later' }> {
  return { kind: 'later', retryAfterMs: null, isRateLimit: false, text, errorCode }
}
