/** One finding: what differs, since when, who answers for it until when, and what can be done about it. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { mainEvidence } from '../../../src/base/core/outline.ts'
import { isSettled } from '../../../src/base/core/finding-states.ts'
import { noteKinds } from '../api.generated.ts'
import type { Answer } from '../api.ts'
import type { Act } from '../components/acts.tsx'
import { Banner } from '../components/banner.tsx'
import { Id } from '../components/copy-button.tsx'
import { Originals } from '../components/for-developer.tsx'
import { Icon } from '../components/icons.tsx'
import { JsonView } from '../components/json-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Facts, Page, Section } from '../components/page.tsx'
import { PaymentLine } from '../components/payment-line.tsx'
import { Read } from '../components/read.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { Story } from '../components/story.tsx'
import { linkOf, linkTo } from '../links.ts'
import type { PageProps } from './types.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { plainText, sentence } from '../words.ts'
import { ReplayDialog } from './event/acts.tsx'
import { FindingActs } from './finding/acts.tsx'
import { actedEvent, handlerAnswer, hookAnswer, saleAnswers } from './payments/answer.tsx'
import { refundedAct } from './unserved/refunded.tsx'
import { Reminder } from './unserved/remind.tsx'

type Record = Answer<'GET /findings/{finding_id}'>

/** The page. */
export function FindingPage({ params }: PageProps): ReactNode {
  const { finding_id: id = '' } = params
  const read = useGet('GET /findings/{finding_id}', { params: { finding_id: id } })
  const finding = read.data?.finding
  return (
    <Page
      title={finding === undefined ? 'Problem' : plainText(finding.title)}
      kind="Problem"
      facts={
        finding !== undefined && <StateBadge state={isOpenNote(finding) ? 'note' : finding.state} />
      }
      lead={<Id of={id} label="problem id" />}
      actions={
        read.data !== undefined && (
          <FindingActs
            {...read.data}
            answers={answersOf(read.data)}
            needsDate={read.data.needs_date !== null}
          />
        )
      }
    >
      <Read of={read}>{(data) => <FindingBody record={data} />}</Read>
    </Page>
  )
}

/** A hold has its own "Already delivered", and records a refund by itself. */
function answersOf({
  finding,
  unserved,
  handler_fails: handlerFails,
  hook_fails: hookFails,
  event,
}: Record): Act[] {
  if (finding.kind === 'payment_held') return []
  const acted = event && actedEvent(event.id)
  const acts = handlerFails && acted ? [handlerAnswer(acted)] : saleAnswers(unserved)
  if (hookFails && acted) acts.push(hookAnswer(acted))
  if (unserved[0] !== undefined) acts.push(refundedAct(finding.finding_id, unserved[0]))
  if (acted && ['dead_event', 'paid_there'].includes(finding.kind) && finding.state !== 'closed')
    acts.push({
      name: 'Replay',
      open: (close) => <ReplayDialog event={acted} order={finding.order_id} close={close} />,
    })
  return acts
}

function isOpenNote({ kind, state }: Record['finding']): boolean {
  return state === 'open' && noteKinds.includes(kind)
}

function FindingBody({ record }: { record: Record }): ReactNode {
  const { finding, event, timeline } = record
  const { order_id: order, record: compared } = finding
  const subject = evidenceText(finding, 'subject')
  const operation = evidenceText(finding, 'operation')
  return (
    <>
      <Due {...record} />
      <div className="columns">
        <Section title="Details">
          <Facts
            of={[
              [
                'Order',
                order === null ? null : (
                  <Link key="order" to={linkTo('order', { order_id: order })}>
                    <span className="id-text">{visibleText(order)}</span>
                  </Link>
                ),
              ],
              [
                'Customer',
                subject && (
                  <Link key="subject" to={linkTo('subject', { subject })}>
                    {visibleText(subject)}
                  </Link>
                ),
              ],
              [
                'Message or request',
                operation && (
                  <Link key="operation" to={linkTo('operation', { operation_id: operation })}>
                    Show its attempts and buttons
                  </Link>
                ),
              ],
              ['Owner', visibleText(finding.owner)],
              ['Severity', <StateBadge key="severity" quiet state={finding.severity} />],
              ['First seen', <Moment key="first" at={finding.first_seen_at} show="both" />],
              ['Last seen', <Moment key="last" at={finding.last_seen_at} show="both" />],
              ['Times seen', finding.times_seen],
              [
                'Event',
                event === null ? undefined : (
                  <Link key="event" to={linkOf(event.kind, event.id) ?? ''}>
                    {visibleText(finding.event_type ?? 'The failing event')}
                  </Link>
                ),
              ],
              [
                'Compared with',
                compared === null ? undefined : (
                  <Id key="record" of={compared.id} label={compared.kind} />
                ),
              ],
              [
                'Dismissed until',
                finding.dismissed_until === null ||
                isSettled(finding.dismissed_until) ? undefined : (
                  <Moment key="until" at={finding.dismissed_until} show="both" />
                ),
              ],
            ]}
          />
        </Section>
        <Evidence of={finding} />
      </div>
      <Story
        label="Timeline of this problem"
        entries={timeline}
        own={{ kind: 'finding', id: finding.finding_id }}
      />
    </>
  )
}

