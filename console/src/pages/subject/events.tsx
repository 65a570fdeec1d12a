/** A customer's events with their operations. Ignored ones appear on request. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { Column } from '../../components/data-table.tsx'
import { Moment } from '../../components/moment.tsx'
import { Rows } from '../../components/rows.tsx'
import { StateBadge } from '../../components/state-badge.tsx'
import { linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import type { Customer } from '../types.ts'

type Event = Customer['recent_events'][number]

const operationsColumn: Column<Event> = {
  head: 'Operations',
  wide: true,
  cell: ({ operations }) =>
    operations.map(({ operation_id, destination, state }) => (
      <div key={operation_id} className="wraps">
        <Link to={linkTo('operation', { operation_id })}>{visibleText(destination)}</Link>{' '}
        <StateBadge quiet state={state} />
      </div>
    )),
}

export function CustomerEvents({ events }: { events: readonly Event[] }): ReactNode {
  const [withIgnored, setWithIgnored] = useState(false)
  const shown = events.filter((each) => withIgnored || !each.is_ignored)
  return (
    <Rows
      title="Recent events"
      none="Every event that names this customer was ignored."
      aside={
        events.some((each) => each.is_ignored) && (
          <button
            type="button"
            className="button plain small"
            onClick={() => setWithIgnored(!withIgnored)}
          >
            {withIgnored ? 'Hide' : 'Show'} ignored events
          </button>
        )
      }
      columns={[
        { head: 'Event', cell: (row) => visibleText(row.event_type) },
        { head: 'State', cell: ({ state }) => <StateBadge quiet state={state} /> },
        ...(shown.some(({ operations }) => operations.length > 0) ? [operationsColumn] : []),
        { head: 'Date', align: 'end', cell: ({ at }) => <Moment at={at} show="clock" /> },
      ]}
      rows={shown.toSorted((a, b) => b.at.localeCompare(a.at))}
      keyOf={(row) => row.event_key}
      linkOf={({ source, event_id }) => linkTo('event', { source, event_id })}
    />
  )
}
