/** The deadline of an order's open dispute. */
import type { ReactNode } from 'react'
import { Banner } from '../../components/banner.tsx'
import { Moment, useNow } from '../../components/moment.tsx'
import type { OrderRecord } from '../types.ts'

interface BillingDispute {
  readonly id: string
  readonly dueMs?: number
}

/** Billing records each status of a dispute as an effect, and only an open one has a deadline. */
function billingDeadline({ order, effects }: OrderRecord): string | undefined {
  if (order?.workflow.startsWith('billing-') !== true) return undefined
  const disputes = effects.flatMap(({ effect_type: type, data }) =>
    type === 'dispute' ? (data as BillingDispute) : [],
  )
  const latest = new Map(disputes.map(({ id, dueMs }) => [id, dueMs]))
  const deadlines = [...latest.values()].filter((each) => each !== undefined)
  return deadlines.length === 0 ? undefined : new Date(Math.min(...deadlines)).toISOString()
}

export function DisputeDeadline({ record }: { record: OrderRecord }): ReactNode {
  const now = useNow()
  const at = record.app_order?.dispute_due_at ?? billingDeadline(record)
  if (at === undefined) return null
  return (
    <Banner tone="bad">
      <strong>A dispute is open.</strong>{' '}
      {Date.parse(at) > now ? 'Respond at the provider by' : 'The time to respond ended on'}{' '}
      <Moment at={at} show="both" />.
    </Banner>
  )
}
