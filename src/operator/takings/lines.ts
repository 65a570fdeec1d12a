/** The lines of takings, as lists and `explain` show them. */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { isFinishedSql, isOwnedSql } from '../../engine/inbox/event-failures.ts'
import {
  lineKinds,
  outcomes,
  outcomeSql,
  type TakingsOutcome,
} from '../../monitoring/payments/outcomes.ts'
import { amount, text, time, type View } from '../shared/columns.ts'
import { period, textFilter } from '../shared/inputs.ts'
import type { ListRequest } from '../shared/list.ts'
import { during, readPage, type Page } from '../shared/pager.ts'
import { linesOfSale } from '../../monitoring/payments/sale-lines.ts'

export const takingsLine = z.strictObject({
  source: text,
  account: text.nullable(),
  /** `provider:account:environment`, for a link to the provider. */
  namespace: text,
  kind: z.enum(lineKinds),
  id: text,
  payment: text.nullable(),
  sale: text.nullable(),
  order_id: text.nullable(),
  amount,
  currency: text,
  occurred_at: time,
  outcome: z.enum(outcomes),
  finding_id: text.nullable(),
  /** What a declined sale was for, such as `2 × Mug (price_1)`. Null for a viewer, because a product can name its buyer. */
  bought: text.nullable(),
})
export type TakingsLine = View<typeof takingsLine>

export const lineFilters = {
  kind: z.enum(lineKinds).optional(),
  outcome: z.enum(outcomes).optional(),
  /** The id of a line, or of its payment, checkout or invoice. */
  id: textFilter,
  ...period,
}

export const meanings: Readonly<Record<TakingsOutcome, string>> = {
  reported: 'an open problem names it',
  recorded: 'the ledger has it',
  returned: 'its money went back, or never arrived',
  served: 'its order was fulfilled, billing granted it, or it was delivered by hand',
  dismissed: 'an operator has dismissed its problem, or chosen keep',
  waiting: 'it is pending or a deposit, or was read only a short time ago',
  other_app: "it has another app's tag",
  declined: 'it was paid, but skipped by creates',
  too_early: 'it was paid before Hookledger took over',
  unclaimed: 'neither orders nor billing gets it, so only your own code can have served it',
  unexplained: 'nothing in the ledger explains it, or its sums differ',
}

/**
 * Newest first. An API request filters by the outcome that the last run stored, because judging 20,000 lines takes
 * seconds. The outcome that is shown is always the present one.
 */
export async function listLines(
  db: Database,
  request: ListRequest<typeof lineFilters>,
  withItems = true,
): Promise<Page<TakingsLine>> {
  const s = db.schema
  const verdict = `${s}takings_verdicts v where v.source_id = t.source_id and v.id = t.id offset 0`
  const outcome = request.unbounded
    ? `(select ${outcomeSql} from ${verdict})`
    : `coalesce(t.outcome, 'waiting')`
  const ids = request.id === undefined ? undefined : await linesOfSale(db, request.id)
  return readPage(db, takingsLine, request, {
    table: `${s}takings_lines`,
    keys: { occurred_at: 'timestamptz', source_id: 'bigint', id: 'text' },
    descending: true,
    lookup: {
      [`t.source_id = any (array(select source_id from ${s}takings_accounts)) and t.id = any (?::text[])`]:
        ids,
    },
    indexed: during('t.occurred_at', request),
    scanned: { 't.kind = ?': request.kind, [`${outcome} = ?`]: request.outcome },
    columns: `v.source, v.account, v.kind, v.id, v.payment, v.sale, v.order_id, v.amount::text, v.currency, v.occurred_at,
      ${outcomeSql} as outcome, v.finding_id::text,
      (select concat_ws(':', provider, provider_account, environment) from ${s}sources n where n.source_id = t.source_id) as namespace,
      (select ${withItems ? boughtSql : 'null'} from ${s}creates_answers x where x.source_id = t.source_id and x.object_id = v.sale and x.sale = v.sale) as bought`,
    joins: `cross join lateral (select * from ${verdict}) v`,
  })
}

/** A sale that fails has no order yet, but its events name the one that it will have. */
export async function withFailingOrders(
  db: Database,
  lines: readonly TakingsLine[],
): Promise<readonly TakingsLine[]> {
  const ids = lines.flatMap(({ id, payment, order_id: order }) =>
    order === null ? (payment ?? id) : [],
  )
  if (ids.length === 0) return lines
  const failing = await db.query<Record<'id' | 'order', string>>({
    text: `select id, min(regexp_replace(f.order_id, '^announced:', '')) as "order"
      from ${db.schema}event_failures f, unnest(f.payment_id || f.sale_ids) id
      where id = any ($1::text[]) and ${isOwnedSql('f')} and not ${isFinishedSql(db.schema, 'f.event_key')} group by id`,
    values: [ids],
  })
  const orders = new Map(failing.map(({ id, order }) => [id, order]))
  return lines.map((line) => ({
    ...line,
    order_id: line.order_id ?? orders.get(line.payment ?? line.id) ?? null,
  }))
}

const boughtSql = `(select string_agg(concat(i ->> 'quantity', ' × ', coalesce(i ->> 'name', i ->> 'product', 'an item'), ' (' || (i ->> 'price') || ')'), ', ')
  from jsonb_array_elements(x.items) i)`

/** A sale that `creates` has declined, and that has no order. */
export interface DeclinedSale {
  readonly sale: string
  readonly source: string | null
  readonly account: string | null
  readonly bought: string | null
}

/** It is known at once, whereas its lines appear with the next hourly read. */
export async function findDeclined(db: Database, id: string): Promise<DeclinedSale | undefined> {
  const s = db.schema
  const [found] = await db.query<DeclinedSale>({
    text: `select y.sale, a.source, a.account,
        (select ${boughtSql} from ${s}creates_answers x where (x.source_id, x.object_id, x.sale) = (y.source_id, y.sale, y.sale)) as bought
      from ${s}sources n left join ${s}takings_accounts a using (source_id)
      cross join lateral (select * from ${s}creates_answers y where y.source_id = n.source_id and y.object_id = $1 offset 0) y
      where not exists (select from ${s}creates_answers z where z.source_id = n.source_id and z.object_id = $1 and z.accepted)
        and not exists (select from ${s}orders o where o.order_id = y.sale)
      order by y.answered_at desc limit 1`,
    values: [id],
  })
  return found
}

/** What takings say about an id. */
export interface TakingsStory {
  readonly lines: readonly TakingsLine[]
  readonly declined: Pick<DeclinedSale, 'sale' | 'bought'> | null
}

export async function takingsStory(
  db: Database,
  id: string,
  withItems = true,
): Promise<TakingsStory> {
  // Planning the list takes far longer than this lookup, and most searches are for something else.
  const isListed = (await linesOfSale(db, id)).length > 0
  const lines = isListed ? (await listLines(db, { id, limit: 50 }, withItems)).items : []
  // A declined renewal can have a finding.
  const line = lines.find(({ outcome }) => outcome === 'declined' || outcome === 'reported')
  const found = line || lines.length === 0 ? await findDeclined(db, line?.sale ?? id) : undefined
  return {
    lines,
    declined: found ? { sale: found.sale, bought: withItems ? found.bought : null } : null,
  }
}
