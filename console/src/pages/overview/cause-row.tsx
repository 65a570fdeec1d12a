/** A cause in one row: what is wrong, for whom, how often and for how much. Its advice opens on demand. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import { Originals } from '../../components/for-developer.tsx'
import { Icon } from '../../components/icons.tsx'
import { Moment } from '../../components/moment.tsx'
import { Amounts } from '../../components/money.tsx'
import { usePaymentLine } from '../../components/payment-line.tsx'
import { shortCount, shortId } from '../../figures.ts'
import { linkOf, linkTo } from '../../links.ts'
import { useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import { plainText } from '../../words.ts'
import type { Overview } from '../types.ts'

type Cause = Overview['causes'][number]

/** A single finding or operation opens directly, because its page has the buttons that end it. */
function pageOf({ kind, id, count, link }: Cause): string | null {
  const first = kind === null || id === null ? null : linkOf(kind, id)
  return count === 1 && kind !== 'event' ? (first ?? link) : (link ?? first)
}

/** If a failure keeps buyers waiting, it leads to them. */
function useBuyersPage({ code, order_id: order }: Cause): string | null {
  const enabled = code === 'hook_fails' && order !== null
  const { data } = useGet(
    'GET /unserved',
    { query: { order_id: order ?? '' } },
    { enabled, refresh: 30 },
  )
  const error = enabled && data?.items[0]?.error
  return error ? linkTo('unserved', {}, { error }) : null
}

export function CauseRow({ cause, isFirst }: { cause: Cause; isFirst: boolean }): ReactNode {
  const [isOpen, setOpen] = useState(false)
  const toggle = { 'aria-expanded': isOpen, onClick: () => setOpen(!isOpen) }
  const to = useBuyersPage(cause) ?? pageOf(cause)
  const title = plainText(cause.title)
  const verb = cause.code === 'buyers_skipped' ? 'Answer' : 'Review'
  const button = `button small cause-button${isFirst ? ' primary' : ''}`
  // Several failed events can belong to one order, and the title counts the orders.
  const count = cause.kind === 'event' && cause.cases ? cause.cases : cause.count
  const others = cause.kind === 'event' ? 0 : cause.count - 1
  return (
    <li className="cause" data-tone={cause.severity}>
      <span className="cause-count">{shortCount(count)}</span>
      <div className="cause-about">
        <button type="button" className="cause-title" {...toggle}>
          {title}
          <Icon name="right" />
        </button>
        {cause.order_id !== null && <Purchase order={cause.order_id} others={others} />}
      </div>
      <Amounts of={cause.money} />
      {to === null ? (
        <button type="button" className={button} {...toggle}>
          Advice
        </button>
      ) : (
        <Link to={to} className={button} aria-label={`${verb}: ${title}`}>
          {verb}
        </Link>
      )}
      <div className="cause-advice" hidden={!isOpen}>
        <p>{plainText(cause.reason)}</p>
        <p>
          <strong>Next step:</strong> {plainText(cause.action)}
        </p>
        {cause.since !== null && (
          <p className="muted">
            Began <Moment at={cause.since} />
          </p>
        )}
        <Originals of={[cause.title, cause.reason, cause.action]} />
      </div>
    </li>
  )
}

function Purchase({ order, others }: { order: string; others: number }): ReactNode {
  const text = usePaymentLine(order) ?? visibleText(`order ${shortId(order)}`)
  return (
    <span className="cause-purchase" title={text}>
      {text}
      {others > 0 && `, and ${shortCount(others)} more`}
    </span>
  )
}
