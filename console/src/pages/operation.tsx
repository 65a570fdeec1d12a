/** One operation: what it promises, what was tried, what happens next, and what came of it. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import type { Answer } from '../api.ts'
import { Id } from '../components/copy-button.tsx'
import type { Column } from '../components/data-table.tsx'
import { ErrorDetails, Originals } from '../components/for-developer.tsx'
import { Icon } from '../components/icons.tsx'
import { JsonView } from '../components/json-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Facts, Page, Section } from '../components/page.tsx'
import { PaymentLine } from '../components/payment-line.tsx'
import { Read } from '../components/read.tsx'
import { Rows } from '../components/rows.tsx'
import { Banner } from '../components/banner.tsx'
import { OperationState, refusalOf } from '../components/operation-state.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { Story } from '../components/story.tsx'
import { bytesText } from '../figures.ts'
import { linkOf, linkTo } from '../links.ts'
import type { PageProps } from './types.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { plainText, wordsOf } from '../words.ts'
import { OperationActs } from './operation/acts.tsx'

type Record = Answer<'GET /operations/{operation_id}'>
type Operation = Record['operation']

/** The page. */
export function OperationPage({ params }: PageProps): ReactNode {
  const { operation_id: id = '' } = params
  const read = useGet('GET /operations/{operation_id}', { params: { operation_id: id } })
  const operation = read.data?.operation
  return (
    <Page
      title={operation === undefined ? 'Operation' : visibleText(operation.name)}
      kind={
        operation === undefined ? 'Operation' : `Operation to ${visibleText(operation.destination)}`
      }
      facts={operation !== undefined && <OperationState of={operation} quiet={false} />}
      lead={<Id of={id} label="operation id" />}
      actions={
        operation !== undefined && (
          <OperationActs canResend={read.data?.can_resend === true} operation={operation} />
        )
      }
    >
      <Read of={read}>{(data) => <OperationBody record={data} />}</Read>
    </Page>
  )
}

function OperationBody({ record }: { record: Record }): ReactNode {
  const { operation, caused, timeline } = record
  return (
    <>
      <Next operation={operation} />
      {operation.order_id !== null && <PaymentLine order={operation.order_id} />}
      {operation.queued_by !== null && <QueuedBy event={operation.queued_by} />}
      <Rows
        title="Attempts"
        none="No attempts yet."
        columns={attemptColumns}
        rows={attemptsOf(operation)}
        keyOf={({ number, kind }) => `${kind} ${number}`}
      />
      {hasFields(operation.receipt) && (
        <Section title="Receipt">
          <JsonView value={operation.receipt} label="receipt" />
        </Section>
      )}
      {caused.length > 0 && (
        <Rows
          title="Resulting events"
          columns={causedColumns}
          rows={caused}
          keyOf={({ decision_id: decision }) => decision}
          linkOf={({ event_id: event }) => linkTo('search', {}, { q: event })}
        />
      )}
      {timeline.length > 0 && (
        <Story
          label="Timeline of this operation"
          entries={timeline}
          own={{ kind: 'operation', id: operation.operation_id }}
        />
      )}
      <details className="customer-details">
        <summary>Details: keys, times and guarantee</summary>
        <OperationFacts operation={operation} />
      </details>
    </>
  )
}

/** What happens next, and whether somebody has to decide it. */
function Next({ operation }: { operation: Operation }): ReactNode {
  const { next, blocked_by: blocking, last_error: error } = operation
  const refusal = refusalOf(operation)
  if (refusal !== null)
    return (
      <Banner tone="bad">
        <strong>Refused, so it changed nothing:</strong> {visibleText(refusal)}
      </Banner>
    )
  return (
    <div
      className="banner"
      data-tone={next.asks ? 'bad' : operation.state === 'sent' ? 'good' : 'calm'}
    >
      <Icon name={next.asks ? 'alert' : operation.state === 'sent' ? 'check' : 'clock'} />
      <div className="banner-text">
        <strong>{next.asks ? 'Needs attention: ' : ''}</strong>
        {operation.finished_at === null ? plainText(next.text) : 'Finished.'}
        {next.at !== null && (
          <>
            {' '}
            (<Moment at={next.at} />)
          </>
        )}
        {blocking !== null && (
          <>
            {' '}
            Waiting for{' '}
            <Link to={linkTo('operation', { operation_id: blocking.operation_id })}>
              {visibleText(blocking.name)}
            </Link>
            , which is {blocking.state}.
          </>
        )}
        <Originals of={[next.text]} error={error && `Last error: ${error}`} />
      </div>
    </div>
  )
}

