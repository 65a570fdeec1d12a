/** Stores what was read. Every write can be repeated, and rows are written in key order, because runs may overlap. */
import type { Executor } from '../postgres/executor.ts'
import { storable } from '../postgres/storable-text.ts'
import type { Mark, Sightings } from './stripe-lines.ts'

/**
 * @param isFetched the objects are as Stripe has them now, so their tags replace the stored ones. A list has older
 * copies: an event is a snapshot, and a charge keeps the metadata that its intent had at first.
 */
export async function storeSightings(
  tx: Pick<Executor, 'query'>,
  s: string,
  sourceId: number,
  { lines, marks, claims }: Pick<Sightings, 'lines' | 'marks' | 'claims'>,
  isFetched = false,
): Promise<void> {
  const objects = merged(marks)
  if (objects.length > 0) {
    const tag = (column: string): string =>
      `case when excluded.app is not null and ($3 or o.app is null) then excluded.${column} else o.${column} end`
    const link = (column: string): string => `coalesce(excluded.${column}, o.${column})`
    const next = [
      ...['session', 'invoice', 'event_id', 'is_listed'].map(link),
      ...['app', 'order_ids'].map(tag),
    ]
    await tx.query({
      text: `insert into ${s}takings_objects as o (source_id, object_id, session, invoice, event_id, is_listed, app, order_ids)
        select $1, g.* from jsonb_to_recordset($2::text::jsonb)
          g(object_id text, session text, invoice text, event_id text, is_listed boolean, app text, order_ids text[])
        order by g.object_id
        on conflict (source_id, object_id) do update set (session, invoice, event_id, is_listed, app, order_ids) = (${next.join()})
        where (o.session, o.invoice, o.event_id, o.is_listed, o.app, o.order_ids) is distinct from (${next.join()})`,
      values: [sourceId, storable(JSON.stringify(objects)), isFetched],
    })
  }
  if (claims.length > 0) await compareSubjects(tx, s, sourceId, claims)
  if (lines.length === 0) return
  const byId = new Map<string, object>()
  for (const line of lines) byId.set(line.id, { ...byId.get(line.id), ...withoutEmpty(line) })
  await tx.query({
    text: `insert into ${s}takings_lines as l (source_id, id, kind, payments, subscription, amount, currency, status, occurred_at)
      select $1, g.id, g.kind, g.payments, g.subscription, g.amount, upper(g.currency), g.status, to_timestamp(coalesce(g.at, 0))
      from jsonb_to_recordset($2::text::jsonb)
        g(id text, kind text, payments text[], subscription text, amount bigint, currency text, status text, at bigint)
      where g.at is not null or exists (select from ${s}takings_lines x where x.source_id = $1 and x.id = g.id offset 0)
      order by g.id
      on conflict (source_id, id) do update set payments = coalesce(excluded.payments, l.payments), amount = excluded.amount,
        status = excluded.status, seen_at = case when l.status = excluded.status then l.seen_at else now() end, outcome = null
      where (l.payments, l.amount, l.status) is distinct from (coalesce(excluded.payments, l.payments), excluded.amount, excluded.status)`,
    values: [sourceId, storable(JSON.stringify([...byId.values()]))],
  })
}

/**
 * Stores only whether billing has served another subject than a checkout names. A link, a merge, a move, an
 * erasure, an earlier order or an earlier `billing.subject` can each be the reason for that, and then it is no fault.
 * A later comparison can only withdraw the first.
 */
async function compareSubjects(
  tx: Pick<Executor, 'query'>,
  s: string,
  sourceId: number,
  claims: Sightings['claims'],
): Promise<void> {
  await tx.query({
    text: `update ${s}takings_objects t set has_other_subject = c.differs and coalesce(t.has_other_subject, c.is_unfounded)
      from jsonb_to_recordset($2::text::jsonb) g(session text, subject text, orders text[]) cross join lateral (
        select o.subject <> g.subject and o.subject not like 'erased:%'
            and not exists (select from ${s}subject_merges m where m.from_subject in (g.subject, o.subject) offset 0) as differs,
          o.subject <> g.subject and o.opened_at > now() - interval '2 days'
            and not exists (select from ${s}customer_links x where x.subject = o.subject offset 0)
            and not exists (select from ${s}orders x where x.subject = o.subject and x.order_id <> all (g.orders) offset 0)
            and not exists (select from ${s}ledger_decisions x
              where x.decided_at >= o.opened_at and x.order_id = o.order_id and x.kind = 'moved' offset 0) as is_unfounded
        from ${s}orders o where o.order_id = any (g.orders) and o.subject is not null order by 1 desc limit 1) c
      where (t.source_id, t.object_id) = ($1, g.session) and (t.has_other_subject is null and c.differs or t.has_other_subject and not c.differs)`,
    values: [sourceId, storable(JSON.stringify(claims))],
  })
}

/** One row per object, and none for an object that says nothing. */
function merged(marks: readonly Mark[]): object[] {
  const byId = new Map<string, object>()
  for (const mark of marks)
    byId.set(mark.object_id, { ...byId.get(mark.object_id), ...withoutEmpty(mark) })
  return [...byId.values()].filter((each) => Object.keys(each).length > 1)
}

function withoutEmpty(row: object): object {
  return Object.fromEntries(Object.entries(row).filter(([, value]) => value != null))
}
