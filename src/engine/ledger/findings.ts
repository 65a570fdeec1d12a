/**
 * Writes findings in the commit that found them. The id is derived from what was compared, so the same discrepancy
 * always has the same row. Seeing it again counts it, and reopens it if it was closed. An open one keeps its owner
 * and due date.
 */
import { comparedSql } from '../workflow/kinds/causes.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { toJson } from '../../base/core/json.ts'
import type { Statement } from '../../base/postgres/executor.ts'
import type { WritePart } from '../../base/postgres/write-parts.ts'
import { permanentId } from '../../base/postgres/permanent-id.ts'
import type { FindingDraft } from '../workflow/outcome.ts'
import type { RecordReference } from '../workflow/provider-reads/records.ts'
import { storable } from '../../base/postgres/storable-text.ts'
import { closeSql, foundAgainSql, settledUntil } from '../../base/core/finding-states.ts'

/** Who owns findings, and how long they may stay open, in milliseconds. */
export interface FindingPolicy {
  readonly owner: string
  readonly owners: Readonly<Record<string, string>>
  readonly dueMs: Readonly<Record<'lag' | 'contradiction', number>>
}

/** Where findings are written. */
export interface FindingsContext {
  readonly db: Database
  readonly installationId: string
  readonly policy: FindingPolicy
}

/** A finding and where it was found. */
export interface FoundDiscrepancy {
  readonly draft: FindingDraft
  readonly source: string
  readonly orderId: string | null
  readonly eventKey: bigint | null
  /** Identifies the provider's record, so that it can be fetched again. */
  readonly sourceId?: number | null
  readonly reference?: RecordReference | null
}

/** The permanent id of a finding. */
export function findingId(
  installationId: string,
  kind: string,
  source: string,
  about: string,
): string {
  return permanentId(installationId, [kind, source, about])
}

/**
 * Writes a batch's findings, sorted by id because other batches may write the same rows. A closed finding reopens.
 * A dismissed one reopens if its evidence has changed or its dismissal has expired.
 */
export function findingsPart(
  schema: string,
  installationId: string,
  policy: FindingPolicy,
  found: readonly FoundDiscrepancy[],
): WritePart | null {
  if (found.length === 0) return null
  const rows = new Map<string, FoundDiscrepancy>()
  for (const each of found) {
    const { kind, source, about } = each.draft
    rows.set(findingId(installationId, kind, source ?? each.source, about), each)
  }
  const sorted = [...rows].sort(([a], [b]) => (a < b ? -1 : 1))
  const column = <T>(of: (each: FoundDiscrepancy, id: string) => T): T[] =>
    sorted.map(([id, each]) => of(each, id))
  return {
    name: 'found',
    sql: foundSql(schema),
    values: [
      column((_, id) => id),
      column((each) => each.draft.kind),
      column((each) => each.draft.class),
      column((each) => each.draft.severity),
      column((each) => policy.owners[each.draft.kind] ?? policy.owner),
      column((each) => each.orderId),
      column((each) => each.eventKey?.toString() ?? null),
      column((each) => storable(toJson(each.draft.figures))),
      column((each) => policy.dueMs[each.draft.class]),
      column((each) => each.sourceId ?? null),
      column((each) => (each.reference == null ? null : storable(toJson(each.reference)))),
    ],
  }
}

/** `f` is the stored row, and `excluded` the new one. */
const hasNewEvidence = `${comparedSql('f.dismissed_evidence')} is distinct from ${comparedSql('excluded.evidence')}`

function foundSql(schema: string): string {
  return `found as (
      insert into ${schema}findings as f
        (finding_id, kind, class, severity, owner, order_id, event_key, evidence, due_at, source_id, reference)
      select finding_id, kind, class, severity, owner, order_id, event_key, evidence::jsonb,
        now() + due_ms * interval '1 millisecond', source_id, reference::jsonb
      from unnest(:1::uuid[], :2::text[], :3::text[], :4::text[], :5::text[], :6::text[], :7::bigint[], :8::text[], :9::bigint[],
          :10::integer[], :11::text[])
        as f(finding_id, kind, class, severity, owner, order_id, event_key, evidence, due_ms, source_id, reference)
      order by finding_id
      on conflict (finding_id) do update set
        last_seen_at = now(), times_seen = f.times_seen + 1, evidence = excluded.evidence,
        order_id = coalesce(f.order_id, excluded.order_id), event_key = coalesce(f.event_key, excluded.event_key),
        source_id = coalesce(excluded.source_id, f.source_id), reference = coalesce(excluded.reference, f.reference),
        ${foundAgainSql(hasNewEvidence)}
      returning f.finding_id, f.state, f.times_seen = 1 as is_new)`
}

/** Writes the findings of a {@link findingsPart} for which `condition`, SQL about `f.order_id`, is true. */
export function conditionalFindings({ sql, values }: WritePart, condition: string): Statement {
  // The condition can contain the app's SQL, so it must not pass through the replacement of placeholders.
  const text = sql
    .replace(/:(\d+)\b/g, '$$$1')
    .replace('order by finding_id', (order) => `where (${condition}) ${order}`)
  return { text: `with ${text} select`, values, repeated: true }
}

/** Closes findings, with the reason. The reminder about a failure ends with it. A decision "closes" a hold that is put off while it lasts, so other kinds stay. */
export function closedPart(
  schema: string,
  ids: readonly string[],
  because = 'the condition has cleared',
): WritePart | null {
  if (ids.length === 0) return null
  return {
    name: 'closed_findings',
    sql: `closed_findings as (
      ${closeSql(schema, ':2')}
      where finding_id in (select finding_id from ${schema}findings where finding_id = any (:1::uuid[]) order by finding_id for update)
        and (state in ('open', 'repairing') or state = 'dismissed' and kind in ('dead_event', 'operation_dead') and dismissed_until <> :3::timestamptz)
      returning finding_id)`,
    values: [[...ids].sort(), because, settledUntil().toISOString()],
  }
}
