/** The pages that stand in the navigation, in the order in which a problem is looked into. */
import type { Answer } from './api.ts'
import type { IconName } from './components/icons.tsx'
import { linkTo, pagePaths } from './links.ts'
import type { Permission } from './session.tsx'

/** An entry. */
export interface NavigationEntry {
  readonly text: string
  readonly to: string
  readonly icon: IconName
  /** The paths that belong to it: it is marked on all pages below them. */
  readonly within: readonly string[]
  /** Left out for those who have it not. */
  readonly needs?: Permission
  /** Left out with another way of signing in. */
  readonly door?: Answer<'GET /session'>['door']
  /** Left out if the session lists it as unused. */
  readonly page?: Answer<'GET /session'>['unused_pages'][number]
}

/** The groups; the first has no name. */
export const navigationGroups: readonly {
  readonly name: string
  readonly entries: readonly NavigationEntry[]
}[] = [
  {
    name: '',
    entries: [{ text: 'Overview', to: pagePaths.overview, icon: 'overview', within: ['/'] }],
  },
  {
    name: 'Browse',
    entries: [
      { text: 'Inbox', to: pagePaths.events, icon: 'inbox', within: ['/inbox', '/events'] },
      { text: 'Orders', page: 'orders', to: pagePaths.orders, icon: 'orders', within: ['/orders'] },
      {
        text: 'Customers',
        page: 'customers',
        to: pagePaths.subjects,
        icon: 'subject',
        within: ['/subjects', '/entitlements'],
      },
      { text: 'Ledger', to: pagePaths.ledger, icon: 'ledger', within: ['/ledger'] },
      {
        text: 'Outbox',
        page: 'outbox',
        to: pagePaths.outbox,
        icon: 'outbox',
        within: ['/outbox', '/operations'],
      },
    ],
  },
  {
    name: 'Verify',
    entries: [
      {
        text: 'Payments',
        page: 'payments',
        to: pagePaths.payments,
        icon: 'card',
        within: ['/payments'],
      },
      {
        text: 'Reconciliation',
        page: 'reconciliation',
        to: pagePaths.reconciliation,
        icon: 'reconciliation',
        within: ['/reconciliation'],
      },
      {
        text: 'Findings',
        // who looks here at night looks for what is open
        to: linkTo('findings', {}, { state: 'unfinished' }),
        icon: 'findings',
        within: ['/findings'],
      },
    ],
  },
  {
    name: 'Actions',
    entries: [
      { text: 'Bulk actions', to: pagePaths.bulk, icon: 'bulk', within: ['/bulk'] },
      {
        text: 'Grant',
        page: 'grant',
        to: pagePaths.grant,
        icon: 'grant',
        within: ['/grant'],
        needs: 'operate',
      },
    ],
  },
  {
    name: 'Reports',
    entries: [
      { text: 'Sales', page: 'sales', to: pagePaths.sales, icon: 'sales', within: ['/sales'] },
      { text: 'Exports', to: pagePaths.exports, icon: 'download', within: ['/exports'] },
      { text: 'Integrity checks', to: pagePaths.promises, icon: 'check', within: ['/promises'] },
      {
        text: 'Workflows',
        page: 'workflows',
        to: pagePaths.workflows,
        icon: 'workflow',
        within: ['/workflows'],
      },
      { text: 'Audit log', to: pagePaths.audit, icon: 'audit', within: ['/audit-log'] },
      {
        text: 'Sessions',
        to: pagePaths.sessions,
        icon: 'session',
        within: ['/sessions'],
        needs: 'administer',
        door: 'oidc',
      },
    ],
  },
]

/** What the owner of a shop needs every day comes first, and the machinery under one heading below. */
export function shopGroups(): typeof navigationGroups {
  const entries = navigationGroups
    .flatMap((group) => group.entries)
    .map((entry) => (entry.text === 'Findings' ? { ...entry, text: 'Problems' } : entry))
  const first = ['Overview', 'Orders', 'Payments', 'Problems'].flatMap((text) =>
    entries.filter((entry) => entry.text === text),
  )
  return [
    { name: '', entries: first },
    { name: 'More', entries: entries.filter((entry) => !first.includes(entry)) },
  ]
}
