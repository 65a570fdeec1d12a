/** Every customer once. */
import type { ReactNode } from 'react'
import type { ItemOf } from '../api.ts'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Page } from '../components/page.tsx'
import { groupedText } from '../figures.ts'
import { linkTo } from '../links.ts'
import { visibleText } from '../visible-text.ts'
import { CustomerTabs } from './entitlements.tsx'
import { PlanStatus } from './subject/account.tsx'

const filters: readonly Filter[] = [
  { kind: 'text', name: 'subject', label: 'Customer', hint: 'begins with' },
  {
    kind: 'choice',
    name: 'status',
    label: 'Status',
    choices: ['active', 'trialing', 'past_due', 'unpaid', 'paused', 'ended'],
  },
]

const shown = (text: string | null): ReactNode =>
  text ? visibleText(text) : <span className="none">—</span>

const columns: readonly Column<ItemOf<'GET /customers'>>[] = [
  {
    head: 'Customer',
    cell: ({ subject }) => <span className="capped">{visibleText(subject)}</span>,
  },
  { head: 'Address', wide: true, cell: ({ address }) => shown(address) },
  {
    head: 'Plan',
    cell: ({ plan, is_free: isFree }) => shown(plan ?? (isFree ? 'Free plan' : null)),
  },
  {
    head: 'Status',
    cell: ({ status }) => (status === null ? shown(null) : <PlanStatus quiet state={status} />),
  },
  {
    head: 'Access',
    spare: true,
    cell: (row) => <span className="capped">{shown(row.entitlements.join(', '))}</span>,
  },
  {
    head: 'Balance',
    align: 'end',
    cell: ({ balances }) =>
      shown(balances.map(({ credit, balance }) => `${groupedText(balance)} ${credit}`).join(', ')),
  },
]

/** The page. */
export function SubjectsPage(): ReactNode {
  return (
    <Page title="Customers" lead="To find a customer by email address or id, use the search box.">
      <CustomerTabs current="subjects" />
      <ListView
        route="GET /customers"
        label="Customers"
        columns={columns}
        filters={filters}
        exported="customers"
        keyOf={({ subject }) => subject}
        linkOf={({ subject }) => linkTo('subject', { subject })}
        empty={
          <EmptyState title="No customers yet">
            A customer appears with their first order, grant or use of credits.
          </EmptyState>
        }
      />
    </Page>
  )
}
