/**
 * Traces by OpenTelemetry, whose API is an optional peer: spans of deliveries, batches, decisions and calls. What
 * follows in another process is tied by links and never by parents: it may happen hours later, or twice.
 */
import type * as opentelemetry from '@opentelemetry/api'
import type { Attributes, Context, Link, Span, SpanContext, SpanOptions } from '@opentelemetry/api'
import { invalid } from '../core/config-problem.ts'
import type {
  BatchMoments,
  BatchTrace,
  TraceContext,
  TracedEvent,
  Tracing,
} from '../core/tracing.ts'
import { messaging, own, system } from './trace-names.ts'
import { requireOptional } from '../runtime/optional-packages.ts'

type Api = typeof opentelemetry
type SpanName = 'send' | 'receive' | 'process' | 'settle' | 'lookup'

/**
 * Traces to whatever provider the app has registered; without one, spans that go nowhere.
 *
 * @throws HookledgerError HKL_CONFIG_INVALID where the API is not installed
 */
export function openTelemetry(): Tracing {
  let api: Api
  try {
    api = requireOptional('@opentelemetry/api') as Api
  } catch {
    throw invalid('traces: true needs @opentelemetry/api: npm install @opentelemetry/api')
  }
  const { SpanKind, context, trace, ROOT_CONTEXT } = api
  return {
    delivery(source) {
      const span = start(api, 'send', source, { kind: SpanKind.PRODUCER })
      return {
        context: contextOf(span),
        end: ({ eventIds, duplicate, error }) => {
          const [only] = eventIds
          if (eventIds.length === 1 && only !== undefined)
            span.setAttribute(messaging.messageId, only)
          else span.setAttribute(messaging.batchCount, eventIds.length)
          if (error === null) span.setAttribute(own.outcome, duplicate ? 'duplicate' : 'stored')
          else fail(api, span, error)
          span.end()
        },
      }
    },

    batch: (events, moments) => traceBatch(api, events, moments),

    async attempt(attempt, call, endOf) {
      const { kind, destination } = attempt
      const isCall = kind === 'call'
      const options = {
        kind: isCall ? SpanKind.PRODUCER : SpanKind.CLIENT,
        attributes: {
          [messaging.messageId]: attempt.operationId,
          [own.attempt]: attempt.number,
          ...(attempt.orderId === null ? {} : { [own.orderId]: attempt.orderId }),
        },
        links: linkTo(attempt.context),
      }
      const span = start(api, isCall ? 'send' : 'lookup', destination, options, ROOT_CONTEXT)
      const result = await context.with(trace.setSpan(ROOT_CONTEXT, span), call)
      const { outcome, status, error } = endOf(result)
      span.setAttribute(own.outcome, outcome)
      if (status !== null) span.setAttribute(messaging.httpStatus, status)
      if (error !== null) fail(api, span, outcome)
      span.end()
      return result
    },

    active() {
      return contextOf(trace.getActiveSpan())
    },
  }
}

function traceBatch(api: Api, events: readonly TracedEvent[], moments: BatchMoments): BatchTrace {
  const { SpanKind, trace, ROOT_CONTEXT } = api
  const spans = new Map<bigint, { readonly span: Span; readonly event: TracedEvent }>()
  const settles: Span[] = []
  for (const [source, of] of Map.groupBy(events, ({ source }) => source)) {
    const attributes = { [messaging.batchCount]: of.length }
    const links = of.flatMap(({ context }) => linkTo(context))
    const receiving = { kind: SpanKind.CLIENT, startTime: moments.claimedAt, attributes, links }
    const receive = start(api, 'receive', source, receiving, ROOT_CONTEXT)
    receive.end(moments.readAt)
    const within = trace.setSpan(ROOT_CONTEXT, receive)
    for (const event of of) {
      const processing = {
        kind: SpanKind.CONSUMER,
        startTime: moments.readAt,
        attributes: {
          [messaging.messageId]: event.eventId,
          [own.outcome]: event.outcome,
          ...(event.orderId === null ? {} : { [own.orderId]: event.orderId }),
        },
        links: linkTo(event.context),
      }
      spans.set(event.key, { span: start(api, 'process', source, processing, within), event })
    }
    const settling = { kind: SpanKind.CLIENT, startTime: moments.decidedAt, attributes }
    settles.push(start(api, 'settle', source, settling, within))
  }
  return {
    contextOf: (key) => contextOf(spans.get(key)?.span),
    end: (error, undone) => {
      for (const { span, event } of spans.values()) {
        const failed = error ?? (undone?.has(event.key) === true ? 'rolled_back' : event.error)
        if (failed !== null) fail(api, span, failed)
        // deciding ended here; whether it counts is the settling's to say
        span.end(moments.decidedAt)
      }
      for (const span of settles) {
        if (error !== null) fail(api, span, error)
        span.end()
      }
    },
  }
}

/** Looked up each time: the app may register its provider after this was made. */
function start(
  api: Api,
  name: SpanName,
  destination: string,
  options: SpanOptions,
  parent?: Context,
): Span {
  const attributes: Attributes = {
    [messaging.system]: system,
    [messaging.operationName]: name,
    ...(name === 'lookup' ? {} : { [messaging.operationType]: name }),
    [messaging.destination]: destination,
    ...options.attributes,
  }
  const tracer = api.trace.getTracer(system)
  return tracer.startSpan(`${name} ${destination}`, { ...options, attributes }, parent)
}

/** A word of ours and no message: those can hold what a sender wrote. */
function fail(api: Api, span: Span, type: string): void {
  span.setAttribute(messaging.errorType, type)
  span.setStatus({ code: api.SpanStatusCode.ERROR })
}

const contextPattern = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/
const noTrace = '0'.repeat(32)

function contextOf(span: Span | undefined): TraceContext | null {
  if (span === undefined) return null
  const { traceId, spanId, traceFlags } = span.spanContext()
  if (traceId === noTrace) return null
  return `00-${traceId}-${spanId}-${(traceFlags & 0xff).toString(16).padStart(2, '0')}`
}

function linkTo(context: TraceContext | null): Link[] {
  const [, traceId, spanId, flags] = contextPattern.exec(context ?? '') ?? []
  if (traceId === undefined || spanId === undefined || flags === undefined) return []
  const linked: SpanContext = {
    traceId,
    spanId,
    traceFlags: Number.parseInt(flags, 16),
    isRemote: true,
  }
  return [{ context: linked }]
}
