/** The six entries of the navigation, and the tabs of each. */
import type { IconName } from './components/icons.tsx'
import { linkTo, pagePaths } from './links.ts'
import { usePath } from './location.ts'
import { matchPath } from './paths.ts'
import { useSession, type Permission, type Session } from './session.tsx'

interface Tab {
  readonly name: string
  readonly to: string
  /** Left out for a reader without this permission. */
  readonly needs?: Permission
  /** Left out with another way of signing in. */
  readonly door?: Session['door']
  /** Left out if the session lists it as unused. */
  readonly page?: Session['unused_pages'][number]
}

interface Entry {
  readonly name: string
  readonly icon: IconName
  /** The entry leads to the first one. */
  readonly tabs: readonly Tab[]
  /** The pages that its lists lead to. */
  readonly details: readonly string[]
}

const entries: readonly Entry[] = [
  {
    name: 'Overview',
    icon: 'overview',
    tabs: [{ name: 'Overview', to: pagePaths.overview }],
    details: [],
  },
  {
    name: 'Customers',
    icon: 'subject',
    tabs: [
      { name: 'All customers', to: pagePaths.subjects, page: 'customers' },
      { name: 'Entitlements', to: pagePaths.entitlements, page: 'grant' },
      { name: 'Grant access', to: pagePaths.grant, page: 'grant', needs: 'operate' },
    ],
    details: [pagePaths.subject],
  },
  {
    name: 'Payments',
    icon: 'card',
    tabs: [
      { name: 'In your app', to: pagePaths.orders, page: 'orders' },
      { name: 'At the provider', to: pagePaths.payments, page: 'payments' },
      { name: 'Report', to: pagePaths.sales, page: 'sales' },
    ],
    details: [pagePaths.order],
  },
  {
    name: 'Problems',
    icon: 'findings',
    tabs: [
      { name: 'All', to: linkTo('findings', {}, { state: 'unfinished' }) },
      { name: 'Waiting buyers', to: pagePaths.unserved },
    ],
    details: [pagePaths.finding],
  },
  {
    name: 'Events',
    icon: 'inbox',
    tabs: [
      { name: 'Received', to: pagePaths.events },
      { name: 'Failed', to: pagePaths.failures },
      { name: 'Requests', to: pagePaths.deliveries },
      { name: 'Rejected', to: pagePaths.rejections },
      { name: 'Outbox', to: pagePaths.outbox, page: 'outbox' },
    ],
    details: [pagePaths.event, pagePaths.operation],
  },
  {
    name: 'System',
    icon: 'system',
    tabs: [
      { name: 'Reconciliation', to: pagePaths.reconciliation, page: 'reconciliation' },
      { name: 'Audit log', to: pagePaths.audit },
      { name: 'Bulk actions', to: pagePaths.bulk },
      { name: 'Integrity checks', to: pagePaths.promises },
      { name: 'Decisions', to: pagePaths.decisions },
      { name: 'Effects', to: pagePaths.ledger, page: 'orders' },
      { name: 'Workflows', to: pagePaths.workflows, page: 'workflows' },
      { name: 'Sessions', to: pagePaths.sessions, needs: 'administer', door: 'oidc' },
    ],
    details: [pagePaths.bulk_act, pagePaths.workflow],
  },
]

interface ShownEntry extends Entry {
  readonly to: string
  readonly isCurrent: boolean
  readonly currentTab: Tab | undefined
}

/** The entries and tabs that the configuration can fill and the reader may use. */
export function useNavigation(): ShownEntry[] {
  const { permissions, unused_pages: unused, door: used } = useSession()
  const path = usePath()
  const isHere = (to: string): boolean => matchPath(to.replace(/\?.*/, ''), path) !== null
  return entries.flatMap((entry) => {
    const tabs = entry.tabs.filter(
      ({ needs, page, door = used }) =>
        door === used &&
        (needs === undefined || permissions.includes(needs)) &&
        (page === undefined || !unused.includes(page)),
    )
    if (tabs[0] === undefined) return []
    const currentTab = tabs.find(({ to }) => isHere(to))
    const isCurrent = currentTab !== undefined || entry.details.some(isHere)
    return { ...entry, tabs, to: tabs[0].to, isCurrent, currentTab }
  })
}

/** Whether a link has led to a tab that the configuration cannot fill. A first grant can be made in any app. */
export function useIsUnusedTab(): boolean {
  const { unused_pages: unused } = useSession()
  const path = usePath()
  const page = entries.flatMap(({ tabs }) => tabs).find(({ to }) => to === path)?.page
  return page !== undefined && page !== 'grant' && unused.includes(page)
}
