/** Recognizes the late webhook of a sale whose `sale_unhandled` the owner has answered. Its handler must not run. */
import { baseProvider, traitsOf } from '../../base/core/provider-traits.ts'
import { settledUntil } from '../../base/core/finding-states.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import type { InboxEvent } from '../workflow/events/event.ts'
import type { Resolved } from '../workflow/route/resolve-event.ts'
import type { Ledger } from './ledger.ts'

/** Stored as the reason why the problem was closed, and why the event was ignored. */
export const deliveredByHand = 'its sale was delivered by hand'

interface SaleData {
  readonly id?: unknown
  readonly _embedded?: Partial<Record<'refunds' | 'chargebacks', readonly unknown[]>>
}

/** What a `sale_unhandled` for this event would be about. Undefined if there can be none. */
export function reportedSaleOf({ source, eventType, content }: InboxEvent): string | undefined {
  const kinds = traitsOf(baseProvider(source.provider))?.saleEvents ?? {}
  if (!Object.hasOwn(kinds, eventType) || !content.readable) return undefined
  const { id, _embedded: returns } = Object(content.value['data']) as SaleData
  // Mollie announces refunds and chargebacks with the same type.
  return returns?.refunds?.length || returns?.chargebacks?.length
    ? undefined
    : `${kinds[eventType]}:${String(id)}`
}

/** Takes the handler from each such event. A workflow still decides it. Other events need no query. */
export async function withoutAnswered(
  ledger: Ledger,
  schema: string,
  tx: Executor,
  resolved: readonly Resolved[],
): Promise<readonly Resolved[]> {
  const ids = resolved.map((each) => {
    const hasHandler = each.kind === 'plain' || ('companion' in each && each.companion)
    const sale = hasHandler ? reportedSaleOf(each.event) : undefined
    const { provider, account, environment } = each.event.source
    return sale && ledger.findingId('sale_unhandled', `${provider}:${account}:${environment}`, sale)
  })
  if (ids.every((id) => id === undefined)) return resolved
  // A dismissal with a date does not say that the buyer was served, so the owner can still resend the event.
  const answered = await tx.query<{ id: string }>({
    text: `select finding_id::text as id from ${schema}findings
      where finding_id = any ($1::uuid[]) and state <> 'open' and (dismissed_until = $3::timestamptz or closed_because = $2)`,
    values: [ids.filter((id) => id !== undefined), deliveredByHand, settledUntil().toISOString()],
  })
  return resolved.map((each, index): Resolved => {
    if (!answered.some(({ id }) => id === ids[index])) return each
    return 'companion' in each
      ? { ...each, companion: undefined }
      : { kind: 'ignored', event: each.event, reason: deliveredByHand }
  })
}
