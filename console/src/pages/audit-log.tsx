/** What people did and looked at: who, what, to what, why, when. Nothing here can be changed or taken away. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { commandOf } from '../../../src/base/core/labels.ts'
import type { ItemOf } from '../api.ts'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Page } from '../components/page.tsx'
import { linkOf, linkTo } from '../links.ts'
import { visibleText } from '../visible-text.ts'
import { wordsOf } from '../words.ts'

type Act = ItemOf<'GET /acts'>

const filters: readonly Filter[] = [
  { kind: 'text', name: 'actor', label: 'User' },
  { kind: 'text', name: 'act', label: 'Action', hint: 'replay' },
  { kind: 'text', name: 'target', label: 'Target', hint: 'order:42' },
  { kind: 'time', name: 'from', label: 'From' },
  { kind: 'time', name: 'to', label: 'Until' },
  { kind: 'flag', name: 'buyer_views', label: 'Include views of buyers' },
]

/** The answers about a sale, by the names of their buttons. */
const answerNames = new Map([
  ['takings delivered', 'Already delivered'],
  ['takings delivered --undo', 'Answer undone'],
  ['findings dismiss --refunded', 'Already refunded'],
])

const columns: readonly Column<Act>[] = [
  { head: 'Time', cell: (act) => <Moment at={act.acted_at} show="clock" /> },
  { head: 'User', cell: (act) => visibleText(act.actor) },
  { head: 'Action', cell: (act) => answerNames.get(act.act) ?? wordsOf(commandOf(act.act)) },
  { head: 'Target', cell: (act) => <Target of={act} /> },
  {
    head: 'Reason',
    wide: true,
    cell: (act) => <span className="wraps">{visibleText(act.reason)}</span>,
  },
]

/** `order:42` as a link to the order. An answer has the provider's id of its sale, which only a search resolves. */
function Target({ of: { act, target: of } }: { of: Act }): ReactNode {
  const [, kind = '', id = ''] = /^(\w+):(.*)$/s.exec(of) ?? []
  const to = answerNames.has(act) ? linkTo('search', {}, { q: id }) : linkOf(kind, id)
  const text = <span className="id-text">{visibleText(of)}</span>
  return to === null ? text : <Link to={to}>{text}</Link>
}

/** The page. */
export function AuditLogPage(): ReactNode {
  return (
    <Page title="Audit log" lead="Every manual action and payload view, with its actor and reason.">
      <ListView
        route="GET /acts"
        label="Actions"
        columns={columns}
        filters={filters}
        query={{ buyer_views: false }}
        exported="acts"
        keyOf={(act) => act.act_id}
        empty={
          <EmptyState title="No actions yet">
            Replays, repairs, grants and payload views are recorded here permanently.
          </EmptyState>
        }
      />
    </Page>
  )
}
