/** The two routes of a list: its pages, and all its rows as CSV. */
import { z } from 'zod'
import { formatMoney } from '../../base/core/money.ts'
import type { HookledgerParts } from '../../wiring.ts'
import type { Database, Row } from '../../base/postgres/executor.ts'
import { text, type View } from './columns.ts'
import { csvDownload, writeCsv } from './csv.ts'
import type { Page, PageRequest } from './pager.ts'
import { readRoute, type ApiContext, type ApiRoute } from './route.ts'

export const pageQuery = z.strictObject({
  /** The `next` of the previous page. */
  cursor: z.string().max(1024).optional(),
  limit: z.coerce.number().int().min(1).max(200).default(50),
})

export function pageView<Item extends z.ZodType>(
  item: Item,
): z.ZodObject<{ items: z.ZodArray<Item>; next: z.ZodNullable<z.ZodString> }, z.core.$strict> {
  return z.strictObject({ items: z.array(item), next: text.nullable() })
}

/** The parsed filters of a list, and the page to read. */
export type ListRequest<Filters extends z.ZodRawShape> = z.output<z.ZodObject<Filters>> &
  PageRequest

interface List<Filters extends z.ZodRawShape, Item extends z.ZodObject> {
  readonly name: string
  readonly summary: string
  readonly filters: Filters
  /** Its keys are also the CSV columns, in this order. */
  readonly item: Item
  /** Omits the CSV route, because a finance export with more columns has its path. */
  readonly hasOwnExport?: boolean
  /** Fields that cost a lookup for each row. */
  readonly shown?: {
    /** Set for a list that stays short. Otherwise only its pages have them. */
    readonly isExported?: boolean
    readonly shape: z.ZodRawShape
    read(context: ApiContext, items: readonly NoInfer<View<Item>>[]): Promise<readonly Row[]>
  }
  page(
    db: Database,
    request: ListRequest<Filters>,
    parts: HookledgerParts,
    identity: ApiContext['identity'],
  ): Promise<Page<NoInfer<View<Item>>>>
}

/** A spreadsheet's reader would take the minor units of `amount` for major ones. */
function withDecimal(row: Row): Row {
  const [amount, currency] = [row['amount'], row['amount_currency'] ?? row['currency']]
  if (typeof amount !== 'string' || typeof currency !== 'string') return row
  return { ...row, amount_decimal: formatMoney({ amount: BigInt(amount), currency }).split(' ')[0] }
}

export function defineList<Filters extends z.ZodRawShape, Item extends z.ZodObject>(
  list: List<Filters, Item>,
): ApiRoute[] {
  const { name, summary, item } = list
  const filters: z.ZodRawShape = list.filters
  const hasAmount = 'amount' in item.shape
  const exported = list.shown?.isExported ? list.shown.shape : {}
  const columns = [
    ...Object.keys({ ...item.shape, ...exported }),
    ...(hasAmount ? ['amount_decimal'] : []),
  ]
  const page = ({ db, parts, identity }: ApiContext, query: object): Promise<Page<Row>> =>
    list.page(db, query as ListRequest<Filters>, parts, identity) as Promise<Page<Row>>
  async function withShown(context: ApiContext, items: readonly Row[]): Promise<Row[]> {
    const more = await list.shown?.read(context, items as View<Item>[])
    return items.map((each, at) => ({ ...each, ...more?.[at] }))
  }
  async function* allPages(context: ApiContext, query: object): AsyncGenerator<readonly Row[]> {
    let cursor: string | undefined
    do {
      const { items, next } = await page(context, { ...query, limit: 500, cursor })
      const rows = list.shown?.isExported ? await withShown(context, items) : items
      yield hasAmount ? rows.map(withDecimal) : rows
      cursor = next ?? undefined
    } while (cursor !== undefined)
  }
  return [
    readRoute({
      path: `/${name}`,
      summary,
      shape: {
        query: pageQuery.extend(filters),
        answer: pageView<z.ZodObject>(item.extend(list.shown?.shape ?? {})),
      },
      async handle(context, { query }) {
        const { items, next } = await page(context, query)
        return { items: await withShown(context, items), next }
      },
    }),
    readRoute({
      path: `/export/${name}.csv`,
      summary: `Stream the whole list as CSV. ${summary}`,
      answers: 'text/csv',
      shape: { query: z.strictObject(filters), answer: text },
      handle: (context, { query }) =>
        csvDownload(name.replace('/', '-'), (write) =>
          writeCsv(columns, allPages(context, query), write),
        ),
    }),
  ].slice(0, list.hasOwnExport ? 1 : 2)
}