/** The evidence of a failure is its error, which only a developer can read. */
function Evidence({ of: finding }: { of: Record['finding'] }): ReactNode {
  const { kind, evidence } = finding
  const isFailure =
    kind === 'dead_event' || ['error', 'operation'].some((key) => evidenceText(finding, key))
  const main = isFailure ? {} : mainEvidence(evidence)
  const shown = Object.keys(main).length
  const isWhole = shown === Object.keys(evidence ?? {}).length
  return (
    <Section title="Evidence">
      {(isWhole || shown > 0) && <JsonView value={main} label="evidence" open={3} />}
      {!isWhole && (
        <details className="more">
          <summary>Details: all stored evidence</summary>
          <JsonView value={evidence} label="stored evidence" open={3} />
        </details>
      )}
    </Section>
  )
}

function evidenceText({ evidence }: Record['finding'], key: string): string | undefined {
  const value = (evidence as { [key: string]: unknown } | null)?.[key]
  return typeof value === 'string' ? value : undefined
}

/** What happened, what to do, and where the finding stands. */
function Due({ finding, summary }: Record): ReactNode {
  const order = finding.order_id
  const concerns = summary.concerns !== null && <p>{visibleText(summary.concerns)}</p>
  const happened = (
    <>
      <p>
        <strong>{plainText(summary.happened)}</strong>
      </p>
      {order === null ? concerns : <PaymentLine order={order} otherwise={concerns} />}
    </>
  )
  const { state, overdue, due_at: due, closed_at: closed, closed_because: because } = finding
  if (isOpenNote(finding))
    return (
      <Banner tone="calm">
        {happened}
        {visibleText(summary.action)}
      </Banner>
    )
  if (
    state === 'dismissed' &&
    finding.dismissed_until !== null &&
    !isSettled(finding.dismissed_until)
  )
    return (
      <Banner tone="calm">
        {happened}
        <strong>Dismissed</strong>
        {because !== null && `: ${visibleText(because)}`}
        <p>
          <Reminder at={finding.dismissed_until} />
        </p>
      </Banner>
    )
  if (state === 'closed' || state === 'dismissed') {
    return (
      <div className="banner" data-tone="good">
        <Icon name="check" />
        <div className="banner-text">
          {happened}
          <strong>{isSettled(finding.dismissed_until) ? 'Settled' : sentence(state)}</strong>
          {because !== null && `: ${visibleText(because)}`}
          {closed !== null && (
            <span className="muted">
              {' '}
              <Moment at={closed} show="both" />
            </span>
          )}
        </div>
      </div>
    )
  }
  return (
    <div className="banner" data-tone={overdue ? 'bad' : 'warn'}>
      <Icon name={overdue ? 'alert' : 'clock'} />
      <div className="banner-text">
        {happened}
        {state !== 'repairing' && <p>What to do: {plainText(summary.action)}</p>}
        {state === 'repairing' ? 'Repaired, awaiting verification.' : 'Needs attention.'}{' '}
        {overdue ? 'It was due' : 'It is due'} <Moment at={due} show="both" />.
        <Originals of={[finding.title, summary.happened, summary.action]} />
      </div>
    </div>
  )
}
