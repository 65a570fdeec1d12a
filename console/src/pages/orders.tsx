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
import { useUrlQuery } from '../location.ts'
import { buyerText, orderTone } from '../words.ts'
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
  { kind: 'flag', name: 'all', label: 'With subscriptions and grants' },
]

const idOf = (order: Order): ReactNode => <Id of={order.order_id} label="order id" copy={false} />

const columns: readonly Column<Order>[] = [
  // The first cell is the row's link, so it shows the id where the buyer is unknown or hidden.
  {
    head: 'Buyer',
    wide: true,
    cell: (order) =>
      order.customer === null
        ? idOf(order)
        : visibleText(order.address ?? buyerText(order.customer)),
  },
  {
    head: 'Items',
    wide: true,
    cell: ({ product, workflow }) =>
      visibleText(product ?? (/^(app-orders$|billing-)/.test(workflow) ? '—' : workflow)),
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
  {
    head: 'State',
    cell: (order) => <StateBadge quiet state={order.state} tone={orderTone(order)} />,
  },
  { head: 'Opened', align: 'end', cell: (order) => <Moment at={order.opened_at} /> },
  { head: 'Order', wide: true, spare: true, cell: idOf },
  { head: 'Account', spare: true, cell: (order) => visibleText(order.account ?? '') },
]

/** The page. */
export function OrdersPage(): ReactNode {
  const { values } = useUrlQuery()
  // These filters can ask for a subscription or a grant by name.
  const all = ['workflow', 'state', 'text'].some((name) => values[name])
  return (
    <Page
      title="Payments"
      lead="Each purchase and renewal, newest first. Report has the files for your accountant."
    >
      <ListView
        route="GET /orders"
        label="Payments"
        columns={columns}
        filters={filters}
        query={{ all }}
        exported="orders"
        keyOf={(order) => order.order_id}
        linkOf={(order) => linkTo('order', { order_id: order.order_id })}
        empty={
          <EmptyState title="No payments yet">
            A row appears with the first purchase, or when your app calls <code>openOrder</code>.
          </EmptyState>
        }
      />
    </Page>
  )
}
