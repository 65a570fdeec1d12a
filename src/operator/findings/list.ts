/** The lists of findings and of reconciliation runs. */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { purchaseView, readPurchases } from '../orders/purchases.ts'
import { flagFilter, textFilter } from '../shared/inputs.ts'
import { defineList } from '../shared/list.ts'
import { readPage, type Page, type PageRequest } from '../shared/pager.ts'
import {
  findingAccountSql,
  findingColumns,
  findingJoins,
  findingView,
  findingWords,
  type FindingView,
} from './findings.ts'
import { withPresentTitles } from './present-words.ts'
import { runColumns, runView } from './reconciliation.ts'
import { isSymptomSql } from '../../monitoring/health/signals/findings.ts'
import { isAlarmSql } from '../../monitoring/registry/finding-kinds.ts'

export const findingList = defineList({
  name: 'findings',
  summary: 'List findings. Open ones are sorted by due date.',
  filters: {
    state: z.enum(['unfinished', 'open', 'repairing', 'closed', 'dismissed']).optional(),
    class: z.enum(['lag', 'contradiction']).optional(),
    kind: textFilter,
    owner: textFilter,
    order_id: textFilter,
    overdue: flagFilter,
    account: textFilter,
    /** False lists only the first open problem of a sale that fails. Default: true. */
    repeats: flagFilter,
  },
  item: findingView,
  shown: {
    isExported: true,
    shape: { payment: purchaseView.shape.line },
    async read({ db, parts, identity }, items) {
      const ids = items.flatMap((each) => each.order_id ?? [])
      const purchaseOf = await readPurchases(db, parts.config.orders, ids, identity)
      const titled = await withPresentTitles(db, parts.config, items)
      return titled.map((each) => ({ ...each, payment: purchaseOf(each.order_id).line }))
    },
  },
  page(db, { state, order_id: orderId, ...request }) {
    const unfinished = state === 'unfinished' || request.overdue === true
    const states = state === undefined || state === 'unfinished' ? [] : [state]
    return readFindings(db, { ...request, orderId, states }, unfinished)
  },
})

/** Which findings to list. */
export interface FindingFilter {
  /** States; empty means all of them. */
  readonly states?: readonly string[]
  readonly kind?: string | undefined
  readonly class?: string | undefined
  readonly owner?: string | undefined
  readonly orderId?: string | undefined
  readonly account?: string | undefined
  readonly overdue?: boolean | undefined
  readonly repeats?: boolean | undefined
  readonly limit: number
}

/** Lists matching findings by due date, however many must be scanned. */
export async function listFindings(
  db: Database,
  filter: FindingFilter,
): Promise<readonly FindingView[]> {
  return (await readFindings(db, { ...filter, unbounded: true })).items
}

/** Each failing event of a sale has a problem, and so does the payment that none of them can record. */
function isRepeatSql(s: string): string {
  return `(t.state = 'open' and (${isSymptomSql(s, 't')} or t.kind = 'dead_event' and exists (
    select from ${s}findings earlier where earlier.order_id = t.order_id and earlier.kind = 'dead_event' and earlier.state = 'open'
      and (earlier.due_at, earlier.finding_id) < (t.due_at, t.finding_id) offset 0)))`
}

function readFindings(
  db: Database,
  filter: FindingFilter & PageRequest,
  unfinished = filter.overdue === true,
): Promise<Page<FindingView>> {
  // Only unfinished findings have an index by due date, so a bounded page of others is newest first.
  const byDueDate = unfinished || filter.unbounded === true
  return readPage(db, findingView, filter, {
    table: `${db.schema}findings`,
    keys: { [byDueDate ? 'due_at' : 'first_seen_at']: 'timestamptz', finding_id: 'uuid' },
    descending: !byDueDate,
    lookup: { 't.order_id = ?': filter.orderId },
    indexed: {
      [`t.state in ('open', 'repairing')`]: unfinished || undefined,
      [`t.due_at < now() and ${isAlarmSql('t.kind')}`]: filter.overdue || undefined,
    },
    scanned: {
      't.state = any (?::text[])': filter.states?.length ? filter.states : undefined,
      't.class = ?': filter.class,
      't.kind = ?': filter.kind,
      't.owner = ?': filter.owner,
      [`${findingAccountSql(db.schema)} = ?`]: filter.account,
      [`not ${isRepeatSql(db.schema)}`]: filter.repeats === false || undefined,
    },
    columns: findingColumns,
    computed: findingWords,
    joins: findingJoins(db.schema),
  })
}

export const runList = defineList({
  name: 'runs',
  summary: 'List reconciliation runs.',
  filters: { source: textFilter, state: textFilter },
  item: runView,
  page: (db, filter) =>
    readPage(db, runView, filter, {
      table: `${db.schema}reconciliation_runs`,
      keys: { started_at: 'timestamptz', run_id: 'uuid' },
      descending: true,
      scanned: { 't.source = ?': filter.source, 't.state = ?': filter.state },
      columns: runColumns,
    }),
})
