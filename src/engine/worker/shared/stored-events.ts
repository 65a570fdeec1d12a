/** Turns stored rows and bodies into the events that workflows decide. */
import type { KnownSource, SourceLookup } from '../../inbox/known-source.ts'
import { keyLimit } from '../../inbox/large-bodies.ts'
import { readStoredBody } from '../../inbox/stored-body.ts'
import { passContext } from '../../../base/runtime/own-context.ts'
import { operationOfKey } from '../../workflow/events/caused-by.ts'
import type { EventContent, InboxEvent } from '../../workflow/events/event.ts'

const unreadable = {
  not_utf8: 'unreadable: the body is not UTF-8',
  not_json: 'unreadable: the body is not JSON',
  form: "unreadable: the body is a form (application/x-www-form-urlencoded) without a JSON payload that this source reads: set the sender's content type to application/json",
  not_object: 'unreadable: the body is not a JSON object',
  too_deep: 'unreadable: the body is nested too deep',
  too_many_keys: 'unreadable: the body has too many keys',
} as const

/**
 * Reads a stored body within the limits of nesting and of keys. `via` says how it arrived. What Hookledger has
 * fetched is limited only by its size, because one invoice of 250 lines has more keys than a webhook may.
 */
export function contentOf(
  bytes: Uint8Array,
  limits: { readonly jsonDepth: number; readonly jsonKeys: number },
  via: string = 'webhook',
  provider?: string,
): EventContent {
  const keys = via === 'webhook' || via === 'app' ? keyLimit(limits.jsonKeys, provider) : Infinity
  const read = readStoredBody(bytes, { depth: limits.jsonDepth, keys })
  if (!read.ok) return { readable: false, reason: unreadable[read.reason], errorCode: 'unreadable' }
  return { readable: true, value: read.value }
}

/** What reading events needs besides the database. */
export interface EventReading {
  readonly sources: SourceLookup
  /** Parses stored bytes; never throws. */
  readonly parse: (bytes: Uint8Array, via: string, provider?: string) => EventContent
}

/** The columns of `sources` that name a source. */
export interface SourceColumns {
  readonly provider: string
  readonly provider_account: string
  readonly environment: string
}

/** Finds the configured source of a row. */
export function identifyRow(lookup: SourceLookup, row: SourceColumns): KnownSource {
  const { provider, provider_account: account, environment } = row
  return lookup.identify({ provider, account, environment })
}

/** An event's row. Times are milliseconds since 1970, as text. */
export interface StoredEvent {
  readonly source_id: number | string
  readonly event_id: string
  readonly event_type: string
  readonly via: string
  readonly received_ms: string
  readonly occurred_ms: string | null
}

/** Builds the event, including whether it is synthetic and which operation caused it. */
export function eventOf(
  key: bigint,
  row: StoredEvent,
  { identity, accountAllowed, requestKey, unusable }: KnownSource,
  content: EventContent,
): InboxEvent {
  if (row.via === 'confirm') passContext(`${row.source_id} ${row.event_id}`, key)
  const reason = content.readable ? unusable?.(row.event_type) : undefined
  return {
    key,
    sourceId: Number(row.source_id),
    source: identity,
    accountAllowed,
    eventId: row.event_id,
    eventType: row.event_type,
    receivedAt: new Date(Number(row.received_ms)),
    occurredAt: row.occurred_ms === null ? null : new Date(Number(row.occurred_ms)),
    synthetic: row.via !== 'webhook' && row.via !== 'app',
    causedBy:
      requestKey !== undefined && content.readable
        ? operationOfKey(requestKey(content.value))
        : null,
    content: reason === undefined ? content : { readable: false, reason },
  }
}
