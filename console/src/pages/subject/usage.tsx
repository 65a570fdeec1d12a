/** The customer's usage in the current period, by day, and how much of it the provider has. */
import type { ReactNode } from 'react'
import { Chart } from '../../components/chart.tsx'
import type { Column } from '../../components/data-table.tsx'
import { Day, Moment } from '../../components/moment.tsx'
import { Count } from '../../components/money.tsx'
import { Section } from '../../components/page.tsx'
import { Rows } from '../../components/rows.tsx'
import { StateBadge } from '../../components/state-badge.tsx'
import { groupedText } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import type { Customer } from '../types.ts'

type Period = Customer['usage'][number]
type Batch = Period['batches'][number] & Pick<Period, 'meter'>

/** Shows nothing for a customer who has no usage and no metered subscription. */
export function Usage({ periods }: { periods: readonly Period[] }): ReactNode {
  const earlier = periods.filter(({ is_current: isCurrent }) => !isCurrent)
  const batches = periods
    .flatMap(({ meter, batches: own }) => own.map((batch) => ({ ...batch, meter })))
    .sort((one, other) => other.reported_at.localeCompare(one.reported_at))
  return (
    <>
      {periods.map((each) => each.is_current && <Current key={each.period_id} period={each} />)}
      {batches.length > 0 && (
        <Rows
          title="Latest usage batches"
          columns={batchColumns}
          rows={batches.slice(0, 10)}
          keyOf={({ operation_id: id }) => id}
          linkOf={({ operation_id: id }) => linkTo('operation', { operation_id: id })}
        />
      )}
      {earlier.length > 0 && (
        <Rows
          title="Earlier usage"
          columns={periodColumns}
          rows={earlier}
          keyOf={({ period_id: id }) => id}
        />
      )}
    </>
  )
}

function Current({ period }: { period: Period }): ReactNode {
  const { used, billable, sent, withheld, days } = period
  const meter = visibleText(period.meter)
  const waiting = Number(billable) - Number(sent)
  const free = Number(used) - Number(billable) - Number(withheld)
  return (
    <Section title={`Usage of ${meter}`}>
      <div className="plan">
        <div>
          <p className="plan-name">
            <Count of={used} /> {meter}
          </p>
          <p>
            <Day at={period.period_start} /> to <Day at={period.period_end} />
          </p>
          {billable !== '0' && (
            <p>
              {groupedText(sent)} sent to the provider
              {waiting > 0 && `, ${groupedText(waiting)} waiting to be sent`}
            </p>
          )}
          {withheld !== '0' && <p>{groupedText(withheld)} withheld, and not billed</p>}
          {free > 0 && (
            <p>
              {groupedText(free)} not billed:{' '}
              {period.order_id === null ? 'no subscription has this meter' : 'used in the trial'}
            </p>
          )}
        </div>
      </div>
      {used !== '0' && (
        <Chart
          label={`Usage of ${meter} by day`}
          days
          times={days.map(({ day }) => Date.parse(day))}
          series={[{ name: 'Used', tone: 'accent', values: days.map((each) => Number(each.used)) }]}
        />
      )}
    </Section>
  )
}

const batchColumns: readonly Column<Batch>[] = [
  { head: 'Meter', wide: true, cell: ({ meter }) => visibleText(meter) },
  { head: 'Units', align: 'end', cell: ({ amount }) => groupedText(amount) },
  { head: 'State', cell: ({ state }) => <StateBadge quiet state={state} /> },
  { head: 'Used until', align: 'end', cell: ({ reported_at: at }) => <Moment at={at} /> },
]

const periodColumns: readonly Column<Period>[] = [
  { head: 'Meter', wide: true, cell: ({ meter }) => visibleText(meter) },
  { head: 'From', cell: ({ period_start: at }) => <Day at={at} /> },
  { head: 'Until', cell: ({ period_end: at }) => <Day at={at} /> },
  { head: 'Used', align: 'end', cell: ({ used }) => groupedText(used) },
  { head: 'Sent', align: 'end', cell: ({ sent }) => groupedText(sent) },
  {
    head: 'Invoiced',
    align: 'end',
    cell: ({ invoiced }) => (invoiced === null ? '—' : groupedText(invoiced)),
  },
]
