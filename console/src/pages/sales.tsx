/** Sales and refunds per currency, subscribers per plan and outstanding credits. */
import type { ReactNode } from 'react'
import type { Answer } from '../api.ts'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { FilterBar, useFilterValues, type Filter } from '../components/filters.tsx'
import { ExportLink } from '../components/list-view.tsx'
import { Count } from '../components/money.tsx'
import { Page } from '../components/page.tsx'
import { Read } from '../components/read.tsx'
import { Rows } from '../components/rows.tsx'
import { useSession } from '../session.tsx'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { CurrencySales } from './sales/currency.tsx'

type Standing = Answer<'GET /sales/standing'>

const filters: readonly Filter[] = [
  { kind: 'time', name: 'from', label: 'From' },
  { kind: 'time', name: 'to', label: 'Until' },
]

const planColumns: readonly Column<Standing['plans'][number]>[] = [
  { head: 'Plan', wide: true, cell: ({ plan }) => visibleText(plan ?? 'Not in the catalogue') },
  { head: 'Subscribers', align: 'end', cell: (row) => <Count of={row.subscribers} /> },
  { head: 'In trial', align: 'end', cell: (row) => <Count of={row.trialing} /> },
  { head: 'Not paying', align: 'end', cell: (row) => <Count of={row.not_paying} /> },
]

const creditColumns: readonly Column<Standing['credits'][number]>[] = [
  { head: 'Credit', wide: true, cell: ({ credit }) => visibleText(credit) },
  { head: 'Unspent', align: 'end', cell: (row) => <Count of={row.outstanding} /> },
]

/** The page. */
export function SalesPage(): ReactNode {
  const query = useFilterValues(filters)
  const sales = useGet('GET /sales', { query }, { refresh: 30 })
  const standing = useGet('GET /sales/standing', {}, { refresh: 30 })
  const sellsAccess = !useSession().unused_pages.includes('grant')
  // A period that is too long for the report can still be exported.
  const asked = sales.isError ? { from: query['from'] ?? '', to: query['to'] ?? '' } : sales.data
  const period = asked && { from: asked.from, to: asked.to }
  return (
    <Page
      title="Report of payments"
      lead="Payments by the day they were paid, and refunds, with tax. Fees and lost disputes are not subtracted. The default period is 30 days."
    >
      <FilterBar filters={filters}>
        {period && (
          <>
            <ExportLink
              list="payments"
              query={{ paid_from: period.from, paid_to: period.to, applied: true }}
              label="payments.csv"
            />
            <ExportLink
              list="refunds"
              query={{ refunded_from: period.from, refunded_to: period.to, reversed: false }}
              label="refunds.csv"
            />
            {(sellsAccess || Boolean(standing.data?.credits.length)) &&
              ['credits', 'usage', 'entitlements'].map((list) => (
                <ExportLink key={list} list={list} query={period} label={`${list}.csv`} />
              ))}
          </>
        )}
      </FilterBar>
      <Read of={sales} lines={8}>
        {({ from, to, days }) =>
          days.length === 0 ? (
            <EmptyState title="No sales in this period">
              A sale appears here once its payment is applied.
            </EmptyState>
          ) : (
            [...new Set(days.map(({ currency }) => currency))]
              .sort()
              .map((currency) => (
                <CurrencySales
                  key={currency}
                  {...{ currency, from, to }}
                  days={days.filter((each) => each.currency === currency)}
                />
              ))
          )
        }
      </Read>
      <Read of={standing}>
        {({ plans, credits }) =>
          plans.length + credits.length > 0 && (
            <div className="columns">
              <Rows
                title="Subscribers now"
                columns={planColumns}
                rows={plans}
                keyOf={({ plan }) => plan ?? ''}
              />
              <Rows
                title="Outstanding credits"
                columns={creditColumns}
                rows={credits}
                keyOf={({ credit }) => credit}
              />
            </div>
          )
        }
      </Read>
    </Page>
  )
}
