/** An address that leads nowhere. */
import type { ReactNode } from 'react'
import { Link, Redirect } from 'wouter'
import { EmptyState } from '../components/empty-state.tsx'
import { Page } from '../components/page.tsx'
import { linkTo, movedPaths } from '../links.ts'
import { usePath, useUrlQuery } from '../location.ts'
import { queryText } from '../paths.ts'

/** Leads on to the page that the address suggests, or else says where to look. */
export function NotFoundPage(): ReactNode {
  const moved = movedPaths.get(usePath().replace(/\/$/, ''))
  const { values } = useUrlQuery()
  if (moved !== undefined) return <Redirect replace to={moved + queryText(values)} />
  return (
    <Page title="No such page">
      <EmptyState title="This page does not exist">
        Search for an id above, or go to the <Link to={linkTo('overview')}>overview</Link>.
      </EmptyState>
    </Page>
  )
}
