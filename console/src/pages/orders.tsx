/** Every order, those opened last first. */
import type { ReactNode } from 'react'
import type { ItemOf } from '../api.ts'
import { Id } from '../components/copy-button.tsx'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Money } from '../components/money.tsx'
import { Page } from '../components/page.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { linkTo } from '../links.ts'
import { visibleText } from '../visible-text.ts'

type Order = ItemOf<'GET /orders'>

const filters: readonly Filter[] = [
  { kind: 'text', name: 'text', label: 'Order', hint: 'begins with' },
  { kind: 'text', name: 'state', label: 'State', hint: 'paid' },
  { kind: 'text', name: 'workflow', label: 'Workflow' },
  { kind: 'text', name: 'customer', label: 'Customer', hint: 'email or id' },
  { kind: 'text', name: 'account', label: 'Account' },
  { kind: 'time', name: 'from', label: 'Opened from' },
  { kind: 'time', name: 'to', label: 'Until' },
]

const columns: readonly Column<Order>[] = [
  {
    head: 'Order',
    wide: true,
    cell: (order) => <Id of={order.order_id} label="order id" copy={false} />,
  },
  {
    head: 'State',
    cell: (order) => (
      <StateBadge
        quiet
        state={order.state}
        tone={order.state === 'failing' ? 'bad' : order.entitles ? 'good' : 'calm'}
      />
    ),
  },
  { head: 'Product', cell: (order) => visibleText(order.product ?? order.workflow) },
  {
    head: 'Customer',
    wide: true,
    cell: ({ customer }) =>
      customer === null ? <span className="none">—</span> : visibleText(customer),
  },
  {
    head: 'Amount',
    align: 'end',
    cell: (order) =>
      order.amount === null && order.expected_amount !== null ? (
        <span className="muted">
          <Money amount={order.expected_amount} currency={order.currency} /> expected
        </span>
      ) : (
        <Money amount={order.amount} currency={order.amount_currency} />
      ),
  },
  { head: 'Account', spare: true, cell: (order) => visibleText(order.account ?? '') },
  { head: 'Changed', align: 'end', spare: true, cell: (order) => <Moment at={order.updated_at} /> },
  { head: 'Opened', align: 'end', cell: (order) => <Moment at={order.opened_at} /> },
]

/** The page. */
export function OrdersPage(): ReactNode {
  return (
    <Page title="Orders" lead="Purchases, subscriptions and grants. A green state grants access.">
      <ListView
        route="GET /orders"
        label="Orders"
        columns={columns}
        filters={filters}
        exported="orders"
        keyOf={(order) => order.order_id}
        linkOf={(order) => linkTo('order', { order_id: order.order_id })}
        empty={
          <EmptyState title="No orders yet">
            An order appears with the first purchase, or when your app calls <code>openOrder</code>.
          </EmptyState>
        }
      />
    </Page>
  )
}
