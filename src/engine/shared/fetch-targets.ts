/** What is fetched from a provider, as the table `looked_at` identifies it. */

/** What is looked at: an object of an order, or an event (kind `event`) for whose order something is gathered. */
export interface FetchTarget {
  readonly orderId: string
  readonly sourceId: number
  readonly kind: string
  readonly objectId: string
}

/** Where the look of one event stands, read under the locks. */
export interface FetchState extends FetchTarget {
  /** Whether it is known already that this is looked at. */
  readonly known: boolean
  /** The number of the last request that was (or is being) made. */
  readonly sent: bigint
  /** The number of the newest answer. */
  readonly answered: bigint
  /** The newest number that a decision was made from. */
  readonly applied: bigint
  /** What the event waited for; null where it has not asked, or was decided or deferred since. */
  readonly asked: { readonly wanted: bigint; readonly tries: number } | null
}

/** How often an event asks anew because its answer grew old, before an older one is taken. */
export const maxRefetches = 3

/** One text for each thing that is looked at. */
export function targetKey({ orderId, sourceId, kind, objectId }: FetchTarget): string {
  return JSON.stringify([orderId, sourceId, kind, objectId])
}

/** What is looked at as four columns of values. */
export function targetColumns(looked: readonly FetchTarget[]): (string | number)[][] {
  return [
    looked.map((each) => each.orderId),
    looked.map((each) => each.sourceId),
    looked.map((each) => each.kind),
    looked.map((each) => each.objectId),
  ]
}

/** What is looked at, as a locked row names it. */
export interface TargetRow {
  readonly order_id: string
  readonly source_id: number
  readonly kind: string
  readonly object_id: string
}

/** What a locked row is about. */
export function targetOfRow(row: TargetRow): FetchTarget {
  return {
    orderId: row.order_id,
    sourceId: row.source_id,
    kind: row.kind,
    objectId: row.object_id,
  }
}
