/** The order: where it stands and why, what is open about it, and its whole story in one line of time. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import { Id } from '../components/copy-button.tsx'
import { Icon } from '../components/icons.tsx'
import { Moment } from '../components/moment.tsx'
import { Money } from '../components/money.tsx'
import { Facts, Page, Section } from '../components/page.tsx'
import { Read } from '../components/read.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { linkOf, linkTo } from '../links.ts'
import type { PageProps } from './types.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { orderTone, sentence } from '../words.ts'
import { Operations } from './event/made.tsx'
import { Answers, OrderActs } from './order/acts.tsx'
import { OrderSummary } from './order/summary.tsx'
import { DisputeDeadline } from './order/dispute.tsx'
import { OrderGraph } from './order/graph.tsx'
import { OpenThings, Refused } from './order/open.tsx'
import { OrderRequests } from './order/requests.tsx'
import { OrderTimeline } from './order/timeline.tsx'
import { OrderRows } from './order/rows.tsx'
import { AnsweredBanner, UnservedBanner } from './unserved/banners.tsx'
import { SaleDialogs } from './unserved/buttons.tsx'
import type { OrderRecord } from './types.ts'
import { ProviderLink } from '../components/provider-link.tsx'
import { Banner } from '../components/banner.tsx'

/** The page. */
export function OrderPage({ params }: PageProps): ReactNode {
  const { order_id: id = '' } = params
  const read = useGet('GET /orders/{order_id}', { params: { order_id: id } })
  const record = read.data
  const order = record?.order ?? null
  const sold = record && soldOf(record)
  const idLine = <Id of={id} label="order id" />
  const kind = record ? kindOf(record) : 'Payment'
  return (
    <Page
      title={`${kind} ${visibleText(id)}`}
      kind={kind}
      heading={sold ? visibleText(sold) : idLine}
      lead={sold ? idLine : undefined}
      actions={record && <OrderActs record={record} />}
      facts={
        record?.unserved ? (
          <StateBadge state="not served" tone="bad" />
        ) : (
          order !== null && <StateBadge state={order.state} tone={orderTone(order)} />
        )
      }
    >
      <Read of={read} lines={8}>
        {(record) => (
          <SaleDialogs>
            <OrderBody id={id} record={record} />
          </SaleDialogs>
        )}
      </Read>
    </Page>
  )
}

function kindOf({ order, app_order: own }: OrderRecord): string {
  if (own || order === null || /^billing-.+-sale$/.test(order.workflow)) return 'Payment'
  if (/^billing-.+-subscription$/.test(order.workflow)) return 'Subscription'
  return order.workflow === 'grant' ? 'Grant' : `Order (${visibleText(order.workflow)})`
}

function soldOf({ summary, unserved, app_order: own }: OrderRecord): string {
  const names = summary.items.map(({ description, quantity }) =>
    quantity > 1 ? `${description} × ${quantity}` : description,
  )
  return own?.row?.description ?? ([...new Set(names)].join(' + ') || (unserved?.product ?? ''))
}

function OrderBody({ id, record }: { id: string; record: OrderRecord }): ReactNode {
  const { open, unserved, app_order: own } = record
  const [isDetailed, setDetailed] = useState(false)
  return (
    <>
      {record.payments
        .filter(({ applied }) => !applied)
        .map((payment) => (
          <Banner key={payment.payment_id} tone="bad">
            <strong>
              Payment rejected: <Money {...payment} /> paid.
            </strong>{' '}
            <Link to={linkTo('subject', { subject: id })}>Open the customer</Link>
          </Banner>
        ))}
      <SaleBanner record={record} />
      <DisputeDeadline record={record} />
      {needsReason(record) && <Why record={record} />}
      <OrderSummary record={record} />
      {!unserved && open.length > 0 && <OpenThings record={record} />}
      {own && <OrderRequests of={own} />}
      <Operations operations={record.operations} />
      {!unserved && <History record={record} />}
      <details
        className="customer-details"
        onToggle={(event) => setDetailed(event.currentTarget.open)}
      >
        <summary>Details: ids, states and evidence</summary>
        {isDetailed && <Details id={id} record={record} />}
      </details>
    </>
  )
}

