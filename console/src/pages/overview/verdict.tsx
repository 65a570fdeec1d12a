/** The one question of the first page: is every paid customer served, and if not, what to do first. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import { Icon } from '../../components/icons.tsx'
import { Moment } from '../../components/moment.tsx'
import { groupedText } from '../../figures.ts'
import { linkOf, linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import type { Overview } from '../types.ts'

const grave = ['money_differs', 'cannot_start', 'schema_older', 'hook_fails', 'dead_events']

/** The answer, as large as it matters, with all that there is to do, the worst first. */
export function Verdict({ overview }: { overview: Overview }): ReactNode {
  const { served, verdict, todo, causes, takings, unserved } = overview
  // A single customer is already named among the next steps.
  const isNamed = unserved.count === 1 && todo.some(({ code }) => code === 'unserved')
  const tone =
    served === 'no' || grave.includes(todo[0]?.code ?? '')
      ? 'bad'
      : todo.length === 0 && takings?.doubtful !== true
        ? 'good'
        : 'warn'
  return (
    <section className="verdict" data-tone={tone} aria-label="Is every paid customer served?">
      <div className="verdict-head">
        <span className="verdict-sign">
          <Icon name={tone === 'good' ? 'check' : 'alert'} />
        </span>
        <div>
          <p className="verdict-answer">{verdict}</p>
          {todo.length === 0 ? (
            tone === 'good' && <p className="muted">Nothing needs attention.</p>
          ) : (
            <ol className="todo" aria-label="Next steps, most urgent first">
              {todo.map((each, index) => (
                <li key={each.text}>
                  <span className="todo-when">{index === 0 ? 'First' : 'Then'}</span>
                  <Advice {...(causes[index] ?? each)} />
                </li>
              ))}
            </ol>
          )}
          {takings !== null && (
            <p className="muted">
              {!verdict.endsWith(takings.headline) && `${takings.headline} `}
              {visibleText(takings.notes.map((note) => `Not read: ${note}. `).join(''))}
              {takings.headline.includes(' took ') && (
                <Link to={linkTo('payments')}>Payments of the last 30 days</Link>
              )}
            </p>
          )}
        </div>
      </div>
      {unserved.items.length > 0 && !isNamed && <Unserved of={unserved} />}
    </section>
  )
}

type Step = Overview['todo'][number] & Partial<Overview['causes'][number]>

function pageOf({ code, kind, id, count = 1, name }: Step): string | null {
  if (code === 'webhooks_refused') return linkTo('rejections')
  if (code === 'hook_fails' && kind === 'event') return linkTo('failures')
  if (count > 1 && kind === 'finding')
    return linkTo('findings', {}, { state: 'unfinished', kind: name })
  return kind === null || id === null ? null : linkOf(kind, id)
}

function Advice(step: Step): ReactNode {
  const to = pageOf(step)
  const shown = visibleText(step.text)
  return (
    <span className="todo-step">
      {to === null ? (
        shown
      ) : (
        <Link to={to} className="row-link">
          <>
            {shown} <Icon name="right" />
          </>
        </Link>
      )}
      {step.action !== undefined && <span className="muted">{visibleText(step.action)}</span>}
    </span>
  )
}

/** Shown before somebody asks for more. */
const few = 5

function Unserved({ of }: { of: Overview['unserved'] }): ReactNode {
  const [all, setAll] = useState(false)
  const shown = all ? of.items : of.items.slice(0, few)
  const more = of.count - of.items.length
  return (
    <ul className="unserved" aria-label="Not served">
      {shown.map(({ about, subject, why, since }) => (
        <li key={`${about.kind} ${about.id}`}>
          <Link to={linkOf(about.kind, about.id) ?? ''} className="row-link">
            <>
              {about.kind} <span className="id-text">{visibleText(about.id)}</span>
            </>
          </Link>
          {subject !== null && <span>{visibleText(subject)}</span>}
          <span className="muted">
            {visibleText(why)}, <Moment at={since} />
          </span>
        </li>
      ))}
      {!all && of.items.length > few && (
        <li>
          <button type="button" className="button plain small" onClick={() => setAll(true)}>
            {groupedText(of.count - few)} more
          </button>
        </li>
      )}
      {all && more > 0 && <li className="muted">and {groupedText(more)} more</li>}
    </ul>
  )
}
