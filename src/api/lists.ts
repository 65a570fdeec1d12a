/** Everything that is listed: filters, keyset pages, and the same rows as CSV. */
import { z } from 'zod'
import { HookledgerError } from '../core/errors.ts'
import type { Database, Row } from '../postgres/executor.ts'
import { listActs } from '../operator/ledger/acts.ts'
import { listDeliveries } from '../operator/events/deliveries.ts'
import { listEntitlements } from '../operator/customers/entitlements.ts'
import { eventStates } from '../operator/events/event-keys.ts'
import { countEvents, listEvents } from '../operator/events/list.ts'
import { listFindingPage } from '../operator/findings/list.ts'
import type { Page } from '../operator/shared/pager.ts'
import { listDecisions, listEffects, listPayments } from '../operator/ledger/lists.ts'
import { listOperationPage } from '../operator/outbox/list.ts'
import { listOrders } from '../operator/ledger/orders.ts'
import { listRejections } from '../operator/events/rejections.ts'
import { listRuns } from '../operator/findings/runs.ts'
import { search } from '../operator/explain/search.ts'
import { reconciliationStatus } from '../operator/findings/reconciliation.ts'
import { listFailures } from '../operator/events/failures.ts'
import { writeCsv } from '../operator/shared/csv.ts'
import { requireSubject } from '../operator/customers/find-customer.ts'
import { exportCsv, exportNames } from '../operator/ledger/export.ts'
import { csvDownload } from '../operator/shared/csv-download.ts'
import { defineRoute, type ApiRoute } from '../operator/shared/route.ts'
import { pageOf, pageQuery } from '../operator/shared/schemas.ts'
import { sequencedOf } from '../operator/shared/sequenced.ts'
import type { Sequenced } from '../operator/outbox/blocked.ts'
import * as shapes from '../operator/shared/list-shapes.ts'

const { flagFilter: flag, momentFilter: when, textFilter: text } = shapes

/** A list: its filters, its rows, and how a page of it is read. */
interface ListDefinition<Query extends z.ZodObject, Item extends z.ZodType> {
  readonly summary: string
  readonly query: Query
  readonly item: Item
  /** A page has the keys of `item`, in any mood about being read-only. */
  page(db: Database, query: z.output<Query>, sequenced: Sequenced): Promise<Page<unknown>>
}

function list<Query extends z.ZodObject, Item extends z.ZodType>(
  definition: ListDefinition<Query, Item>,
): ListDefinition<z.ZodObject, z.ZodType> {
  return definition as unknown as ListDefinition<z.ZodObject, z.ZodType>
}

const operationStates = [
  'pending',
  'sending',
  'sent',
  'uncertain',
  'dead',
  'canceled',
  'discarded',
] as const

/** By name: the path of the list, and of its export. */
const lists: Readonly<Record<string, ListDefinition<z.ZodObject, z.ZodType>>> = {
  events: list({
    summary: 'List events, newest first.',
    query: pageQuery.extend({
      state: z.enum(eventStates).optional(),
      source: text,
      type: text,
      order_id: text,
      text,
      from: when,
      to: when,
    }),
    item: shapes.listedEvent,
    page: listEvents,
  }),
  deliveries: list({
    summary: 'List accepted deliveries, including duplicates.',
    query: pageQuery.extend({
      verdict: z.enum(['new', 'duplicate']).optional(),
      source: text,
      from: when,
      to: when,
    }),
    item: shapes.listedDelivery,
    page: listDeliveries,
  }),
  rejections: list({
    summary: 'List rejected requests, counted per minute.',
    query: pageQuery.extend({ source: text, reason: text, from: when, to: when }),
    item: shapes.listedRejection,
    page: listRejections,
  }),
  orders: list({
    summary: 'List orders, newest first.',
    query: pageQuery.extend({
      workflow: text,
      state: text,
      subject: text,
      customer: text,
      text,
      from: when,
      to: when,
    }),
    item: shapes.listedOrder,
    page: listOrders,
  }),
  decisions: list({
    summary: 'List decisions and their reasons, newest first.',
    query: pageQuery.extend({ kind: text, order_id: text, workflow: text }),
    item: shapes.listedDecision,
    page: listDecisions,
  }),
  effects: list({
    summary: 'List effects, each with its decision and its number of duplicates.',
    query: pageQuery.extend({ order_id: text, type: text, reference: text, from: when, to: when }),
    item: shapes.listedEffect,
    page: listEffects,
  }),
  payments: list({
    summary: 'List applied and contradicted payments.',
    query: pageQuery.extend({ order_id: text, applied: flag, from: when, to: when }),
    item: shapes.listedPayment,
    page: listPayments,
  }),
  entitlements: list({
    summary: 'List entitlements and their orders, by subject.',
    query: pageQuery.extend({ subject: text, entitlement: text, order_id: text, in_force: flag }),
    item: shapes.listedEntitlement,
    page: listEntitlements,
  }),
  operations: list({
    summary: 'List outbox operations, newest first.',
    query: pageQuery.extend({
      destination: text,
      state: z.enum(['unfinished', ...operationStates]).optional(),
      order_id: text,
    }),
    item: shapes.listedOperation,
    page: listOperationPage,
  }),
  findings: list({
    summary: 'List findings. Open ones are sorted by due date.',
    query: pageQuery.extend({
      state: z.enum(['unfinished', 'open', 'repairing', 'closed', 'dismissed']).optional(),
      class: z.enum(['lag', 'contradiction']).optional(),
      kind: text,
      owner: text,
      order_id: text,
      overdue: flag,
    }),
    item: shapes.listedFinding,
    page: listFindingPage,
  }),
  runs: list({
    summary: 'List reconciliation runs.',
    query: pageQuery.extend({ source: text, state: text }),
    item: shapes.listedRun,
    page: listRuns,
  }),
  acts: list({
    summary: 'List the audit log of operator actions and reads.',
    query: pageQuery.extend({ actor: text, act: text, target: text, from: when, to: when }),
    item: shapes.listedAct,
    page: listActs,
  }),
}

