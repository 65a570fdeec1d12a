/** The first page: the verdict with its causes, then what was prevented and sold, and the queues last. */
import type { ReactNode } from 'react'
import { Page } from '../components/page.tsx'
import { Read } from '../components/read.tsx'
import { useSession } from '../session.tsx'
import { useGet } from '../use-api.ts'
import { OverTime } from './overview/over-time.tsx'
import { Prevented } from './overview/prevented.tsx'
import { ShopFigures } from './overview/shop-figures.tsx'
import { stagesOf } from './overview/stages-of.ts'
import { Stages } from './overview/stages.tsx'
import { Standing } from './overview/standing.tsx'
import { Verdict } from './overview/verdict.tsx'

const demoNote = (
  <p className="demo-note">
    <strong>This is a demo.</strong> Its problems were planted, so that you can try fixing them.
  </p>
)

/** The page. */
export function OverviewPage(): ReactNode {
  const { is_demo: isDemo, unused_pages: unused } = useSession()
  const overview = useGet('GET /overview', {}, { refresh: 5 })
  return (
    <Page title="Overview" actions={isDemo ? demoNote : undefined}>
      <Read of={overview} lines={6}>
        {(data) => (
          <>
            {/* A visitor comes to see what it does, and an owner to see what is wrong. */}
            {isDemo && <Prevented of={data.prevented} />}
            {/* An old verdict must not reassure anyone while the database cannot be read. */}
            {overview.error === null && <Verdict overview={data} />}
            {!isDemo && <Prevented of={data.prevented} />}
            {!unused.includes('sales') && <ShopFigures takings={data.takings} />}
            <h2 className="overview-part">Queues</h2>
            <Stages stages={stagesOf(data)} />
            <OverTime />
            {/* Until something has run, this part says how to start it. */}
            <details className="customer-details" open={data.host.seen_at === null}>
              <summary>Details: destinations, processes and checkpoints</summary>
              <Standing overview={data} />
            </details>
          </>
        )}
      </Read>
    </Page>
  )
}
