/** One subject: what this customer may use now, and because of what. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import type { Answer } from '../api.ts'
import { Id } from '../components/copy-button.tsx'
import type { Column } from '../components/data-table.tsx'

import { Day, Moment } from '../components/moment.tsx'
import { Page } from '../components/page.tsx'
import { Read } from '../components/read.tsx'
import { Rows } from '../components/rows.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { groupedText, quantityText } from '../figures.ts'
import { linkOf, linkTo } from '../links.ts'
import type { Customer, PageProps } from './types.ts'
import { useSession } from '../session.tsx'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { orderTone, wordsOf } from '../words.ts'
import { SubjectActs } from './subject/acts.tsx'
import { Banner, IndexingBanner } from '../components/banner.tsx'
import { ProviderLink } from '../components/provider-link.tsx'
import { AccountSummary } from './subject/account.tsx'
import { Activity, Subscriptions } from './subject/activity.tsx'
import { CustomerEvents } from './subject/events.tsx'
import { Problems } from './subject/problems.tsx'
import { TopUps } from './subject/top-ups.tsx'
import { SaleDialogs } from './unserved/buttons.tsx'
import { Usage } from './subject/usage.tsx'

type Record = Answer<'GET /subjects/{subject}'>
type Ground = Record['grounds'][number]

/** The page. */
export function SubjectPage({ params }: PageProps): ReactNode {
  const { subject = '' } = params
  const read = useGet('GET /subjects/{subject}/summary', { params: { subject } })
  const known = read.data?.subjects.length === 1 ? read.data.subjects[0] : undefined
  const address = read.data?.address
  const lead = [
    known !== undefined && known !== subject && `Known to your app as ${visibleText(known)}`,
    address && !subject.toLowerCase().includes(address.toLowerCase()) && visibleText(address),
  ]
  return (
    <Page
      title={visibleText(subject)}
      kind="Customer"
      heading={<Id of={subject} label="customer" />}
      lead={lead.filter(Boolean).join(' · ') || undefined}
      actions={
        read.data && (
          <SubjectActs
            subject={known}
            balances={read.data.account?.balances ?? []}
            sources={read.data.sources}
            email={
              subject === known
                ? undefined
                : subject.split(/[\s<>]/).find((word) => word.includes('@'))
            }
          />
        )
      }
    >
      <Read of={read}>
        {(data) => (
          <SaleDialogs>
            <SubjectBody customer={data} />
          </SaleDialogs>
        )}
      </Read>
    </Page>
  )
}

function SubjectBody({ customer }: { customer: Customer }): ReactNode {
  const { access, subjects, account } = customer
  const { unused_pages: unused } = useSession()
  // Handlers record no payments or access, so empty lists of those would look like an unserved buyer.
  if (unused.includes('orders') && customer.orders.length + subjects.length === 0)
    return (
      <>
        {customer.indexing && <IndexingBanner />}
        {customer.problems.length + customer.unserved.length > 0 && (
          <Problems customer={customer} />
        )}
        <CustomerEvents events={customer.recent_events} />
      </>
    )
  return (
    <>
      {customer.indexing && <IndexingBanner />}
      <Problems customer={customer} />
      {subjects.length > 1 ? (
        <Rows
          title="Matching customers"
          columns={[
            { head: 'Customer', wide: true, cell: visibleText },
            { head: 'Current access', cell: (subject) => <AccessOf subject={subject} /> },
          ]}
          rows={subjects}
          keyOf={String}
          linkOf={(subject) => linkTo('subject', { subject })}
        />
      ) : (
        !unused.includes('grant') &&
        (account === null || Boolean(access?.may_use.length)) && <Access record={access} />
      )}
      {account !== null && <AccountSummary account={account} customer={customer} />}
      {account !== null && <TopUps account={account} />}
      <Usage periods={customer.usage} />
      <Activity customer={customer} />
      {/* With the app's own workflows, the entitlements and orders are the only account of what was bought. */}
      <details className="customer-details" open={account === null && !unused.includes('grant')}>
        <summary>Details: orders, ids and events</summary>
        <Details customer={customer} />
      </details>
      {customer.truncated && <p className="muted">Each list shows the newest 100 rows.</p>}
    </>
  )
}

function Details({ customer }: { customer: Customer }): ReactNode {
  const { access, orders } = customer
  const { grounds = [], customers = [], acts = [] } = access ?? {}
  return (
    <>
      {grounds.length > 0 && (
        <Rows
          title="Entitlements"
          columns={groundColumns}
          rows={grounds}
          keyOf={(row) => `${row.order_id} ${row.subject} ${row.entitlement}`}
          linkOf={({ order_id: id }) => linkTo('order', { order_id: id })}
        />
      )}
      <div className="columns">
        <Rows
          title="Orders"
          columns={orderColumns}
          rows={orders}
          keyOf={({ order_id: id }) => id}
          linkOf={({ order_id: id }) => linkTo('order', { order_id: id })}
        />
        {customer.subscriptions.length > 0 && <Subscriptions rows={customer.subscriptions} />}
        {customers.length > 0 && (
          <Rows
            title="Linked provider customers"
            columns={customerColumns}
            rows={customers}
            keyOf={({ source, customer_id: id }) => `${source} ${id}`}
          />
        )}
      </div>
      {customer.recent_events.length > 0 && <CustomerEvents events={customer.recent_events} />}
      {acts.length > 0 && (
        <Rows
          title="Links and merges"
          columns={actColumns}
          rows={acts}
          keyOf={({ act, target, acted_at: at }) => `${act} ${target} ${at}`}
        />
      )}
    </>
  )
}

