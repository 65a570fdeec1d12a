/** Reads findings by id, or by what they are about. */
import { toJson } from '../../base/core/json.ts'
import { codeSql } from '../../base/core/failure-codes.ts'
import { z } from 'zod'
import { phrases } from '../../base/core/stored-phrases.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { finalDismissalKinds } from '../../base/core/labels.ts'
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import { problemWords, type Problem } from '../../monitoring/health/causes/problem-words.ts'
import { failingPaymentSql } from '../../monitoring/health/signals/findings.ts'
import { lastErrorSql } from '../../monitoring/health/stored-errors.ts'
import type { Database, Row } from '../../base/postgres/executor.ts'
import { findingKinds, isAlarmSql, evidenceOf } from '../../monitoring/registry/finding-kinds.ts'
import { count, digits, flag, json, queryView, text, time, type View } from '../shared/columns.ts'
import { hasRows, queryTexts, textIn, exactJson } from '../shared/row-values.ts'

export const findingView = z.strictObject({
  finding_id: text,
  class: text,
  kind: text,
  severity: text,
  state: text,
  owner: text,
  order_id: text.nullable(),
  event_key: digits.nullable(),
  event_id: text.nullable(),
  event_type: text.nullable(),
  evidence: json,
  /** The provider's record that was compared. */
  record: z.strictObject({ kind: text, id: text, account: text }).nullable(),
  due_at: time,
  overdue: flag,
  first_seen_at: time,
  last_seen_at: time,
  closed_at: time.nullable(),
  closed_because: text.nullable(),
  dismissed_until: time.nullable(),
  times_seen: count,
  /** The provider account or merchant of its record, event or order. */
  account: text.nullable(),
  /** The title and the advice of its cause, as for a single case. */
  title: text,
  advice: text,
})
export type FindingView = View<typeof findingView>

/** The kinds that findings of this database have, whatever made them. */
export async function knownFindingKinds(db: Database): Promise<string[]> {
  const sql = `select distinct kind from ${db.schema}findings order by kind`
  return [...new Set([...findingKinds, ...(await queryTexts(db, sql))])]
}

/** The finding with this id; several when only the beginning of an id (six digits or more) is given. */
export async function findFindings(db: Database, id: string): Promise<FindingView[]> {
  if (!/^[0-9a-f-]{6,36}$/i.test(id)) return []
  return queryView(db, findingView, {
    text: `${selectFindings(db.schema)} where t.finding_id::text like $1 order by t.finding_id limit 10`,
    values: [`${id.toLowerCase()}%`],
    computed: findingWords,
  })
}

export async function findingsWithIds(
  db: Database,
  ids: readonly string[],
): Promise<FindingView[]> {
  return queryView(db, findingView, {
    text: `${selectFindings(db.schema)} where t.finding_id = any ($1::uuid[])`,
    values: [ids],
    computed: findingWords,
  })
}

/** The operation that a finding is about; null for one about something else. */
export function operationOf({ evidence }: Pick<FindingView, 'evidence'>): string | null {
  return textIn(evidence, 'operation')
}

/** Whether reconciliation finds it, rather than a worker or a dispatcher. */
export function isSeenByPasses(finding: FindingView): boolean {
  if (finding.kind === 'event_missing') return true
  return finding.event_key === null && operationOf(finding) === null
}

/** The findings of an order, of events or of operations, first seen first. */
export async function findingsAbout(
  db: Database,
  about: {
    readonly orderId: string | null
    readonly eventKeys: readonly string[]
    readonly operationIds: readonly string[]
  },
): Promise<FindingView[]> {
  const operations = about.operationIds.length === 0 ? [] : [about.operationIds]
  const ofOperations =
    operations.length === 0 ? '' : `or t.evidence ->> 'operation' = any ($3::text[])`
  return queryView(db, findingView, {
    text: `${selectFindings(db.schema)}
      where t.order_id = $1 or t.event_key = any ($2::bigint[]) ${ofOperations} order by t.first_seen_at, t.finding_id`,
    values: [about.orderId, about.eventKeys, ...operations],
    computed: findingWords,
  })
}