async function* allPages(
  db: Database,
  definition: ListDefinition<z.ZodObject, z.ZodType>,
  query: Readonly<Row>,
  sequenced: Sequenced,
): AsyncGenerator<readonly Row[]> {
  let cursor: string | undefined
  do {
    const page = await definition.page(db, { ...query, limit: 500, cursor }, sequenced)
    yield page.items as readonly Row[]
    cursor = page.next ?? undefined
  } while (cursor !== undefined)
}

/** The columns of a list, in the order of its shape. */
function columnsOf({ item }: ListDefinition<z.ZodObject, z.ZodType>): readonly string[] {
  return Object.keys((item as z.ZodObject).shape)
}

/** The routes. */
export const listRoutes: readonly ApiRoute[] = [
  ...Object.entries(lists).map(([name, { summary, query, item, page }]) =>
    defineRoute({
      method: 'GET',
      path: `/${name}`,
      permission: 'read',
      summary,
      shape: { query, answer: pageOf(item) },
      handle: async ({ db, parts }, { query: given }) =>
        (await page(db, given, sequencedOf(parts))) as never,
    }),
  ),
  ...exportNames.map((name) =>
    defineRoute({
      method: 'GET',
      path: `/export/${name}.csv`,
      permission: 'read',
      summary: `Stream all ${name} as CSV, with the customer.`,
      answers: 'text/csv',
      shape: {
        query: z.strictObject({
          ...lists[name]?.query.omit({ cursor: true, limit: true }).shape,
          from: when,
          to: when,
          customer: text,
        }),
        answer: z.string(),
      },
      handle: async ({ db }, { query }) => {
        if (query.from && query.to && new Date(query.from) >= new Date(query.to))
          throw new HookledgerError('HKL_API_INPUT_INVALID', '"from" must be before "to"')
        const customer = query.customer && (await requireSubject(db, query.customer))
        return csvDownload(name, (write) => exportCsv(db, name, { ...query, customer }, write))
      },
    }),
  ),
  ...Object.entries(lists)
    .filter(([name]) => !exportNames.some((each) => each === name))
    .map(([name, definition]) =>
      defineRoute({
        method: 'GET',
        path: `/export/${name}.csv`,
        permission: 'read',
        summary: `Stream the whole list as CSV. ${definition.summary}`,
        answers: 'text/csv',
        shape: { query: definition.query.omit({ cursor: true, limit: true }), answer: z.string() },
        handle: async ({ db, parts }, { query }) =>
          csvDownload(name, (write) =>
            writeCsv(
              columnsOf(definition),
              allPages(db, definition, query, sequencedOf(parts)),
              write,
            ),
          ),
      }),
    ),
  defineRoute({
    method: 'GET',
    path: '/events/counts',
    permission: 'read',
    summary: 'Count events by state.',
    shape: {
      answer: z.strictObject({
        counts: z.array(z.strictObject({ state: z.enum(eventStates), events: z.number().int() })),
      }),
    },
    handle: async ({ db }) => ({ counts: [...(await countEvents(db))] }),
  }),
  defineRoute({
    method: 'GET',
    path: '/failures',
    permission: 'read',
    summary: 'Group dead and retrying events by error.',
    shape: {
      query: z.strictObject({ since: when }),
      answer: z.strictObject({ items: z.array(shapes.failureGroup), total: z.number().int() }),
    },
    handle: ({ db }, { query: { since } }) =>
      listFailures(db, since === undefined ? undefined : new Date(since)),
  }),
  defineRoute({
    method: 'GET',
    path: '/checkpoints',
    permission: 'read',
    summary: 'List reconciliation checkpoints.',
    shape: { answer: z.strictObject({ items: z.array(shapes.checkpoint) }) },
    handle: async ({ db }) => ({ items: [...(await reconciliationStatus(db)).checkpoints] }),
  }),
  defineRoute({
    method: 'GET',
    path: '/search',
    permission: 'read',
    summary: 'Search by any id or name.',
    shape: {
      query: z.strictObject({ q: z.string().trim().min(1).max(512) }),
      answer: z.strictObject({
        items: z.array(shapes.searchHit),
        /** Present while the customer index is catching up. */
        indexing: z.boolean().optional(),
      }),
    },
    handle: async ({ db }, { query: { q } }) => {
      if (q.includes('\u0000'))
        throw new HookledgerError('HKL_API_INPUT_INVALID', 'q: no id contains NUL')
      return search(db, q)
    },
  }),
]
