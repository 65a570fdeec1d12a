/**
 * Finds an event and its latest decision, which is its final one or a re-evaluation of that. Only a decision that
 * changed nothing can be re-evaluated.
 */
import { HookledgerError } from '../../../base/core/errors.ts'
import type { ActReason } from '../../../base/core/recorded-text.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { repeatedEvent, type InboxEvent } from '../../../engine/workflow/events/event.ts'
import { findReplayable, type RecordedDecision } from '../replay/replay-lookup.ts'
import {
  eventOf,
  type EventReading,
  type StoredEvent,
} from '../../../engine/worker/shared/stored-events.ts'
import { ownSource } from '../../../engine/inbox/own-event.ts'
import type { SourceRow } from '../findings/finding.ts'

/** An event that can be re-evaluated. */
export interface RedecisionTarget {
  readonly event: InboxEvent
  /** `provider:account`. */
  readonly source: string
  /** Its latest decision, which the new one replaces. */
  readonly supersedes: LastWord
}

/** A decision that changed nothing, with its kind and reason. */
export interface LastWord {
  readonly decision: RecordedDecision
  readonly kind: string
  readonly reason: string
}

/** An earlier re-evaluation has already taken effect. */
export interface AlreadyRedecided {
  readonly kind: 'recorded'
  readonly decision: RecordedDecision
}

/** The event id of a re-evaluation. It is unique, so each decision is replaced at most once. */
export function redecisionId(decisionId: string): string {
  return `redecide:${decisionId}`
}

/** The kinds of decision that do not change their order. */
const changedNothing: ReadonlySet<string> = new Set(['skipped', 'contradicted'])

/**
 * Finds an event and its latest decision.
 *
 * @throws HookledgerError HKL_INBOX_EVENT_UNKNOWN, or HKL_INBOX_NOT_REPLAYABLE if it has no final decision or one
 * that changed something
 */
export async function findLastWord(
  db: Database,
  event: { readonly id: string; readonly source?: string | undefined },
): Promise<
  AlreadyRedecided | { readonly kind: 'last'; readonly eventKey: string; readonly word: LastWord }
> {
  const { event_key: eventKey, decision } = await findReplayable(db, event.id, event.source)
  if (decision === null) {
    throw new HookledgerError(
      'HKL_INBOX_NOT_REPLAYABLE',
      `${event.id} has no final decision yet: replay it without --redecide`,
    )
  }
  if (!changedNothing.has(decision.kind)) {
    throw new HookledgerError(
      'HKL_INBOX_NOT_REPLAYABLE',
      `${event.id} was ${decision.kind} (decision ${decision.decision_id}): only skipped or contradicted events can be re-evaluated, because others would take effect twice`,
    )
  }
  if (decision.reason === repeatedEvent) {
    throw new HookledgerError(
      'HKL_INBOX_NOT_REPLAYABLE',
      `${event.id} is a copy, and could take effect twice: ${repeatedEvent}, so name that one with --source`,
    )
  }
  let word: LastWord = { decision, kind: decision.kind, reason: decision.reason }
  for (;;) {
    const next = await supersedingOf(db, word.decision.decision_id)
    if (next === null) return { kind: 'last', eventKey, word }
    if (!changedNothing.has(next.kind)) return { kind: 'recorded', decision: next.decision }
    word = next
  }
}

/** The decision that replaced this one, found by its event's id. */
export async function supersedingOf(db: Database, decisionId: string): Promise<LastWord | null> {
  const s = db.schema
  const [row] = await db.query<
    RecordedDecision & { readonly said: string | null; readonly because: string | null }
  >({
    text: `select d.decision_id, d.kind, d.order_id, d.from_state, d.to_state, d.reason, d.decided_at,
        d.evidence -> 'redecided' ->> 'as' as said, d.evidence -> 'redecided' ->> 'because' as because
      from ${s}sources n
      join ${s}inbox_events e on e.source_id = n.source_id and e.event_id = $2
      join ${s}ledger_decisions d on d.event_key = e.event_key and d.final
      where n.provider = $1 and n.provider_account = $1`,
    values: [ownSource, redecisionId(decisionId)],
  })
  if (row === undefined) return null
  const { said, because, ...decision } = row
  return { decision, kind: said ?? decision.kind, reason: because ?? decision.reason }
}

/**
 * Reads the event with its body, and records that access in the audit log.
 *
 * @throws HookledgerError HKL_INBOX_PAYLOAD_EXPIRED
 */
export async function readEventAgain(
  db: Database,
  eventKey: string,
  reading: EventReading,
  by: ActReason,
): Promise<{ readonly event: InboxEvent; readonly source: string }> {
  const s = db.schema
  const [row] = await db.query<EventAgain>({
    text: `select e.source_id, n.provider, n.provider_account as account, n.environment, e.event_id, e.event_type, e.via,
        floor(extract(epoch from e.received_at) * 1000)::bigint::text as received_ms,
        floor(extract(epoch from e.occurred_at) * 1000)::bigint::text as occurred_ms,
        ${s}redecidable_payload(e.event_key, $2, $3) as body
      from ${s}inbox_events e join ${s}sources n on n.source_id = e.source_id where e.event_key = $1::bigint`,
    values: [eventKey, by.reason, by.actor],
  })
  if (row === undefined || row.body === null) {
    throw new HookledgerError(
      'HKL_INBOX_PAYLOAD_EXPIRED',
      `payload expired: the body of event ${row?.event_id ?? eventKey} is no longer kept, so it cannot be re-evaluated; see "hookledger repair"`,
    )
  }
  const source = reading.sources.identify(row)
  const event = eventOf(
    BigInt(eventKey),
    row,
    source,
    reading.parse(row.body, row.via, row.provider),
  )
  return { event, source: `${row.provider}:${row.account}` }
}

interface EventAgain extends StoredEvent, Omit<SourceRow, 'sourceId'> {
  readonly body: Uint8Array | null
}
