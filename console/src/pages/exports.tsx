/** CSV downloads for finance. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { FilterBar, useFilterValues, type Filter } from '../components/filters.tsx'
import { ExportLink } from '../components/list-view.tsx'
import { Page } from '../components/page.tsx'
import { Rows } from '../components/rows.tsx'
import { useSession } from '../session.tsx'
import { sentence } from '../words.ts'

const filters: readonly Filter[] = [
  { kind: 'time', name: 'from', label: 'From' },
  { kind: 'time', name: 'to', label: 'Until' },
]

const files = [
  { list: 'payments', rows: 'Accepted and rejected payments' },
  { list: 'refunds', rows: 'Refunds, including reversed ones' },
  { list: 'entitlements', rows: 'Current and past access, by the time it was granted' },
  { list: 'credits', rows: 'Credits granted, spent and revoked' },
  { list: 'usage', rows: 'Usage by meter and day, with what was sent and invoiced' },
]

/** The page. */
export function ExportsPage(): ReactNode {
  const query = useFilterValues(filters)
  const { is_shop: isShop, unused_pages: unused } = useSession()
  const empty = [isShop && 'credits', isShop && 'usage', unused.includes('grant') && 'entitlements']
  return (
    <Page
      title="Exports"
      lead="Every row in the date range, with the customer. Times in the files are UTC."
    >
      <p className="muted">
        The range applies to the time of recording. For an accountant, download from{' '}
        <Link to="/sales">Sales</Link>, which counts a payment on the day that it was paid. Fees and
        payouts are in your provider’s dashboard, such as Stripe’s balance report.
      </p>
      <FilterBar filters={filters} />
      <Rows
        title="Files"
        rows={files.filter(({ list }) => !empty.includes(list))}
        keyOf={({ list }) => list}
        columns={[
          { head: 'Export', cell: ({ list }) => sentence(list) },
          {
            head: 'Contents',
            wide: true,
            cell: ({ rows }) => <span className="wraps">{rows}</span>,
          },
          { head: 'Download', cell: ({ list }) => <ExportLink list={list} query={query} /> },
        ]}
      />
    </Page>
  )
}
