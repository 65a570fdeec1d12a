/** Opens one `unexplained_money` per sale, and closes it when its lines have another outcome. */
import { formatMoney } from '../../base/core/money.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import { sourceKey } from '../../recovery/reconciliation/provider/sources.ts'
import { query, transaction, unsettled, type TakingsRun } from './context.ts'
import { displayNames } from './coverage.ts'
import type { LineToExamine } from './feed.ts'
import { finding, flaws } from './finding-kinds.ts'
import { outcomeSql } from './outcomes.ts'

/** One broken branch can lose every sale, and a hundred findings say that as well as a million. */
const mostPerAccount = 100

export interface Unexplained extends LineToExamine {
  readonly about: string
  readonly sale: string | null
  readonly order_id: string | null
  readonly amount: string
  readonly currency: string
  readonly finding_id: string | null
  /** It is fetched daily, and hourly until its finding opens. */
  readonly is_due: boolean
}

/** The unexplained lines of the sales that have a finding, or for which there is room, oldest first. */
export async function readUnexplained(context: TakingsRun): Promise<Unexplained[]> {
  const { db, owner, findings } = context
  const s = db.schema
  const lines = await query<Unexplained>(db, {
    text: `select v.source_id, v.account, v.kind, v.id, v.about, v.sale, v.payment, v.order_id, v.amount::text, v.currency, v.finding_id::text, v.flaw,
        v.fetched_at is null or v.fetched_at < greatest(t.day_began_at,
          case when v.finding_id is null then now() - least(t.grace, interval '1 hour') else '-infinity' end) as is_due
      from ${s}takings_sources t join ${s}takings_accounts a using (source)
      cross join lateral (select l.id from ${s}takings_lines l where l.source_id = a.source_id and ${unsettled} and l.outcome = 'unexplained'
        order by l.finding_id is null, l.occurred_at, l.id limit ${10 * mostPerAccount}) l
      cross join lateral (select * from ${s}takings_verdicts v where v.source_id = a.source_id and v.id = l.id offset 0) v
      where t.source = $1 and ${outcomeSql} = 'unexplained' order by v.occurred_at, v.id`,
    values: [owner.source],
  })
  if (lines.length === 0) return []
  const open = await query<{ source_id: number; id: string }>(db, {
    text: `select source_id, finding_id::text as id from ${s}findings where kind = 'unexplained_money' and state in ('open', 'repairing')`,
  })
  const taken = new Map<string, Set<string>>()
  for (const [sourceId, own] of Map.groupBy(open, (each) => String(each.source_id)))
    taken.set(sourceId, new Set(own.map(({ id }) => id)))
  return lines.filter((line) => {
    const ids = taken.get(String(line.source_id)) ?? new Set<string>()
    const id = findings.idOf(discrepancyOf(context, [line]))
    if (ids.size < mostPerAccount) taken.set(String(line.source_id), ids.add(id))
    return ids.has(id)
  })
}

/** Opens or updates the finding of each sale, if all its unexplained lines were fetched in this run. */
export async function openFindings(
  context: TakingsRun,
  wasFetched: (line: Unexplained) => boolean,
): Promise<void> {
  const { db, findings, run } = context
  const sales = Map.groupBy(
    await readUnexplained(context),
    (each) => `${each.source_id} ${each.about}`,
  )
  for (const lines of sales.values()) {
    if (!lines.some(wasFetched) || !lines.every((each) => wasFetched(each) || each.finding_id))
      continue
    const found = discrepancyOf(context, lines)
    const opened = await transaction(db, async (tx) => {
      await tx.query({
        text: `update ${db.schema}takings_lines set finding_id = $3::uuid where source_id = $1 and id = any ($2::text[])`,
        values: [found.sourceId, lines.map(({ id }) => id), findings.idOf(found)],
      })
      return findings.found(tx, [found])
    })
    run.count({ opened })
  }
}

/** A line that has not been judged since it changed keeps its finding open, and so does one whose dismissal has just ended. */
export async function closeFindings({ db, findings, owner, run }: TakingsRun): Promise<void> {
  const s = db.schema
  const ended = await query<{ id: string }>(db, {
    text: `select f.finding_id::text as id from ${s}findings f join ${s}takings_accounts a using (source_id), ${s}takings_sources t
      where f.kind = 'unexplained_money' and f.state in ('open', 'repairing') and t.source = $1 and (a.source = $1 or a.source_id = any (t.former_ids))
        and f.finding_id <> all (array(select l.finding_id from ${s}takings_lines l
          where ${unsettled} and l.finding_id is not null and coalesce(l.outcome, 'unexplained') in ('unexplained', 'dismissed')
            -- After a rename, the line under the new name decides.
            and not (l.source_id = any (t.former_ids) and exists (
              select from ${s}takings_lines x where x.source_id = any (t.own_ids) and x.id = l.id offset 0))))`,
    values: [owner.source],
  })
  const resolved = ended.map(({ id }) => ({ id, because: 'its money is explained' }))
  run.count(await findings.write({ resolved }))
}

/** The evidence has only what stays the same, because a change reopens a dismissed finding. */
function discrepancyOf({ run, config }: TakingsRun, lines: readonly Unexplained[]): Discrepancy {
  const first = (lines.find(({ kind }) => kind === 'payment') ?? lines[0]) as Unexplained
  const { source_id: sourceId, account, about, currency } = first
  const known = (column: 'sale' | 'payment' | 'order_id' | 'flaw'): string | null =>
    first[column] ?? lines.find((each) => each[column] !== null)?.[column] ?? null
  const problem = flaws[known('flaw') ?? '']
  const [provider = ''] = displayNames(config, [run.source.name])
  const figures = {
    sale: known('sale'),
    payment: known('payment'),
    order: known('order_id'),
    amount: formatMoney({ amount: BigInt(first.amount), currency }),
    lines: lines.map(({ kind, id }) => `${kind} ${id}`).join(', '),
    source: run.source.name,
    ...(account !== null && { account }),
    ...(provider !== 'Stripe' && { provider }),
    ...(problem !== undefined && { problem }),
  }
  return discrepancy(finding('unexplained_money', `sale:${about}`, figures), {
    source: sourceKey(run.source, account ?? run.source.account),
    sourceId,
    orderId: figures.order,
  })
}
