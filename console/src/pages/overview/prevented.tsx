/** What Hookledger has prevented in the last day. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { Moment } from '../../components/moment.tsx'
import { groupedText } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import type { Overview } from '../types.ts'

export function Prevented({ of }: { of: Overview['prevented'] }): ReactNode {
  const { since, duplicates, recovered } = of
  return (
    <section className="prevented" aria-label="What Hookledger has prevented">
      <p>
        <Link to={linkTo('reconciliation')}>
          <strong>{groupedText(recovered)}</strong> lost {recovered === 1 ? 'webhook' : 'webhooks'}{' '}
          recovered
        </Link>
      </p>
      <p>
        <Link to={linkTo('deliveries', {}, { verdict: 'duplicate' })}>
          <strong>{groupedText(duplicates)}</strong> {duplicates === 1 ? 'duplicate' : 'duplicates'}{' '}
          counted once
        </Link>
      </p>
      <p className="prevented-period">
        Since <Moment at={since} show="clock" />
      </p>
    </section>
  )
}
