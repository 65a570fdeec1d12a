/** What was asked for: the problem where there is one, something moving before the first answer, then the answer. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { useNavigation } from '../navigation.ts'
import { Problem } from '../problem.ts'
import { EmptyState } from './empty-state.tsx'
import { Loading } from './page.tsx'
import { ProblemBanner } from './problem.tsx'

/** On a list, such an error comes from a filter and not from the link. */
function WrongLink(): ReactNode {
  const entry = useNavigation().find(({ isCurrent }) => isCurrent)
  if (entry?.currentTab) return null
  return (
    <EmptyState title="This link may be old or incomplete">
      Use the search above, or <Link to={entry?.to ?? '/'}>go to {entry?.name ?? 'Overview'}</Link>.
    </EmptyState>
  )
}

/** Shows an answer. An older one stays on the screen below the problem of a newer request. */
export function Read<Data>({
  of: { data, error, refetch },
  lines,
  children,
}: {
  of: {
    readonly data: Data | undefined
    readonly error: Error | null
    refetch?(): unknown
  }
  /** How much room it is likely to take. */
  lines?: number
  children(data: Data): ReactNode
}): ReactNode {
  return (
    <>
      <ProblemBanner problem={error} again={refetch && (() => void refetch())} />
      {error instanceof Problem && [400, 404].includes(error.status) && <WrongLink />}
      {data === undefined
        ? error === null && <Loading {...(lines && { lines })} />
        : children(data)}
    </>
  )
}
