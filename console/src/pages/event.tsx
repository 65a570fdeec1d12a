/** One event: what it is, what was decided of it and why, how often it came, and all that it made happen. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { Id } from '../components/copy-button.tsx'
import { Moment } from '../components/moment.tsx'
import { Facts, Page, Section } from '../components/page.tsx'
import { PaymentLine } from '../components/payment-line.tsx'
import { Read } from '../components/read.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { Story } from '../components/story.tsx'
import { bytesText } from '../figures.ts'
import { linkOf, linkTo } from '../links.ts'
import type { PageProps } from './types.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { EventActs, orderOf } from './event/acts.tsx'
import { Decisions } from './event/decisions.tsx'
import { Deliveries } from './event/deliveries.tsx'
import { Effects, Operations } from './event/made.tsx'
import { EventNow } from './event/now.tsx'
import type { EventRecord } from './types.ts'

/** The page. */
export function EventPage({ params }: PageProps): ReactNode {
  const { source = '', event_id = '' } = params
  const read = useGet('GET /events/{source}/{event_id}', { params: { source, event_id } })
  const record = read.data
  const type = record?.event.event_type ?? event_id
  return (
    <Page
      title={visibleText(type)}
      kind={`Event of ${visibleText(source)}`}
      facts={record !== undefined && <StateBadge state={record.event.state} />}
      lead={<Id of={event_id} label="event id" />}
      actions={record !== undefined && <EventActs record={record} />}
    >
      <Read of={read}>{(record) => <EventBody record={record} />}</Read>
    </Page>
  )
}

function EventBody({ record }: { record: EventRecord }): ReactNode {
  const { decisions, deliveries, effects, operations, timeline } = record
  const order = orderOf(record)
  return (
    <>
      {order !== null && <PaymentLine order={order} />}
      <EventNow record={record} />
      <Operations operations={operations} />
      <Story
        label="Timeline of this event"
        entries={timeline}
        own={{ kind: 'event', id: `${record.event.source}/${record.event.event_id}` }}
      />
      <details className="customer-details">
        <summary>Details: decisions, effects and deliveries</summary>
        <EventFacts record={record} />
        {decisions.length > 0 && <Decisions decisions={decisions} />}
        {effects.length > 0 && <Effects effects={effects} none="" />}
        <Deliveries deliveries={deliveries} total={record.event.deliveries} />
      </details>
    </>
  )
}

function EventFacts({ record }: { record: EventRecord }): ReactNode {
  const { event, head, caused_by: cause } = record
  return (
    <Section title="Details">
      <Facts
        of={[
          ['Order', head.order_id === null ? null : <OrderLink key="order" id={head.order_id} />],
          ['Received', <Moment key="received" at={event.received_at} show="both" />],
          ['Occurred', <Moment key="occurred" at={event.occurred_at} show="both" />],
          ['Received through', event.via],
          [
            'Delivered',
            event.deliveries < 2
              ? ['not by a webhook', 'once'][event.deliveries]
              : `${event.deliveries} times`,
          ],
          ['Attempts', event.attempts],
          ['API version', head.api_version],
          ['Body', `${bytesText(head.body_bytes)}${head.has_body ? '' : ', no longer kept'}`],
          ['SHA-256', <Id key="sha" of={head.body_sha256} label="SHA-256 of the body" />],
          [
            'Triggered by',
            cause === null ? undefined : (
              <Link key="cause" to={linkOf(cause.kind, cause.id) ?? ''}>
                {cause.kind}
              </Link>
            ),
          ],
        ]}
      />
    </Section>
  )
}

function OrderLink({ id }: { id: string }): ReactNode {
  return (
    <Link to={linkTo('order', { order_id: id })}>
      <span className="id-text">{visibleText(id)}</span>
    </Link>
  )
}
