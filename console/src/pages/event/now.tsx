/** Why an event is in its state, and what happens next: the first thing that somebody asks. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { isSettled } from '../../../../src/base/core/finding-states.ts'
import { Originals } from '../../components/for-developer.tsx'
import { Icon } from '../../components/icons.tsx'
import { Moment } from '../../components/moment.tsx'
import { linkOf } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import { plainText, wordsOf } from '../../words.ts'
import type { EventRecord } from '../types.ts'

/** One banner: the state in a sentence. */
export function EventNow({ record }: { record: EventRecord }): ReactNode {
  const { tone, icon, text } = told(record)
  return (
    <div className="banner" data-tone={tone}>
      <Icon name={icon} />
      <div className="banner-text">{text}</div>
    </div>
  )
}

interface Told {
  readonly tone: 'calm' | 'warn' | 'bad' | 'good'
  readonly icon: 'check' | 'clock' | 'alert'
  readonly text: ReactNode
}

function told(record: EventRecord): Told {
  const { event, head, decisions } = record
  const final = record.redecided ?? decisions.find((decision) => decision.final)
  const failed = record.operations.filter(({ next }) => next.asks).length
  if (failed > 0 && final?.kind !== 'contradicted' && event.state === 'processed')
    return {
      tone: 'warn',
      icon: 'alert',
      text: (
        <strong>
          It was processed, but {failed} of its operations {failed === 1 ? 'needs' : 'need'}{' '}
          attention.
        </strong>
      ),
    }
  if (record.retrying !== null)
    return { tone: 'warn', icon: 'alert', text: <Retrying {...record.retrying} event={event} /> }
  const problem = record.findings.find(({ kind }) => kind === 'dead_event')
  switch (event.state) {
    case 'dead':
      return {
        tone: 'bad',
        icon: 'alert',
        text: (
          <>
            <strong>{plainText(problem?.title ?? 'Processing failed')}.</strong>
            {isSettled(problem?.dismissed_until ?? null) ? (
              <p>
                Its problem is settled, so its work may have been done by hand. Nothing retries it.
              </p>
            ) : (
              <p>
                {plainText(problem?.advice ?? '')}
                {head.rearmed_by === 'redelivery' &&
                  ' Unless it is settled, it is retried if the provider resends it.'}
              </p>
            )}
            <Originals of={[problem?.title, problem?.advice]} error={event.last_error} />
          </>
        ),
      }
    case 'deferred':
      return { tone: 'warn', icon: 'clock', text: <Waiting record={record} /> }
    case 'pending':
      return { tone: 'calm', icon: 'clock', text: <Pending record={record} /> }
    case 'ignored':
      return {
        tone: 'calm',
        icon: 'check',
        text: decisions.some(
          ({ evidence }) => (evidence as { followed?: true } | null)?.followed,
        ) ? (
          <>
            <strong>Passed to orders.</strong> A sale that this event completes is fetched and
            decided as an event of its own, <code>hookledger.sale</code>.
          </>
        ) : (
          <>
            <strong>Ignored.</strong>{' '}
            {visibleText(final?.reason ?? 'No workflow handles this event type.')}
          </>
        ),
      }
    default:
      return {
        tone: final?.kind === 'contradicted' ? 'bad' : 'good',
        icon: final?.kind === 'contradicted' ? 'alert' : 'check',
        text: (
          <>
            <strong>Result: {wordsOf(final?.kind ?? 'processed')}.</strong>{' '}
            {visibleText(final?.reason ?? '')}
          </>
        ),
      }
  }
}

function Retrying({
  title,
  advice,
  event,
}: {
  title: string
  advice: string
  event: EventRecord['event']
}): ReactNode {
  return (
    <>
      <strong>{plainText(title)}.</strong>
      <p>{plainText(advice)}</p>
      {event.next_attempt_at !== null && (
        <p>
          Next attempt <Moment at={event.next_attempt_at} />.
        </p>
      )}
      <Originals of={[title, advice]} error={event.last_error} />
    </>
  )
}

function Waiting({ record: { event, waits } }: { record: EventRecord }): ReactNode {
  const about = waits.flatMap((wait) => wait.about ?? [])
  return (
    <>
      <strong>Waiting for {visibleText(event.waits_for ?? 'something that is missing')}</strong>
      {event.deadline_at !== null && (
        <>
          {' '}
          until <Moment at={event.deadline_at} show="both" />
        </>
      )}
      . Processing resumes automatically when that arrives
      {about.length > 0 && ' for '}
      {about.map(({ kind, id }) => (
        <Link key={`${kind} ${id}`} to={linkOf(kind, id) ?? ''}>
          {kind} {visibleText(id)}
        </Link>
      ))}
      .
    </>
  )
}

function Pending({ record: { event, head } }: { record: EventRecord }): ReactNode {
  if (head.in_work) return <strong>A worker is processing it.</strong>
  if (event.waits_for !== null) {
    return <strong>Waiting for {visibleText(event.waits_for)}.</strong>
  }
  return (
    <>
      <strong>Waiting for a worker.</strong>
      {event.last_error !== null && ' The last attempt failed.'}
      {event.next_attempt_at !== null && (
        <>
          {' '}
          Next attempt <Moment at={event.next_attempt_at} />.
        </>
      )}
      <Originals of={[]} error={event.last_error} />
    </>
  )
}
