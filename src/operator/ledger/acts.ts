/**
 * The audit log, newest first, merged from four append-only tables. The cursor holds a position in
 * each, so that no table is sorted whole. Each keeps its own order, because ids and times can
 * disagree.
 */
import { z } from 'zod'
import { phrases } from '../../base/core/stored-phrases.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { fromRow, text, time, type View } from '../shared/columns.ts'
import { flagFilter, period, textFilter } from '../shared/inputs.ts'
import { defineList, type ListRequest } from '../shared/list.ts'
import { cursorForms, readCursor, writeCursor, type Page } from '../shared/pager.ts'
import { queryTexts } from '../shared/row-values.ts'
import { actNameSql } from './views.ts'

const listedAct = z.strictObject({
  act_id: text,
  act: text,
  target: text,
  reason: text,
  actor: text,
  database_role: text,
  acted_at: time,
})

const filters = {
  actor: textFilter,
  act: textFilter,
  target: textFilter,
  /** False leaves out the reads that a list of orders or payments logs for each buyer. */
  buyer_views: flagFilter,
  ...period,
}

export const actList = defineList({
  name: 'acts',
  summary: 'List the audit log of operator actions and reads.',
  filters,
  item: listedAct,
  page: listActs,
})

const letters = ['a', 'p', 'o', 'r'] as const
const orNothing = ({ source }: RegExp): RegExp => new RegExp(`^$|${source}`, 'u')
const number = orNothing(cursorForms.bigint)
const unanchored = ({ source }: RegExp): string => source.slice(1, -1)
/** A repair's time and id. */
const repair = new RegExp(
  `^${unanchored(cursorForms.timestamptz)}/${unanchored(cursorForms.uuid)}$`,
)
/** The position in each table. It is empty until a row of that table was shown. */
const positions = [number, number, number, orNothing(repair)]

async function listActs(
  db: Database,
  filter: ListRequest<typeof filters>,
): Promise<Page<View<typeof listedAct>>> {
  const cursor = readCursor(filter.cursor, positions)
  const at = (index: number): string | null => cursor?.[index] || null
  const [repairedAt = null, repairId = null] = at(3)?.split('/') ?? []
  const targets = filter.target === undefined ? null : await writtenTargets(db, filter.target)
  const rows = await db.query<{ stream: number; position: string }>({
    text: actsStatement(db.schema),
    values: [
      at(0),
      at(1),
      at(2),
      repairedAt,
      filter.actor ?? null,
      filter.act?.replace(/^problems /, 'findings ').replace(/^payments /, 'takings ') ?? null,
      targets,
      filter.from ?? null,
      filter.to ?? null,
      filter.limit + 1,
      repairId,
      filter.buyer_views ?? true,
    ],
  })
  const shown = rows.slice(0, filter.limit)
  const stopped = letters.map(
    (_, index) => shown.findLast((row) => row.stream === index)?.position ?? at(index) ?? '',
  )
  return {
    items: shown.map((row) =>
      fromRow(listedAct, { ...row, act_id: `${letters[row.stream]}${row.position.split('/')[0]}` }),
    ),
    next: rows.length > filter.limit ? writeCursor(stopped) : null,
  }
}

/** The stored forms of a target. The audit log names an event by its key. */
async function writtenTargets(db: Database, target: string): Promise<readonly string[]> {
  const [, source, id] = /^event:([^/]*)\/(.*)$/s.exec(target) ?? []
  if (source === undefined || id === undefined) return [target]
  const s = db.schema
  const sql = `select 'event:' || e.event_key as target from ${s}sources n join ${s}inbox_events e on e.source_id = n.source_id and e.event_id = $2
      where concat_ws(':', n.provider, n.provider_account, n.environment) = $1`
  return [target, ...(await queryTexts(db, sql, [source, id]))]
}

function actsStatement(s: string): string {
  const event = `(select 'event:' || concat_ws(':', n.provider, n.provider_account, n.environment) || '/' || e.event_id
    from ${s}inbox_events e join ${s}sources n on n.source_id = e.source_id where e.event_key = `
  const rest = (time: string): string =>
    `($5::text is null or c.actor = $5) and ($6::text is null or c.act = $6)
      and ($7::text[] is null or c.raw_target = any ($7::text[]))
      and ($8::timestamptz is null or c.${time} >= $8::timestamptz) and ($9::timestamptz is null or c.${time} < $9::timestamptz)`
  const stream = (number: number, inner: string, order: string): string =>
    `(select ${number} as stream, l.position, l.act, l.target, l.reason, l.actor, l.database_role, l.acted_at,
        row_number() over (order by ${order}) as place, min(l.acted_at) over (order by ${order}) as merged_at
      from (select c.* from (${inner}) c where ${rest('acted_at')} order by ${order} limit $10) l)`
  const acts = `select a.act_id, a.act_id::text as position, ${actNameSql('a')} as act, a.target as raw_target,
      coalesce(case when a.target like 'event:%' and a.target ~ '^event:[0-9]{1,18}$'
        then ${event} substr(a.target, 7)::bigint) end, a.target) as target,
      a.reason, a.actor, a.database_role, a.acted_at
    from ${s}operator_acts a where ($1::text is null or a.act_id < $1::text::bigint)
      -- A repair is listed from its own table.
      and (a.act <> 'repair apply' or a.act = $6)`
  const bodies = `select r.read_id, r.read_id::text as position, case when r.evidence_id is null then 'read_payload' else 'read_evidence' end as act,
      'event:' || r.event_key as raw_target, coalesce(${event} r.event_key), 'event:' || r.event_key) as target,
      r.reason, r.actor, r.database_role, r.read_at as acted_at
    from ${s}payload_reads r where ($2::text is null or r.read_id < $2::text::bigint)
      and ($12::boolean or not starts_with(r.reason, '${phrases.buyerRead} '))`
  const requests = `select r.read_id, r.read_id::text as position, 'read_operation' as act, 'operation:' || r.operation_id as raw_target,
      'operation:' || r.operation_id as target, r.reason, r.actor, r.database_role, r.read_at as acted_at
    from ${s}operation_reads r where $3::text is null or r.read_id < $3::text::bigint`
  const repairs = `select r.applied_at, r.repair_id, r.applied_at::text || '/' || r.repair_id as position,
      'repair' as act, 'finding:' || r.finding_id as raw_target,
      'finding:' || r.finding_id as target, r.reason, r.actor, r.database_role, r.applied_at as acted_at
    from ${s}repairs r where $4::text is null or (r.applied_at <= $4::text::timestamptz
      and (r.applied_at < $4::text::timestamptz or r.repair_id > $11::uuid))`
  return `select * from (${[
    stream(0, acts, 'act_id desc'),
    stream(1, bodies, 'read_id desc'),
    stream(2, requests, 'read_id desc'),
    stream(3, repairs, 'applied_at desc, repair_id'),
  ].join('\n union all ')}) u order by merged_at desc, stream, place limit $10`
}
