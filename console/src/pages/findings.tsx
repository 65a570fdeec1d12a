/** Findings: where both sides differ, since when, and who answers for it until when. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { isSettled } from '../../../src/base/core/finding-states.ts'
import { noteKinds } from '../api.generated.ts'
import type { ItemOf } from '../api.ts'
import { Id } from '../components/copy-button.tsx'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Page } from '../components/page.tsx'
import { StateBadge, Tag } from '../components/state-badge.tsx'
import { linkTo } from '../links.ts'
import { useUrlQuery } from '../location.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { plainText } from '../words.ts'
import { Verdict } from './overview/verdict.tsx'
import { Reminder } from './unserved/remind.tsx'

type Finding = ItemOf<'GET /findings'>

const filters: readonly Filter[] = [
  {
    kind: 'choice',
    name: 'state',
    label: 'State',
    choices: ['unfinished', 'open', 'repairing', 'dismissed', 'closed'],
  },
  { kind: 'choice', name: 'class', label: 'Type', choices: ['contradiction', 'lag'] },
  { kind: 'text', name: 'kind', label: 'Kind' },
  { kind: 'text', name: 'owner', label: 'Owner' },
  { kind: 'text', name: 'order_id', label: 'Order' },
  { kind: 'text', name: 'account', label: 'Account' },
  { kind: 'flag', name: 'overdue', label: 'Overdue' },
  { kind: 'flag', name: 'repeats', label: 'Every problem of a failing sale' },
]

const columns: readonly Column<Finding>[] = [
  {
    head: 'Problem',
    wide: true,
    cell: (finding) => <span className="wraps">{plainText(finding.title)}</span>,
  },

  {
    head: 'State',
    cell: (finding) => (
      <StateBadge
        quiet
        state={
          finding.state === 'open' && noteKinds.includes(finding.kind) ? 'note' : finding.state
        }
      />
    ),
  },
  {
    head: 'Payment',
    wide: true,
    cell: ({ order_id: order, payment }) =>
      order === null ? (
        <span className="none">—</span>
      ) : (
        <Link to={linkTo('order', { order_id: order })}>
          {payment === null ? (
            <Id of={order} label="order id" copy={false} />
          ) : (
            <span className="wraps">{visibleText(payment)}</span>
          )}
        </Link>
      ),
  },
  { head: 'Account', spare: true, cell: (finding) => visibleText(finding.account ?? '') },
  { head: 'Owner', cell: (finding) => visibleText(finding.owner) },
  { head: 'Since', align: 'end', cell: (finding) => <Moment at={finding.first_seen_at} /> },
  {
    head: 'Due',
    align: 'end',
    cell: (finding) =>
      finding.overdue ? (
        <Tag tone="bad">overdue</Tag>
      ) : finding.state === 'dismissed' && !isSettled(finding.dismissed_until) ? (
        <Reminder at={finding.dismissed_until} />
      ) : (
        <Moment
          at={
            ['closed', 'dismissed'].includes(finding.state) || noteKinds.includes(finding.kind)
              ? null
              : finding.due_at
          }
        />
      ),
  },
]

/** A wrong signing secret or a dispute opens no finding, but an owner looks for it under Problems. */
function Causes(): ReactNode {
  const { data } = useGet('GET /overview', {}, { refresh: 5 })
  return data !== undefined && data.causes.length > 0 && <Verdict overview={data} />
}

/** The page. */
export function FindingsPage(): ReactNode {
  const { values } = useUrlQuery()
  // These filters can ask for a sale's later problem by name.
  const repeats = ['kind', 'class', 'owner', 'order_id'].some((name) => values[name])
  return (
    <Page
      title="Problems"
      lead="What needs attention, and what has been solved. A failing sale counts once."
    >
      <Causes />
      <ListView
        route="GET /findings"
        label="Problems"
        columns={columns}
        filters={filters}
        query={{ repeats }}
        exported="findings"
        keyOf={(finding) => finding.finding_id}
        linkOf={(finding) => linkTo('finding', { finding_id: finding.finding_id })}
        empty={
          <EmptyState title="No recorded problems">
            Reconciliation and rejected events report problems here.
          </EmptyState>
        }
      />
    </Page>
  )
}
