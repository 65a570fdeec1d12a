/** The finding `fetch_overdue`. Its id is derived from the fetch's target, so each target has at most one. */
import type { FailureCode } from '../../../base/core/failure-codes.ts'
import { closedPart, findingId, findingsPart } from '../../ledger/findings.ts'
import type { WritePart } from '../../../base/postgres/write-parts.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import { originOf } from '../../workflow/kinds/operation.ts'
import type { FetchTarget } from '../shared/fetch-targets.ts'
import type { GatherContext } from './context.ts'

interface OverdueFetch {
  readonly target: FetchTarget
  readonly account: string
  readonly attempts: number
  readonly waitingSince: string
  readonly error: string
  readonly errorCode: FailureCode
}

const source = 'gather'

const about = ({ orderId, sourceId, kind, objectId }: FetchTarget): string =>
  `fetch:${sourceId}:${kind}:${objectId}:${orderId}`

export function openOverdue(ctx: GatherContext, fetches: readonly OverdueFetch[]): WritePart[] {
  const found = fetches.map(({ target, account, attempts, waitingSince, error, errorCode }) => ({
    draft: finding('fetch_overdue', about(target), {
      order: target.orderId,
      about: `${target.kind} ${target.objectId}`,
      account,
      attempts,
      waiting_since: waitingSince,
      error,
      origin: originOf(errorCode),
    }),
    source,
    orderId: target.orderId,
    eventKey: null,
  }))
  const part = findingsPart(ctx.db.schema, ctx.installationId, ctx.policy, found)
  return part === null ? [] : [part]
}

export function closeOverdue(
  { db, installationId }: Pick<GatherContext, 'db' | 'installationId'>,
  targets: readonly FetchTarget[],
  because: string,
): WritePart[] {
  const ids = targets.map((each) => findingId(installationId, 'fetch_overdue', source, about(each)))
  const part = closedPart(db.schema, ids, because)
  return part === null ? [] : [part]
}