function QueuedBy({ event }: { event: NonNullable<Operation['queued_by']> }): ReactNode {
  const { source, event_id, event_type: type } = event
  return (
    <p className="payment-line">
      Queued by the event{' '}
      <Link to={linkTo('event', { source, event_id })}>{visibleText(type)}</Link>.
    </p>
  )
}

function OperationFacts({ operation }: { operation: Operation }): ReactNode {
  const { order_id: order, effect_type: effect, effect_reference: reference } = operation
  return (
    <Section title="Details">
      <Facts
        of={[
          [
            'Order',
            order === null ? null : (
              <Link key="order" to={linkOf('order', order) ?? ''}>
                <span className="id-text">{visibleText(order)}</span>
              </Link>
            ),
          ],
          ['Source', effect === null ? null : visibleText(`${wordsOf(effect)} ${reference ?? ''}`)],
          ['Delivery guarantee', operation.promise_text],
          ['Idempotency key', <Id key="key" of={operation.key} label="key" />],
          ['Key generation', operation.key_generation],
          ['Key expires', <Moment key="until" at={operation.key_until} show="both" />],
          ['Recorded', <Moment key="created" at={operation.created_at} show="both" />],
          ['First attempt', <Moment key="first" at={operation.first_attempt_at} show="both" />],
          ['Uncertain since', <Moment key="since" at={operation.uncertain_since} show="both" />],
          ['Finished', <Moment key="finished" at={operation.finished_at} show="both" />],
          ['Dispatcher', operation.leased_by],
          [
            'Request',
            `${bytesText(operation.request_bytes)}${operation.has_request ? '' : ', no longer kept'}`,
          ],
          [
            'SHA-256',
            <Id key="sha" of={operation.request_sha256} label="SHA-256 of the request" />,
          ],
        ]}
      />
    </Section>
  )
}

type Attempt = Operation['tries'][number]

/** Newest first. The attempt that brought the provider's refusal is stored as sent. */
function attemptsOf(operation: Operation): Attempt[] {
  const sent = refusalOf(operation) === null ? 'sent' : 'refused'
  return operation.tries
    .map((each) => (each.outcome === 'sent' ? { ...each, outcome: sent } : each))
    .toReversed()
}

const attemptColumns: readonly Column<Attempt>[] = [
  {
    head: 'Attempt',
    cell: ({ number, kind }) => (kind === 'call' ? `call ${number}` : `${kind} ${number}`),
  },
  { head: 'Started', cell: (each) => <Moment at={each.started_at} show="clock" /> },
  {
    head: 'Result',
    cell: ({ outcome, late }) => (
      <>
        {outcome === null ? (
          <StateBadge quiet state="no response" tone="warn" />
        ) : (
          <StateBadge quiet state={outcome} />
        )}
        {late && <span className="muted"> too late</span>}
      </>
    ),
  },
  { head: 'Status', align: 'end', cell: ({ status }) => status ?? <span className="none">—</span> },
  {
    head: 'Error',
    wide: true,
    cell: ({ error }) => <ErrorDetails of={error} />,
  },
  { head: 'Key', align: 'end', spare: true, cell: (each) => each.key_generation },
  { head: 'Actor', spare: true, cell: ({ dispatcher }) => visibleText(dispatcher) },
]

const causedColumns: readonly Column<Record['caused'][number]>[] = [
  { head: 'Type', cell: (each) => visibleText(each.event_type) },
  {
    head: 'Event',
    wide: true,
    cell: (each) => <span className="id-text">{visibleText(each.event_id)}</span>,
  },
  { head: 'Processed', cell: ({ kind }) => <StateBadge quiet state={kind} /> },
]

function hasFields(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length > 0
}
