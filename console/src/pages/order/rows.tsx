/** What an order has: payments, entitlements, effects, operations, findings, each with its page. */
import type { ReactNode } from 'react'
import type { Column } from '../../components/data-table.tsx'
import { Moment } from '../../components/moment.tsx'
import { Money } from '../../components/money.tsx'
import { Rows } from '../../components/rows.tsx'
import { StateBadge } from '../../components/state-badge.tsx'
import { quantityText } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import { Effects } from '../event/made.tsx'
import type { OrderRecord } from '../types.ts'

/** The tables; findings only where there are any. */
export function OrderRows({ record }: { record: OrderRecord }): ReactNode {
  return (
    <>
      <div className="columns">
        <Rows
          title="Payments"
          none={
            /^billing-.+-subscription$/.test(record.order?.workflow ?? '')
              ? 'Each payment is a sale of its own. The customer’s page lists them.'
              : 'Nothing was paid.'
          }
          columns={paymentColumns(returned[record.order?.state ?? ''])}
          rows={record.payments}
          keyOf={({ payment_id: id }) => id}
        />
        <Rows
          title="Entitlements"
          none="None."
          columns={entitlementColumns}
          rows={record.entitlements}
          keyOf={({ subject, entitlement }) => `${subject} ${entitlement}`}
          linkOf={({ subject }) => linkTo('subject', { subject })}
        />
        <Effects effects={record.effects} none="Nothing was fulfilled." />
      </div>
      {record.findings.length > 0 && (
        <Rows
          title="Problems"
          columns={findingColumns}
          rows={record.findings}
          keyOf={({ finding_id: id }) => id}
          linkOf={({ finding_id }) => linkTo('finding', { finding_id })}
        />
      )}
    </>
  )
}

/** The order states in which an accepted payment has gone back, or has bought nothing. */
const returned: Readonly<Record<string, string>> = {
  refunded: 'refunded',
  lost: 'charged back',
  held: 'held',
}

const paymentColumns = (gone: string | undefined): Column<OrderRecord['payments'][number]>[] => [
  {
    head: 'Payment',
    wide: true,
    cell: ({ payment_id: id }) => <span className="id-text">{visibleText(id)}</span>,
  },
  {
    head: 'Amount',
    align: 'end',
    cell: ({ amount, currency }) => <Money amount={amount} currency={currency} />,
  },
  {
    head: 'Status',
    cell: ({ applied }) => (
      <StateBadge
        quiet
        state={applied ? (gone ?? 'accepted') : 'rejected'}
        tone={applied && gone === undefined ? 'good' : 'warn'}
      />
    ),
  },
  { head: 'Recorded', align: 'end', cell: (each) => <Moment at={each.recorded_at} /> },
]

const entitlementColumns: readonly Column<OrderRecord['entitlements'][number]>[] = [
  { head: 'Customer', wide: true, cell: ({ subject }) => visibleText(subject) },
  {
    head: 'Entitlement',
    cell: ({ entitlement, quantity }) =>
      `${visibleText(entitlement)}${quantity === null || quantity === '1' ? '' : ` × ${quantityText(quantity)}`}`,
  },
  {
    head: 'Status',
    cell: ({ active, stated }) => (
      <StateBadge
        quiet
        state={active ? 'active' : stated ? 'inactive' : 'revoked'}
        tone={active ? 'good' : 'calm'}
      />
    ),
  },
  { head: 'Until', align: 'end', cell: (each) => <Moment at={each.valid_until} /> },
]

const findingColumns: readonly Column<OrderRecord['findings'][number]>[] = [
  {
    head: 'Problem',
    wide: true,
    cell: ({ title }) => <span className="wraps">{visibleText(title)}</span>,
  },
  { head: 'State', cell: ({ state }) => <StateBadge quiet state={state} /> },
  { head: 'Owner', wide: true, cell: ({ owner }) => visibleText(owner) },
  { head: 'Due', align: 'end', cell: (each) => <Moment at={each.due_at} /> },
]
