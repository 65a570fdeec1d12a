/** CSV downloads for finance. */
import type { ReactNode } from 'react'
import { FilterBar, useFilterValues, type Filter } from '../components/filters.tsx'
import { ExportLink } from '../components/list-view.tsx'
import { Page } from '../components/page.tsx'
import { Rows } from '../components/rows.tsx'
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
  return (
    <Page
      title="Exports"
      lead="Every row in the date range, with the customer. Times in the files are UTC."
    >
      <FilterBar filters={filters} />
      <Rows
        title="Files"
        rows={files}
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
