/** The ledger: what was decided, and what effects came of it, each once. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import type { ItemOf } from '../api.ts'
import { Id } from '../components/copy-button.tsx'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Money } from '../components/money.tsx'
import { Page } from '../components/page.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { groupedText } from '../figures.ts'
import { linkTo } from '../links.ts'
import { visibleText } from '../visible-text.ts'
import { wordsOf } from '../words.ts'

const order: Filter = { kind: 'text', name: 'order_id', label: 'Order' }

const dates: readonly Filter[] = [
  { kind: 'time', name: 'from', label: 'From' },
  { kind: 'time', name: 'to', label: 'Until' },
]

function OrderLink({ of }: { of: string | null }): ReactNode {
  if (of === null) return <span className="none">—</span>
  return (
    <Link to={linkTo('order', { order_id: of })}>
      <Id of={of} label="order id" copy={false} />
    </Link>
  )
}

type Effect = ItemOf<'GET /effects'>

const effectColumns: readonly Column<Effect>[] = [
  { head: 'Effect', cell: (effect) => wordsOf(effect.effect_type) },
  {
    head: 'Reference',
    wide: true,
    cell: ({ effect_reference: reference }) =>
      reference === '' ? (
        <span className="none">once</span>
      ) : (
        <Id of={reference} label="reference" copy={false} />
      ),
  },
  { head: 'Order', cell: (effect) => <OrderLink of={effect.order_id} /> },
  {
    head: 'Amount',
    align: 'end',
    cell: (effect) => <Money amount={effect.amount} currency={effect.currency} />,
  },
  { head: 'Decision', align: 'end', spare: true, cell: (effect) => effect.decision_id },
  {
    head: 'Duplicates ignored',
    align: 'end',
    cell: ({ absorbed }) =>
      absorbed === '0' ? <span className="none">—</span> : `${groupedText(absorbed)} ×`,
  },
  { head: 'Recorded', align: 'end', cell: (effect) => <Moment at={effect.recorded_at} /> },
]

export function EffectsPage(): ReactNode {
  return (
    <Page title="Effects" lead="The append-only record of what each order did.">
      <ListView
        route="GET /effects"
        label="Effects"
        columns={effectColumns}
        filters={[
          order,
          { kind: 'text', name: 'type', label: 'Effect', hint: 'license' },
          { kind: 'text', name: 'reference', label: 'Reference', hint: 're_…' },
          ...dates,
        ]}
        exported="effects"
        keyOf={(effect) => `${effect.order_id} ${effect.effect_type} ${effect.effect_reference}`}
        linkOf={(effect) => linkTo('order', { order_id: effect.order_id })}
        empty={
          <EmptyState title="Nothing was fulfilled yet">
            An effect is a fulfillment step, such as issuing a license. It runs once per order and
            reference.
          </EmptyState>
        }
      />
    </Page>
  )
}

type Decision = ItemOf<'GET /decisions'>

const decisionKinds = [
  'fulfilled',
  'moved',
  'reversed',
  'absorbed',
  'skipped',
  'deferred',
  'contradicted',
  'ignored',
  'dead',
  'opened',
  'adopted',
]

const decisionColumns: readonly Column<Decision>[] = [
  { head: 'Decision', cell: (decision) => decision.decision_id },
  { head: 'Kind', cell: (decision) => <StateBadge quiet state={decision.kind} /> },
  { head: 'Order', wide: true, cell: (decision) => <OrderLink of={decision.order_id} /> },
  {
    head: 'From → to',
    cell: ({ from_state: from, to_state: to }) =>
      to === null || from === to ? (
        <span className="none">—</span>
      ) : (
        `${wordsOf(from ?? 'nothing')} → ${wordsOf(to)}`
      ),
  },
  {
    head: 'Source',
    spare: true,
    cell: ({ event_type: type, source, event_id: id }) =>
      type === null || source === null || id === null ? (
        <span className="none">—</span>
      ) : (
        <Link to={linkTo('event', { source, event_id: id })}>{type}</Link>
      ),
  },
  {
    head: 'Reason',
    wide: true,
    cell: ({ reason }) => <span className="wraps">{visibleText(reason)}</span>,
  },
  { head: 'Processed', align: 'end', cell: (decision) => <Moment at={decision.decided_at} /> },
]

export function DecisionsPage(): ReactNode {
  return (
    <Page title="Decisions" lead="The append-only record of what became of each event.">
      <ListView
        route="GET /decisions"
        label="Decisions"
        columns={decisionColumns}
        filters={[
          { kind: 'choice', name: 'kind', label: 'Kind', choices: decisionKinds },
          order,
          { kind: 'text', name: 'workflow', label: 'Workflow' },
        ]}
        exported="decisions"
        keyOf={(decision) => decision.decision_id}
        linkOf={({ order_id: id }) => (id === null ? null : linkTo('order', { order_id: id }))}
        empty={
          <EmptyState title="No decisions yet">
            Every event gets one final decision, with its reason. Decisions are never changed.
          </EmptyState>
        }
      />
    </Page>
  )
}
