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
import { useSession } from '../session.tsx'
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

/** The app's own orders grant no access, so their color follows from their state. */
function toneOf({ state, entitles, workflow }: Order): 'bad' | 'warn' | 'good' | 'calm' {
  if (state === 'failing') return 'bad'
  if (workflow !== 'app-orders') return entitles ? 'good' : 'calm'
  if (state === 'held' || state === 'disputed') return 'warn'
  return state === 'paid' ? 'good' : 'calm'
}

const id: Column<Order> = {
  head: 'Order',
  wide: true,
  cell: (order) => <Id of={order.order_id} label="order id" copy={false} />,
}
const state: Column<Order> = {
  head: 'State',
  cell: (order) => <StateBadge quiet state={order.state} tone={toneOf(order)} />,
}
const product: Column<Order> = {
  head: 'Product',
  cell: (order) =>
    visibleText(order.product ?? (order.workflow === 'app-orders' ? '—' : order.workflow)),
}
const customer: Column<Order> = {
  head: 'Customer',
  wide: true,
  cell: (order) =>
    order.customer === null ? <span className="none">—</span> : visibleText(order.customer),
}
const amount: Column<Order> = {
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
}
const account: Column<Order> = {
  head: 'Account',
  spare: true,
  cell: (order) => visibleText(order.account ?? ''),
}
const changed: Column<Order> = {
  head: 'Changed',
  align: 'end',
  spare: true,
  cell: (order) => <Moment at={order.updated_at} />,
}
const opened: Column<Order> = {
  head: 'Opened',
  align: 'end',
  cell: (order) => <Moment at={order.opened_at} />,
}

const columns = [id, state, product, customer, amount, account, changed, opened]

/** The first cell is the row's link, so it shows the id where the buyer is unknown or hidden. */
const shopColumns: readonly Column<Order>[] = [
  {
    ...customer,
    head: 'Buyer',
    cell: (order) => (order.customer === null ? id : customer).cell(order),
  },
  { ...product, head: 'Items', wide: true },
  amount,
  state,
  opened,
  account,
]

/** The page. */
export function OrdersPage(): ReactNode {
  const { is_shop: isShop } = useSession()
  const lead = isShop
    ? 'Your sales, newest first.'
    : 'Purchases, subscriptions and grants. A green state grants access.'
  return (
    <Page title="Orders" lead={lead}>
      <ListView
        route="GET /orders"
        label="Orders"
        columns={isShop ? shopColumns : columns}
        filters={isShop ? filters.filter(({ name }) => name !== 'workflow') : filters}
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