/** The columns of `findingView`, from the finding `t` and the event that `findingJoins` adds. */
export const findingColumns = `t.finding_id, t.class, t.kind, t.severity, t.state, t.owner, t.order_id, t.event_key,
  e.event_id, e.event_type, t.evidence::text, t.due_at, (t.due_at < now() and ${isAlarmSql('t.kind')} and t.state in ('open', 'repairing')) as overdue,
  t.first_seen_at, t.last_seen_at, t.closed_at, t.closed_because, t.reference as record,
  case when t.state = 'dismissed' and t.kind <> all ('{${finalDismissalKinds.join()}}') then t.dismissed_until end as dismissed_until,
  t.times_seen, a.account, a.failure::text`

/** The columns of `findingView` that are computed from `findingColumns`. */
export function findingWords({
  kind,
  evidence,
  failure,
}: Row): Pick<FindingView, 'title' | 'advice'> & { readonly evidence: string } {
  const problem = { kind: String(kind), evidence: exactJson(String(evidence)) }
  const { title, action } = problemWords({
    ...problem,
    failure: JSON.parse(String(failure)) as Problem['failure'],
  })
  return { title, advice: action, evidence: toJson(evidenceOf(problem)) }
}

/** The `failure` of the event with this key. */
export function eventFailureSql(s: string, key: string): string {
  return `(select json_build_object('error', ${lastErrorSql('x.reason')}, 'errorCode', ${codeSql('x.reason', 'x.error_code')}, 'hook', x.hook, 'order', x.order_id)
    from (select event_key, reason, error_code, hook, order_id from ${s}inbox_dead union all select event_key, last_error, error_code, hook, order_id from ${s}inbox_delayed) x
    where x.event_key = ${key} limit 1)`
}

/** Whether this event's handler has failed, and nobody has settled that. */
export function handlerFails(db: Database, key: string | null): Promise<boolean> {
  const sql = `select where ${eventFailureSql(db.schema, '$1::bigint')} ->> 'hook' like '${phrases.handlerOf} %'
    and not ${isSettledEventSql(db.schema, '$1::bigint')}`
  return hasRows(db, sql, [key])
}

/** The `failure` of the finding `t`. An app's own `evidence` can have any text as its `operation`. */
export function failureSql(s: string): string {
  return `case when t.kind = 'dead_event' then ${eventFailureSql(s, 't.event_key')}
    when t.kind = 'paid_there' then ${eventFailureSql(s, failingPaymentSql(s, 't'))}
    when t.kind in ('operation_dead', 'operation_uncertain') and t.evidence ->> 'operation' ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then (
      select json_build_object('error', coalesce(o.last_error, ''), 'errorCode', ${codeSql('o.last_error', 'o.error_code')}) from ${s}outbox_operations o
      where o.operation_id = (t.evidence ->> 'operation')::uuid and o.state in ('dead', 'uncertain')) end`
}

export function findingJoins(s: string): string {
  return `left join ${s}inbox_events e on e.event_key = t.event_key
    cross join lateral (select ${findingAccountSql(s)} as account, ${failureSql(s)} as failure) a`
}

/** The account of the finding `t`. */
export function findingAccountSql(s: string): string {
  return `(select n.provider_account from ${s}sources n where n.source_id = coalesce(t.source_id,
    (select i.source_id from ${s}inbox_events i where i.event_key = t.event_key),
    (select o.source_id from ${s}orders o where o.order_id = t.order_id)))`
}

function selectFindings(s: string): string {
  return `select ${findingColumns} from ${s}findings t ${findingJoins(s)}`
}

/** @throws HookledgerError HKL_FINDING_UNKNOWN */
export async function requireFinding(db: Database, id: string): Promise<FindingView> {
  const [finding] = await findFindings(db, id)
  if (finding !== undefined) return finding
  throw new HookledgerError(
    'HKL_FINDING_UNKNOWN',
    'there is no problem with this id: check the list',
  )
}
