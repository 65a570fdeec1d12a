/** What every page is made of: its head, sections, fields, tiles and tabs. */
import { useEffect, useRef } from 'react'
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { useSession } from '../session.tsx'
import { useIsUnusedTab, useNavigation } from '../navigation.ts'
import { linkTo } from '../links.ts'
import { Banner } from './banner.tsx'

/** A page: sets the title of the window, and takes the focus so that a reader knows where they are. */
export function Page({
  title,
  heading,
  kind,
  lead,
  facts,
  actions,
  children,
}: {
  /** Of the window, and the default heading. A tab is headed by its entry of the navigation. */
  title: string
  /** The heading, where it is more than a text. */
  heading?: ReactNode
  /** The kind of thing above the heading: `Order`. */
  kind?: ReactNode
  /** One line under the heading. */
  lead?: ReactNode
  /** Short facts beside the heading: its state. */
  facts?: ReactNode
  actions?: ReactNode
  children: ReactNode
}): ReactNode {
  const { environment } = useSession()
  const entry = useNavigation().find(({ currentTab, tabs }) => currentTab && tabs.length > 1)
  const leadLine = lead !== undefined && <p className="page-lead">{lead}</p>
  const head = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    document.title = `${title} · ${environment} · Hookledger`
  }, [title, environment])
  useEffect(() => {
    head.current?.focus({ preventScroll: true })
  }, [])
  return (
    <>
      <header className="page-head">
        <div className="page-title">
          {kind !== undefined && <p className="page-kind">{kind}</p>}
          <div className="page-heading">
            <h1 ref={head} tabIndex={-1}>
              {entry?.name ?? heading ?? title}
            </h1>
            {facts}
          </div>
          {entry === undefined && leadLine}
        </div>
        {actions !== undefined && <div className="page-actions">{actions}</div>}
      </header>
      {entry !== undefined && (
        <>
          <nav className="tabs" aria-label={entry.name}>
            {entry.tabs.map((tab) => (
              <Link
                key={tab.to}
                to={tab.to}
                aria-current={tab === entry.currentTab ? 'page' : undefined}
              >
                {tab.name}
              </Link>
            ))}
          </nav>
          {leadLine}
        </>
      )}
      <UnusedTabNote />
      {children}
    </>
  )
}

function UnusedTabNote(): ReactNode {
  return (
    useIsUnusedTab() && (
      <Banner tone="calm">
        Your configuration does not fill this page. Search for a buyer above, or see{' '}
        <Link to={linkTo('events')}>what was received</Link>.
      </Banner>
    )
  )
}

/** A part of a page. `aside`: what stands at the end of its head. `flush`: its content touches the edges. */
export function Section({
  title,
  aside,
  note,
  flush = false,
  children,
}: {
  title: string
  aside?: ReactNode
  /** One line under its title. */
  note?: ReactNode
  flush?: boolean
  children: ReactNode
}): ReactNode {
  return (
    <section className={flush ? 'section flush' : 'section'} aria-label={title}>
      <div className="section-head">
        <h2>{title}</h2>
        {aside !== undefined && <div className="section-aside">{aside}</div>}
      </div>
      {note !== undefined && <p className="section-note">{note}</p>}
      <div className="section-body">{children}</div>
    </section>
  )
}

/** Facts as name and value; what is undefined is left out. */
export function Facts({
  of,
}: {
  of: readonly (readonly [name: string, value: ReactNode])[]
}): ReactNode {
  const given = of.filter(([, value]) => value !== undefined)
  return (
    <dl className="facts">
      {given.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value ?? <span className="none">—</span>}</dd>
        </div>
      ))}
    </dl>
  )
}

/** While something is read for the first time. */
export function Loading({ lines = 4 }: { lines?: number }): ReactNode {
  return (
    <div className="loading" role="status" aria-label="Loading">
      {Array.from({ length: lines }, (_, index) => (
        <div key={index} className="loading-line" />
      ))}
    </div>
  )
}
