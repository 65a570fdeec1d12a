/** What an id or a name leads to. The only thing of that very name is gone to at once. */
import { useEffect, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { Answer } from '../api.ts'
import { EmptyState } from '../components/empty-state.tsx'
import { Loading, Page } from '../components/page.tsx'
import { ProblemBanner } from '../components/problem.tsx'
import { Tag } from '../components/state-badge.tsx'
import { shortId } from '../figures.ts'
import { linkOf, linkTo } from '../links.ts'
import { go, useUrlQuery } from '../location.ts'
import { useSession } from '../session.tsx'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { wordsOf } from '../words.ts'
import { IndexingBanner } from '../components/banner.tsx'

/** The page. */
export function SearchPage(): ReactNode {
  const { values } = useUrlQuery()
  const asked = (values['q'] ?? '').trim()
  const found = useGet(
    'GET /search',
    { query: { q: asked } },
    { enabled: asked !== '', refresh: false },
  )
  // A buyer quotes an order as "#1216" or "order 1216", but an order's number can have that form too.
  const bare = /^(?:order +#?|#)(\S+)$/i.exec(asked)?.[1]
  const isUnknown = found.data?.items.length === 0 && !found.isPlaceholderData
  useEffect(() => {
    if (isUnknown && bare !== undefined) go(linkTo('search', {}, { q: bare }), { replace: true })
  }, [isUnknown, bare])
  const hits = found.data?.items ?? []
  // A guest has no page worth seeing, only orders.
  const { unused_pages: unused } = useSession()
  const isGuest =
    unused.includes('grant') &&
    !unused.includes('orders') &&
    hits.every(({ kind }) => kind === 'order' || kind === 'customer')
  const items = isGuest ? hits.filter(({ kind }) => kind === 'order') : hits
  const exact = items.filter(({ id, title }) => id === asked || title === asked)
  const orders = items.filter(({ kind }) => kind !== 'subject')
  // "42" may be both an order and user:42.
  const ambiguous = exact[0]?.kind === 'order' && orders.length < items.length
  const [only] = ambiguous ? [] : ([exact, orders].find((some) => some.length === 1) ?? [])
  const to = only === undefined ? null : linkOf(only.kind, only.id)
  useEffect(() => {
    if (to !== null && !found.isPlaceholderData) go(to, { replace: true })
  }, [to, found.isPlaceholderData])
  return (
    <Page
      title="Search"
      heading={asked === '' ? 'Search' : <>Results for “{visibleText(asked)}”</>}
    >
      <ProblemBanner problem={found.error} again={() => void found.refetch()} />
      {found.data?.indexing && <IndexingBanner />}
      {asked === '' ? (
        <HowToSearch />
      ) : found.data === undefined ? (
        found.error === null && <Loading />
      ) : items.length === 0 ? (
        <EmptyState title="No results">
          Enter a complete email address, user id, order id or provider id. Ids are case-sensitive;
          email addresses are not. Operators can also enter a buyer’s name, an invoice number or a
          coupon’s id.
        </EmptyState>
      ) : (
        <ul className="hits">
          {items.map((hit) => (
            <Hit key={`${hit.kind} ${hit.id}`} {...hit} />
          ))}
        </ul>
      )}
    </Page>
  )
}

function Hit({
  kind,
  id,
  title,
  where,
  state,
  payment,
}: Answer<'GET /search'>['items'][number]): ReactNode {
  const to = linkOf(kind, id)
  const text = <span className="hit-title">{visibleText(payment ?? title)}</span>
  return (
    <li className="hit">
      <Tag>{kind === 'subject' ? 'customer' : wordsOf(kind)}</Tag>
      {to === null ? (
        text
      ) : (
        <Link to={to} className="row-link">
          {text}
        </Link>
      )}
      <span className="muted">
        {visibleText(payment && state ? `${wordsOf(state)} · ${shortId(id)}` : where)}
      </span>
    </li>
  )
}

function HowToSearch(): ReactNode {
  return (
    <EmptyState title="Search by email address, name or id">
      An order, a customer or their email, an event, a payment intent or charge, an operation, a
      problem. Press <kbd>/</kbd> from anywhere to come back to the box.
    </EmptyState>
  )
}
