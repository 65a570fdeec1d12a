/** One bulk act: what it touches, how far it is, what failed and why; start it, approve it, stop it. */
import { useState } from 'react'
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { isSettled } from '../../../src/base/core/finding-states.ts'
import type { Answer, ItemOf } from '../api.ts'
import { Banner } from '../components/banner.tsx'
import { ConfirmDialog } from '../components/confirm-dialog.tsx'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { JsonView } from '../components/json-view.tsx'
import { ListView } from '../components/list-view.tsx'
import { ErrorDetails } from '../components/for-developer.tsx'
import { Moment } from '../components/moment.tsx'
import { Facts, Loading, Page, Section } from '../components/page.tsx'
import { ProblemBanner } from '../components/problem.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { countOf, groupedText } from '../figures.ts'
import { linkOf } from '../links.ts'
import type { PageProps } from './types.ts'
import { useMay, useSession } from '../session.tsx'
import { useAct, useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { sentence, plainText, wordsOf } from '../words.ts'

type Bulk = Answer<'GET /bulk/{bulk_id}'>
type Item = ItemOf<'GET /bulk/{bulk_id}/items'>

const nouns = {
  replay: 'event',
  retry: 'operation',
  discard: 'operation',
  assign: 'problem',
  dismiss: 'problem',
  repair: 'problem',
}

const columns: readonly Column<Item>[] = [
  { head: '#', align: 'end', cell: (item) => item.number },
  { head: 'Item', wide: true, cell: (item) => <Reference of={item} /> },
  { head: 'Before', spare: true, cell: (item) => wordsOf(item.was) },
  { head: 'Result', cell: (item) => <StateBadge quiet state={item.result ?? item.state} /> },
  {
    head: 'Message',
    wide: true,
    cell: ({ code, message, error }) =>
      (code ?? message ?? error) === null ? (
        <span className="none">—</span>
      ) : (
        <>
          <span className="wraps">{plainText(message ?? '')}</span>
          <ErrorDetails of={code === null ? error : `${code} ${message ?? error ?? ''}`} />
        </>
      ),
  },
  { head: 'Time', align: 'end', cell: (item) => <Moment at={item.answered_at} /> },
]

function Reference({ of: { reference, title, problem } }: { of: Item }): ReactNode {
  const to = reference === null ? null : linkOf(reference.kind, reference.id)
  const text = <span className="wraps">{plainText(problem ?? title)}</span>
  return to === null ? text : <Link to={to}>{text}</Link>
}

/** The page. */
export function BulkActPage({ params }: PageProps): ReactNode {
  const id = params['bulk_id'] ?? ''
  const read = useGet('GET /bulk/{bulk_id}', { params: { bulk_id: id } }, { refresh: 2 })
  const bulk = read.data
  return (
    <Page
      title={
        bulk === undefined
          ? 'Bulk action'
          : `${sentence(bulk.act)} ${countOf(bulk.count, nouns[bulk.act])}`
      }
      kind="Bulk action"
      {...(bulk && { facts: <Outcome of={bulk} />, actions: <Buttons of={bulk} /> })}
    >
      <ProblemBanner problem={read.error} again={() => void read.refetch()} />
      {bulk === undefined ? (
        read.error === null && <Loading />
      ) : (
        <>
          <Progress of={bulk} />
          <Notes of={bulk} />
          <div className="columns">
            <Section title="Plan">
              <Facts
                of={[
                  ['Planned by', visibleText(bulk.actor)],
                  ['Reason', visibleText(bulk.reason)],
                  ['Planned', <Moment key="p" at={bulk.planned_at} show="both" />],
                  ['Started', <Moment key="s" at={bulk.started_at} show="both" />],
                  ['Ended', <Moment key="e" at={bulk.finished_at} show="both" />],
                  ['Approval', approvalText(bulk)],
                ]}
              />
            </Section>
            <Section title="Filter">
              <JsonView
                value={{ filter: bulk.filter, details: shownDetails(bulk) }}
                label="filter"
                open={3}
              />
            </Section>
          </div>
          <Section title="Items" flush>
            <ListView
              route="GET /bulk/{bulk_id}/items"
              label="Items"
              params={{ bulk_id: id }}
              columns={columns}
              filters={[
                {
                  kind: 'choice',
                  name: 'state',
                  label: 'Action status',
                  choices: ['pending', 'done', 'unchanged', 'failed'],
                },
              ]}
              keyOf={(item) => String(item.number)}
              empty={<EmptyState title="No items">Nothing matched the filter.</EmptyState>}
            />
          </Section>
        </>
      )}
    </Page>
  )
}

/** A replay succeeds when its events are processed, not when they are queued. */
function Outcome({ of: { state, results } }: { of: Bulk }): ReactNode {
  if (state !== 'done' || results === null) return <StateBadge state={state} />
  if (results.failed > 0) return <StateBadge state="failed again" tone="bad" />
  if (results.pending > 0) return <StateBadge state="waiting for a worker" tone="busy" />
  if (results.rejected + results.deferred + results.ignored > 0)
    return <StateBadge state="not all processed" tone="warn" />
  return <StateBadge state={state} />
}

/** The date that stands for “settled” is none that the operator chose. */
function shownDetails({ details }: Bulk): Bulk['details'] {
  const { until, ...others } = details
  return typeof until === 'string' && isSettled(until) ? others : details
}

function approvalText(bulk: Bulk): ReactNode {
  if (bulk.approved_by !== null) return `approved by ${visibleText(bulk.approved_by)}`
  return bulk.needs_approval ? 'required' : 'not required'
}

/** What the plan leaves out, and what it does beyond its items. */
function Notes({ of: { details } }: { of: Bulk }): ReactNode {
  const {
    until,
    skipped_settled: settled,
    skipped_conditions: conditions,
    skipped_unserved: unserved,
    releases,
  } = details
  const notes = [
    typeof until === 'string' &&
      isSettled(until) &&
      'This settles each problem, which reopens only if its evidence changes.',
    typeof settled === 'number' &&
      `This skips ${countOf(settled, 'settled event')}. “Include settled events” replays those too.`,
    typeof conditions === 'number' &&
      `This skips ${countOf(conditions, 'problem')} about a condition, which needs a date.`,
    Array.isArray(releases) &&
      `This releases ${countOf(releases.length, 'held sale')}, which the next reconciliation fulfills: ${visibleText(releases.join(', '))}.`,
    typeof unserved === 'number' &&
      `This skips ${countOf(unserved, 'problem')} of unserved sales, which need an answer or a reminder within 31 days.`,
  ].filter(Boolean)
  if (notes.length === 0) return null
  return (
    <Banner tone="warn">
      <span className="wraps">{notes.join(' ')}</span>
    </Banner>
  )
}

function Progress({ of: bulk }: { of: Bulk }): ReactNode {
  const ended = bulk.count - bulk.pending
  const { done, unchanged, failed, results } = bulk
  const counts = Object.entries(results ?? { done, unchanged, failed }).filter(
    ([, count]) => count > 0,
  )
  return (
    <div className="bulk-progress">
      <progress max={Math.max(1, bulk.count)} value={ended} aria-label="Progress" />
      <p role="status">
        {groupedText(ended)} of {groupedText(bulk.count)}:{' '}
        {counts.map(([name, count]) => `${groupedText(count)} ${name}`).join(', ') || 'not started'}
      </p>
    </div>
  )
}

type Choice = 'start' | 'approve' | 'reject' | 'cancel'

const words: Readonly<Record<Choice, { readonly verb: string; readonly says: string }>> = {
  start: { verb: 'Start', says: 'Each item is processed and logged separately.' },
  approve: { verb: 'Approve', says: 'The action starts as soon as you approve it.' },
  reject: { verb: 'Reject', says: 'The action will not run.' },
  cancel: { verb: 'Cancel', says: 'Completed items are kept. The rest are skipped.' },
}

function Buttons({ of: bulk }: { of: Bulk }): ReactNode {
  const [chosen, setChosen] = useState<Choice | null>(null)
  const session = useSession()
  const mayOperate = useMay('operate')
  const mayApprove = useMay('approve') && session.actor !== bulk.actor
  const offered: readonly Choice[] = [
    // whoever plans starts
    ...(mayOperate && bulk.state === 'planned' && session.actor === bulk.actor
      ? (['start'] as const)
      : []),
    ...(mayApprove && bulk.state === 'waiting_approval' ? (['approve', 'reject'] as const) : []),
    ...(mayOperate && ['planned', 'waiting_approval', 'running'].includes(bulk.state)
      ? (['cancel'] as const)
      : []),
  ]
  return (
    <>
      {offered.map((each) => (
        <button
          key={each}
          type="button"
          className={each === 'start' || each === 'approve' ? 'button primary' : 'button'}
          onClick={() => setChosen(each)}
        >
          {words[each].verb}
        </button>
      ))}
      {chosen !== null && <Confirm of={bulk} choice={chosen} close={() => setChosen(null)} />}
    </>
  )
}

function Confirm({
  of: bulk,
  choice,
  close,
}: {
  of: Bulk
  choice: Choice
  close(): void
}): ReactNode {
  const start = useAct('POST /bulk/{bulk_id}/start')
  const approve = useAct('POST /bulk/{bulk_id}/approve')
  const reject = useAct('POST /bulk/{bulk_id}/reject')
  const cancel = useAct('POST /bulk/{bulk_id}/cancel')
  const moves = choice === 'start' || choice === 'approve'
  const params = { bulk_id: bulk.bulk_id }
  return (
    <ConfirmDialog
      title={`${words[choice].verb}: ${bulk.act} ${countOf(bulk.count, nouns[bulk.act])}`}
      verb={`${words[choice].verb} action`}
      dangerous={moves}
      {...(moves && { typed: bulk.confirm })}
      close={close}
      act={async ({ reason, confirm }) => {
        if (choice === 'start') await start.mutateAsync({ params, body: { reason, confirm } })
        else if (choice === 'approve')
          await approve.mutateAsync({ params, body: { reason, confirm } })
        else if (choice === 'reject') await reject.mutateAsync({ params, body: { reason } })
        else await cancel.mutateAsync({ params, body: { reason } })
      }}
    >
      <p>{words[choice].says}</p>
      {moves && <Notes of={bulk} />}
    </ConfirmDialog>
  )
}
