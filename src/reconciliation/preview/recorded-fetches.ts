/** Whether a fetch that a listed record suggests could show anything new. */
import type { Executor } from '../../postgres/executor.ts'
import { isToldAlready } from '../../inbox/look-events.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import type { ProviderRecord } from '../../workflow/records.ts'
import type { Previewed } from './inputs.ts'

/** True if this version of the record already led to a fetch, or if an unlisted object was fetched before. */
export function isFetchRedundant({ made, look }: Pick<Previewed, 'made' | 'look'>): boolean {
  if (look === null) return false
  return look.isSeen ? isToldAlready(made, look.knowledge) : look.isKnown
}

/** Whether an order has the record's id as a payment, or as what an effect refers to. */
export function knowsRecord(
  order: OrderLedger | undefined,
  record: ProviderRecord | null,
): boolean {
  if (order === undefined || record === null) return false
  return (
    order.effects.some(({ reference }) => reference === record.id) ||
    order.payments.some(({ id }) => id === record.id)
  )
}

/** The fetches that would leave their order as it is. */
export function unchangingFetches<T extends Pick<Previewed, 'look' | 'outcome'>>(
  events: readonly T[],
): T[] {
  return events.filter(({ look, outcome }) => look !== null && outcome?.kind === 'absorbed')
}

export interface FindingsContext {
  readonly tx: Executor
  readonly schema: string
  readonly sourceText: string
  readonly findingId: (kind: string, source: string, about: string) => string
}

/** The fetches that would close an open finding of their order. */
export async function resolvingFetches<T extends Pick<Previewed, 'orderId' | 'outcome'>>(
  { tx, schema, sourceText, findingId }: FindingsContext,
  fetches: readonly T[],
): Promise<ReadonlySet<T>> {
  const settling = fetches.flatMap((each) =>
    (each.outcome?.settles ?? []).map((kind) => ({ each, kind })),
  )
  if (settling.length === 0) return new Set()
  const rows = await tx.query<{ position: number }>({
    text: `select k.position::integer as position from unnest($1::uuid[]) with ordinality as k(id, position)
      where exists (select 1 from ${schema}findings f
        where f.finding_id = k.id and f.state in ('open', 'repairing') offset 0)`,
    repeated: true,
    values: [
      settling.map(({ each, kind }) => findingId(kind, sourceText, `order:${each.orderId}`)),
    ],
  })
  return new Set(rows.flatMap(({ position }) => settling[position - 1]?.each ?? []))
}
