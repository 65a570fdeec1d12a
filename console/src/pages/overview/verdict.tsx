/** One line that says whether anything is wrong, and a row for each cause, the root cause first. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import { Icon } from '../../components/icons.tsx'
import { Moment } from '../../components/moment.tsx'
import { usePaymentLine } from '../../components/payment-line.tsx'
import { countOf, groupedText, shortId } from '../../figures.ts'
import { linkOf, linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import { plainText } from '../../words.ts'
import type { Overview } from '../types.ts'
import { CauseRow } from './cause-row.tsx'

export function Verdict({ overview }: { overview: Overview }): ReactNode {
  const { summary, todo, causes, unserved } = overview
  const [isListed, setListed] = useState(false)
  const unchecked = todo.filter(
    ({ code }) =>
      code === 'never_reconciled' || code === 'never_checked' || code === 'not_recovered',
  )
  const others = unserved.items.filter(({ cause }) => cause === null)
  const isWell = summary.tone === 'good' || summary.tone === 'calm'
  return (
    <section
      className="verdict"
      data-tone={summary.tone}
      aria-label="Is every paid customer served?"
    >
      <div className="verdict-head">
        <span className="verdict-sign">
          <Icon name={isWell ? 'check' : 'alert'} />
        </span>
        <p className="verdict-answer">{visibleText(summary.headline)}</p>
        {unserved.sale_count > 0 && (
          <Link className="button small" to={linkTo('unserved')}>
            Who is waiting: {countOf(unserved.sale_count, 'sale')}
          </Link>
        )}
        {others.length > 0 && (
          <button
            type="button"
            className="button plain small"
            aria-expanded={isListed}
            onClick={() => setListed(!isListed)}
          >
            Other delays <Icon name="right" />
          </button>
        )}
      </div>
      {isListed && others.length > 0 && (
        <Others items={others} count={unserved.count - unserved.sale_count} />
      )}
      {causes.length > 0 && (
        <ol aria-label="Causes, most urgent first">
          {causes.map((cause, index) => (
            <CauseRow
              key={`${index} ${cause.code} ${cause.name}`}
              cause={cause}
              isFirst={index === 0}
            />
          ))}
        </ol>
      )}
      {unchecked.map(({ text }) => (
        <p key={text} className="overview-note">
          {visibleText(text)}
        </p>
      ))}
    </section>
  )
}

/** What else can keep a customer waiting, such as a backlog or an unsent email. */
function Others({ items, count }: Pick<Overview['unserved'], 'items' | 'count'>): ReactNode {
  return (
    <ul className="rows unserved" aria-label="Other delays">
      {items.map((each) => (
        <Waiting key={`${each.about.kind} ${each.about.id}`} of={each} />
      ))}
      {count > items.length && (
        <li className="muted">
          and {groupedText(count - items.length)} more, under{' '}
          <Link to={linkTo('findings', {}, { state: 'unfinished' })}>problems</Link> and{' '}
          <Link to={linkTo('events')}>events</Link>
        </li>
      )}
    </ul>
  )
}

function Waiting({ of }: { of: Overview['unserved']['items'][number] }): ReactNode {
  const { about, order_id: order, subject, why, since } = of
  const line = usePaymentLine(order ?? '', order !== null)
  const name = `${about.kind === 'finding' ? 'problem' : about.kind} ${shortId(about.id)}`
  return (
    <li>
      <Link to={linkOf(about.kind, about.id) ?? ''}>{line ?? visibleText(subject ?? name)}</Link>
      <span className="muted">
        {plainText(why)}, <Moment at={since} />
      </span>
    </li>
  )
}
