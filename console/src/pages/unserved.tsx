/** The paid sales that are not served, oldest first, each with the buttons that end it. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Money } from '../components/money.tsx'
import { Page } from '../components/page.tsx'
import { linkOf, linkTo } from '../links.ts'
import { useUrlQuery } from '../location.ts'
import { useMay } from '../session.tsx'
import { visibleText } from '../visible-text.ts'
import type { UnservedSale } from './types.ts'
import { SaleButtons, SaleDialogs } from './unserved/buttons.tsx'
import { Reminder } from './unserved/remind.tsx'
import { buyerOf, causeNames } from './unserved/words.ts'

const filters: readonly Filter[] = [
  {
    kind: 'choice',
    name: 'cause',
    label: 'Cause',
    choices: Object.entries(causeNames).map(([value, text]) => ({ value, text })),
  },
]

const columns: readonly Column<UnservedSale>[] = [
  { head: 'Buyer', cell: (sale) => <Capped text={buyerOf(sale)} /> },
  { head: 'Product', cell: ({ product }) => <Capped text={product ?? '—'} /> },
  { head: 'Amount', align: 'end', cell: (sale) => <Money {...sale} /> },
  { head: 'Since', align: 'end', cell: ({ since }) => <Moment at={since} /> },
  {
    head: 'Cause',
    wide: true,
    cell: (sale) => (
      <span className="wraps">
        {sale.why} <Reminder at={sale.remind_at} />
      </span>
    ),
  },
]

const actionColumn: Column<UnservedSale> = {
  head: 'Action',
  cell: (sale) => (
    <span className="line-actions sale-actions">
      <SaleButtons sale={sale} />
    </span>
  ),
}

function Capped({ text }: { text: string }): ReactNode {
  return (
    <span className="capped" title={visibleText(text)}>
      {visibleText(text)}
    </span>
  )
}

function pageOf({ order_id: order, event }: UnservedSale): string | null {
  return order === null ? event && linkOf(event.kind, event.id) : linkOf('order', order)
}

/** The page. A link from a failure gives it an `error`, which is too technical for a field. */
export function UnservedPage(): ReactNode {
  const { error } = useUrlQuery().values
  const mayOperate = useMay('operate')
  return (
    <Page
      title="Waiting buyers"
      lead="Each paid sale stays here until it is delivered or refunded, also if it has a reminder."
    >
      {error && (
        <p className="muted">
          These sales fail with one error. <Link to={linkTo('failures')}>Show the errors</Link>, or{' '}
          <Link to={linkTo('unserved')}>all waiting buyers</Link>.
        </p>
      )}
      <SaleDialogs>
        <ListView
          route="GET /unserved"
          label="Waiting buyers"
          columns={mayOperate ? [...columns, actionColumn] : columns}
          filters={filters}
          query={error ? { error } : {}}
          exported="unserved"
          keyOf={({ id }) => id}
          linkOf={pageOf}
          empty={
            <EmptyState
              title={error ? 'No sale waits because of this error' : 'No sale is waiting'}
            >
              A sale appears here if it is held, fails, or names an unknown price or no user.
            </EmptyState>
          }
        />
      </SaleDialogs>
    </Page>
  )
}
