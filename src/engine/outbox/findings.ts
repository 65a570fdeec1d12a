/** Findings about operations. The id derives from the operation, so a repeat updates one row. */
import { closedPart, findingId, findingsPart, type FindingsContext } from '../ledger/findings.ts'
import type { WritePart } from '../../base/postgres/write-parts.ts'
import { finding } from '../workflow/finding-kinds.ts'

const source = 'outbox'
const kinds = ['operation_dead', 'operation_uncertain'] as const

/** A problem with one operation. */
export interface OperationFinding {
  readonly kind: (typeof kinds)[number]
  readonly operationId: string
  readonly orderId: string | null
  /** Destination, status and attempts. Never a body. */
  readonly figures: Readonly<Record<string, string | number | boolean | null>>
}

/** Builds the writes that open `found` and close all findings of the `settled` operations. */
export function findingParts(
  { db, installationId, policy }: FindingsContext,
  found: readonly OperationFinding[],
  settled: readonly string[],
): WritePart[] {
  const opened = found.map(({ kind, operationId, orderId, figures }) => ({
    draft: finding(kind, `operation:${operationId}`, figures),
    source,
    orderId,
    eventKey: null,
  }))
  const closed = settled.flatMap((id) =>
    kinds.map((kind) => findingId(installationId, kind, source, `operation:${id}`)),
  )
  return [
    findingsPart(db.schema, installationId, policy, opened),
    closedPart(db.schema, closed),
  ].filter((part) => part !== null)
}
