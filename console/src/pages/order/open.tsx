/** What is not finished about an order, and what it was asked to do and did not. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { Moment } from '../../components/moment.tsx'
import { Section } from '../../components/page.tsx'
import { StateBadge } from '../../components/state-badge.tsx'
import { linkOf, linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import { plainText } from '../../words.ts'
import type { OrderRecord } from '../types.ts'

/** The end of an event's or operation's line. Its own page has the error. */
const quotedError = /(?<= is (?:dead|uncertain|pending|sending|not processed yet))(?::| after) .*/s

/** What asks for a person comes first, as the API sorts it. */
export function OpenThings({ record }: { record: OrderRecord }): ReactNode {
  const { open, findings, unserved } = record
  // An unserved sale has this list in its details for a developer.
  const worded = unserved ? visibleText : (text: string) => plainText(text.replace(quotedError, ''))
  return (
    <Section title="Open problems" flush>
      <ul className="rows">
        {open.map(({ about, text, at, asks: isAsking }, index) => {
          const to = about === null ? null : linkOf(about.kind, about.id)
          const problem = findings.find(
            ({ finding_id: id, state }) => id === about?.id && state === 'open',
          )
          const asks = isAsking || problem?.kind === 'dead_event'
          return (
            <li key={index}>
              <StateBadge
                state={asks ? 'needs attention' : 'in progress'}
                tone={asks ? 'bad' : 'busy'}
              />
              {to === null ? <span>{worded(text)}</span> : <Link to={to}>{worded(text)}</Link>}
              {at !== null && (
                <span className="muted">
                  {asks ? 'due' : 'next'} <Moment at={at} />
                </span>
              )}
              {problem && (
                <p className="advice">
                  What to do: {(unserved ? visibleText : plainText)(problem.advice)}
                </p>
              )}
            </li>
          )
        })}
      </ul>
    </Section>
  )
}

/** Transitions that were refused, or wait, and why. */
export function Refused({ refused }: { refused: OrderRecord['refused'] }): ReactNode {
  return (
    <Section title="Rejected changes" flush>
      <ul className="rows">
        {refused.map((each) => (
          <li key={each.decision_id}>
            <StateBadge state={each.verdict} tone={each.verdict === 'refused' ? 'bad' : 'warn'} />
            <span>
              {each.to_state !== null && (
                <strong>
                  {visibleText(each.from_state ?? 'not opened')} → {visibleText(each.to_state)}
                  :{' '}
                </strong>
              )}
              {visibleText(each.reason)}
            </span>
            <span className="muted">
              <Moment at={each.at} show="both" />
              {each.event !== null && (
                <>
                  {' '}
                  <Link to={linkOf(each.event.kind, each.event.id) ?? ''}>
                    {visibleText(each.event_type ?? 'event')}
                  </Link>
                </>
              )}
              {each.finding_ids.map((id) => (
                <span key={id}>
                  {' '}
                  <Link to={linkTo('finding', { finding_id: id })}>problem</Link>
                </span>
              ))}
            </span>
          </li>
        ))}
      </ul>
    </Section>
  )
}
