/** Dead and retrying events grouped by error, with one action to replay them. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { ItemOf } from '../api.ts'
import { Acts } from '../components/acts.tsx'
import { ConfirmDialog } from '../components/confirm-dialog.tsx'
import type { Column } from '../components/data-table.tsx'
import { FilterBar, useFilterValues, type Filter } from '../components/filters.tsx'
import { ErrorDetails } from '../components/for-developer.tsx'
import { Moment } from '../components/moment.tsx'
import { Count } from '../components/money.tsx'
import { Page } from '../components/page.tsx'
import { Read } from '../components/read.tsx'
import { Rows } from '../components/rows.tsx'
import { countOf } from '../figures.ts'
import { linkTo } from '../links.ts'
import { go } from '../location.ts'
import { useMay } from '../session.tsx'
import { useAct, useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'

type Group = ItemOf<'GET /failures'>

const filters: readonly Filter[] = [{ kind: 'time', name: 'since', label: 'Failed since' }]

const columns: readonly Column<Group>[] = [
  {
    head: 'Error',
    wide: true,
    cell: (group) => <ErrorDetails of={group.example} />,
  },
  {
    head: 'Event types',
    wide: true,
    cell: (group) => <span className="wraps">{visibleText(group.types.join(', '))}</span>,
  },
  { head: 'Dead', align: 'end', cell: (group) => <Count of={group.dead} /> },
  { head: 'Retrying', align: 'end', cell: (group) => <Count of={group.retrying} /> },
  {
    head: 'Buyers',
    cell: ({ error }) => <Link to={linkTo('unserved', {}, { error })}>Who is waiting</Link>,
  },
  { head: 'Oldest', align: 'end', cell: (group) => <Moment at={group.first_received_at} /> },
]

const replayColumn: Column<Group> = {
  head: 'Action',
  cell: ({ error, dead, retrying, settled }) => (
    <Acts
      of={[
        {
          name: 'Replay',
          open: (close) => (
            <ReplayFailed total={dead + retrying} settled={settled} error={error} close={close} />
          ),
        },
      ]}
    />
  ),
}

/** The page. */
export function FailuresPage(): ReactNode {
  const read = useGet('GET /failures', { query: useFilterValues(filters) })
  const total = read.data?.total ?? 0
  const mayOperate = useMay('operate')
  return (
    <Page
      title="Failed events"
      lead="Dead and retrying events, grouped by error. Deploy the fix first, then replay."
      actions={
        <Acts
          of={[
            mayOperate &&
              total > 0 && {
                name: 'Replay all',
                primary: true,
                open: (close) => (
                  <ReplayFailed total={total} settled={read.data?.settled ?? 0} close={close} />
                ),
              },
          ]}
        />
      }
    >
      <FilterBar filters={filters} />
      <Read of={read}>
        {({ items }) => (
          <Rows
            title="Most frequent errors"
            aside={countOf(total, 'event')}
            none="No failed events."
            columns={mayOperate ? [...columns, replayColumn] : columns}
            rows={items}
            keyOf={({ error }) => error}
          />
        )}
      </Read>
    </Page>
  )
}

function ReplayFailed({
  total,
  settled,
  error,
  close,
}: {
  total: number
  settled: number
  error?: string
  close(): void
}): ReactNode {
  const { since } = useFilterValues(filters)
  const [params] = useState(() => ({ bulk_id: crypto.randomUUID() }))
  const [withSettled, setWithSettled] = useState(false)
  const count = withSettled ? total : total - settled
  const plan = useAct('POST /bulk')
  const start = useAct('POST /bulk/{bulk_id}/start')
  return (
    <ConfirmDialog
      title={`Replay ${countOf(count, 'event')}`}
      verb="Replay"
      ready={count > 0}
      close={close}
      act={async ({ reason }) => {
        const filter = {
          ...(since && { failed_since: since }),
          ...(error !== undefined && { error }),
          ...(withSettled && { include_settled: true }),
        }
        const { confirm } =
          plan.data ??
          (await plan.mutateAsync({
            body: {
              ...params,
              act: 'replay',
              reason,
              filter: { states: ['dead', 'delayed'], ...filter },
            },
          }))
        await start.mutateAsync({ params, body: { reason, confirm } })
        go(linkTo('bulk_act', params))
      }}
    >
      <p>
        The events are processed again by the current code. If you have served one of their buyers
        by hand, first follow the advice on that event’s page. “Remind me” does not keep an event
        from running.
      </p>
      {settled > 0 && (
        <label className="choice">
          <input
            type="checkbox"
            checked={withSettled}
            disabled={plan.data !== undefined}
            onChange={({ target }) => setWithSettled(target.checked)}
          />
          <span>
            <strong>Include settled events</strong>
            <br />
            Otherwise this skips {countOf(settled, 'settled event')}, whose work may have been done
            by hand.
          </span>
        </label>
      )}
    </ConfirmDialog>
  )
}