function SaleBanner({ record }: { record: OrderRecord }): ReactNode {
  const { unserved, open, order_id: id, delivered_by_hand: answer } = record
  const problems = record.app_order?.problems ?? []
  const lines = problems.map((problem) => <p key={problem}>{visibleText(problem)}</p>)
  if (unserved) {
    const isHeld = unserved.cause === 'held'
    return (
      <UnservedBanner sale={unserved} reasons={isHeld ? problems.slice(0, 1) : []}>
        {lines.slice(isHeld ? 1 : 0)}
        {open.length > 0 ? (
          <OpenThings record={record} />
        ) : (
          <p>{visibleText(unserved.error ?? '')}</p>
        )}
      </UnservedBanner>
    )
  }
  return (
    <>
      {answer && <AnsweredBanner answer={answer} order={id} />}
      {problems.length > 0 && <Banner tone="bad">{lines}</Banner>}
    </>
  )
}

function History({ record }: { record: OrderRecord }): ReactNode {
  return (
    <>
      <OrderTimeline record={record} />
      {record.refused.length > 0 && <Refused refused={record.refused} />}
    </>
  )
}

function Details({ id, record }: { id: string; record: OrderRecord }): ReactNode {
  const { order, answers, events, app_order: own } = record
  return (
    <>
      {order !== null && !needsReason(record) && <Why record={record} />}
      {order !== null && (
        <div className="columns">
          <OrderFacts order={order} source={events[0]?.source} />
          {!own && <OrderGraph id={id} />}
        </div>
      )}
      {record.unserved && <History record={record} />}
      <OrderRows record={record} />
      {answers.length > 0 && <Answers answers={answers} />}
    </>
  )
}

function isServed({ order, unserved, app_order: own }: OrderRecord): boolean {
  if (unserved) return false
  return own ? order?.state === 'paid' : order?.entitles === true
}

/** Whether the summary leaves open why the buyer has nothing. */
function needsReason(record: OrderRecord): boolean {
  const isRefundedSale = kindOf(record) === 'Payment' && record.order?.state === 'refunded'
  const hasBanner = record.unserved !== undefined || record.delivered_by_hand !== undefined
  return !hasBanner && !record.app_order && !isServed(record) && !isRefundedSale
}

/** Why it is in its state, in one sentence. */
function Why({ record }: { record: OrderRecord }): ReactNode {
  const { why } = record
  if (why === null) {
    return (
      <div className="banner" data-tone="warn">
        <Icon name="alert" />
        <div className="banner-text">
          <strong>This order was never opened.</strong> Its events were rejected or are still
          waiting.
        </div>
      </div>
    )
  }
  const to = why.event === null ? null : linkOf(why.event.kind, why.event.id)
  return (
    <div className="banner" data-tone={isServed(record) ? 'good' : 'calm'}>
      <Icon name={isServed(record) ? 'check' : 'clock'} />
      <div className="banner-text">
        <strong>{visibleText(sentence(why.state))}:</strong> {visibleText(why.text)}
        {why.since !== null && (
          <span className="muted">
            {' '}
            since <Moment at={why.since} show="both" />
          </span>
        )}
        {to !== null && (
          <>
            {' '}
            <Link to={to}>View the event</Link>
          </>
        )}
      </div>
    </div>
  )
}

function OrderFacts({
  order,
  source,
}: {
  source: string | undefined
  order: NonNullable<OrderRecord['order']>
}): ReactNode {
  const { names } = order
  return (
    <Section title="Details">
      <Facts
        of={[
          ['Order id', <Id key="id" of={order.order_id} label="order id" />],
          ['Account', order.provider_account],
          ['Opened', <Moment key="opened" at={order.opened_at} show="both" />],
          ['Changed', <Moment key="updated" at={order.updated_at} show="both" />],
          ['Version', order.version],
          ...names.map(
            ({ kind, name }) =>
              [
                kind.replaceAll('_', ' '),
                <Id key={name} of={name} label={kind}>
                  <ProviderLink source={source} id={name} />
                </Id>,
              ] as const,
          ),
        ]}
      />
    </Section>
  )
}