/** One of several matching customers. */
function AccessOf({ subject }: { subject: string }): ReactNode {
  const { data } = useGet('GET /subjects/{subject}', { params: { subject } })
  return data && visibleText(data.may_use.map((each) => each.entitlement).join(', ') || 'none')
}

/** The answer, before anything else. */
function Access({ record }: { record: Record | null }): ReactNode {
  const { merged = [], may_use: usable = [] } = record ?? {}
  return (
    <Banner tone={usable.length > 0 ? 'good' : 'calm'}>
      <strong>{usable.length > 0 ? 'Current access: ' : 'No current access.'}</strong>
      {usable.map(({ entitlement, quantity, valid_until: until }, index) => (
        <span key={entitlement}>
          {index > 0 && ', '}
          {visibleText(entitlement)}
          {quantity !== '1' &&
            (Number(quantity) >= 1e15 ? ' (unlimited)' : ` × ${groupedText(quantity)}`)}
          {until !== null && (
            <>
              {' until '}
              <Day at={until} />
            </>
          )}
        </span>
      ))}
      {merged.length > 0 && <p>Merged from: {merged.map(visibleText).join(', ')}</p>}
    </Banner>
  )
}

function Cause({ of }: { of: Ground['granted'] }): ReactNode {
  if (of === null) return <span className="none">—</span>
  const to = of.event === null ? null : linkOf(of.event.kind, of.event.id)
  const when = <Moment at={of.decided_at} />
  // Without an event, an operator's reason is the only explanation.
  if (to !== null) return <Link to={to}>{when}</Link>
  return (
    <span className="wraps">
      {when}: {visibleText(of.reason === '' ? wordsOf(of.kind) : of.reason)}
    </span>
  )
}

const groundColumns: readonly Column<Ground>[] = [
  {
    head: 'Entitlement',
    cell: ({ entitlement, quantity }) =>
      `${visibleText(entitlement)}${quantity === null || quantity === '1' ? '' : ` × ${quantityText(quantity)}`}`,
  },
  {
    head: 'Status',
    cell: ({ in_force: now }) => (
      <StateBadge quiet state={now ? 'active' : 'inactive'} tone={now ? 'good' : 'calm'} />
    ),
  },
  {
    head: 'Order',
    wide: true,
    cell: ({ order_id: id }) => <span className="id-text">{visibleText(id)}</span>,
  },
  { head: 'Order state', cell: ({ order_state: state }) => <StateBadge quiet state={state} /> },
  { head: 'Granted', cell: ({ granted }) => <Cause of={granted} /> },
  { head: 'Last change', cell: ({ changed }) => <Cause of={changed} /> },
  { head: 'Until', align: 'end', cell: ({ valid_until: until }) => <Moment at={until} /> },
]

const orderColumns: readonly Column<Customer['orders'][number]>[] = [
  {
    head: 'Order',
    wide: true,
    cell: ({ order_id: id }) => <span className="id-text">{visibleText(id)}</span>,
  },
  { head: 'Workflow', cell: ({ workflow }) => visibleText(workflow) },
  {
    head: 'State',
    cell: (order) => <StateBadge quiet state={order.state} tone={orderTone(order)} />,
  },
  { head: 'Opened', align: 'end', cell: ({ opened_at: at }) => <Moment at={at} /> },
]

const customerColumns: readonly Column<Record['customers'][number]>[] = [
  {
    head: 'Customer',
    wide: true,
    cell: ({ customer_id: id, source }) => <ProviderLink source={source} id={id} />,
  },
  { head: 'Source', cell: ({ source }) => visibleText(source) },
  { head: 'Linked', align: 'end', cell: ({ linked_at: at }) => <Moment at={at} /> },
]

const actColumns: readonly Column<Record['acts'][number]>[] = [
  { head: 'Action', cell: ({ act }) => act },
  { head: 'From', cell: ({ target }) => visibleText(target) },
  { head: 'To', cell: ({ subject }) => visibleText(subject) },
  { head: 'Reason', wide: true, cell: ({ reason }) => visibleText(reason) },
  { head: 'Actor', cell: ({ actor }) => visibleText(actor) },
  { head: 'Time', align: 'end', cell: ({ acted_at: at }) => <Moment at={at} /> },
]
