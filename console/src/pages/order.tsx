/** The order: where it stands and why, what is open about it, and its whole story in one line of time. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { Id } from '../components/copy-button.tsx'
import { Icon } from '../components/icons.tsx'
import { JsonView } from '../components/json-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Money } from '../components/money.tsx'
import { Facts, Page, Section } from '../components/page.tsx'
import { Read } from '../components/read.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { Story } from '../components/story.tsx'
import { linkOf, linkTo } from '../links.ts'
import type { PageProps } from './types.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { sentence } from '../words.ts'
import { Operations } from './event/made.tsx'
import { Answers, OrderActs } from './order/acts.tsx'
import { AppRow } from './order/app-row.tsx'
import { DisputeDeadline } from './order/dispute.tsx'
import { OrderGraph } from './order/graph.tsx'
import { OpenThings, Refused } from './order/open.tsx'
import { OrderRequests } from './order/requests.tsx'
import { OrderRows } from './order/rows.tsx'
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
  const own = record?.app_order
  const idLine = <Id of={id} label="order id" />
  return (
    <Page
      title={`Order ${visibleText(id)}`}
      kind={
        sold?.kind ??
        (order === null || own ? 'Order' : `Order of workflow ${visibleText(order.workflow)}`)
      }
      heading={sold ? visibleText(sold.products) : idLine}
      lead={sold && !own ? idLine : undefined}
      actions={order !== null && <OrderActs order={order} own={own} open={record?.open ?? []} />}
      facts={
        order !== null && (
          <>
            <StateBadge state={order.state} tone={record && isServed(record) ? 'good' : 'calm'} />
            <span className="muted">
              {own
                ? own.fulfilled
                  ? 'fulfilled'
                  : 'not fulfilled'
                : order.entitles
                  ? 'grants access'
                  : 'grants no access'}
            </span>
          </>
        )
      }
    >
      <Read of={read} lines={8}>
        {(record) => <OrderBody id={id} record={record} />}
      </Read>
    </Page>
  )
}

interface SoldItem {
  readonly product: string
  readonly quantity: number
}

/** What an order sold: a sale's items, a row's description, or the items that a subscription last had. */
function soldOf({
  order,
  effects,
  decisions,
  app_order: own,
}: OrderRecord): { kind: string; products: string } | undefined {
  const bought =
    own?.row?.description ??
    own?.sale?.items
      .map(({ description, quantity }) =>
        quantity > 1 ? `${description} × ${quantity}` : description,
      )
      .join(' + ')
  if (bought) return { kind: 'Order', products: bought }
  const kind = /^billing-.+-(sale|subscription)$/.exec(order?.workflow ?? '')?.[1]
  if (kind === undefined) return undefined
  const memos = decisions.flatMap(
    ({ evidence }) => (evidence as { memo?: { items?: SoldItem[] } } | null)?.memo ?? [],
  )
  const items =
    memos.at(-1)?.items ??
    effects.flatMap(({ effect_type: type, data }) => (type === 'item' ? (data as SoldItem) : []))
  const names = items
    .filter(({ quantity }) => quantity > 0)
    .map(({ product, quantity }) => (quantity > 1 ? `${product} × ${quantity}` : product))
  return names.length === 0 ? undefined : { kind: sentence(kind), products: names.join(' + ') }
}

function OrderBody({ id, record }: { id: string; record: OrderRecord }): ReactNode {
  const { open, app_order: own } = record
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
      {own?.problems.map((problem) => (
        <Banner key={problem} tone="bad">
          {visibleText(problem)}
        </Banner>
      ))}
      <DisputeDeadline record={record} />
      {!own && <Why record={record} />}
      {open.length > 0 && <OpenThings open={open} />}
      {own && (
        <AppRow
          of={own}
          order={record.order}
          paid={record.payments.filter(({ applied }) => applied)}
        />
      )}
      {own && <OrderRequests of={own} />}
      {own && record.order !== null ? (
        <>
          {record.operations.length > 0 && <Operations operations={record.operations} none="" />}
          <details className="customer-details">
            <summary>Details: ids, timeline and effects</summary>
            <Why record={record} />
            <History id={id} record={record} />
          </details>
        </>
      ) : (
        <History id={id} record={record} />
      )}
    </>
  )
}

function History({ id, record }: { id: string; record: OrderRecord }): ReactNode {
  const { refused, timeline, decisions, omitted_decisions: omitted, app_order: own } = record
  return (
    <>
      {record.order !== null && (
        <div className="columns">
          <OrderFacts
            order={record.order}
            paid={own ? [] : record.payments.filter(({ applied }) => applied)}
            source={record.events[0]?.source}
            subject={
              record.order.subject ??
              record.entitlements[0]?.subject ??
              own?.sale?.email ??
              undefined
            }
          />
          {!own && <OrderGraph id={id} />}
        </div>
      )}
      <Section title="Timeline" aside={omitted > 0 && `${omitted} older decisions are left out`}>
        <Story
          label="Timeline of this order"
          entries={timeline}
          own={{ kind: 'order', id }}
          evidenceOf={({ what, decision_id: decision }) =>
            what === 'decided'
              ? evidence(decisions.find((each) => each.decision_id === decision)?.evidence)
              : undefined
          }
        />
      </Section>
      {refused.length > 0 && <Refused refused={refused} />}
      <OrderRows record={record} />
      {record.answers.length > 0 && <Answers answers={record.answers} />}
    </>
  )
}

function evidence(of: unknown): ReactNode {
  const given = typeof of === 'object' && of !== null && Object.keys(of).length > 0
  return given ? <JsonView value={of} label="evidence" open={3} /> : undefined
}

function isServed({ order, app_order: own }: OrderRecord): boolean {
  return own ? order?.state === 'paid' : order?.entitles === true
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
  paid,
  source,
  subject,
}: {
  paid: OrderRecord['payments']
  source: string | undefined
  subject: string | undefined
  order: NonNullable<OrderRecord['order']>
}): ReactNode {
  const { names } = order
  return (
    <Section title="Details">
      <Facts
        of={[
          [
            'Customer',
            <Link key="subject" to={linkTo('subject', { subject: subject ?? order.order_id })}>
              {visibleText(subject ?? 'Not identified: view activity')}
            </Link>,
          ],
          [
            'Paid',
            paid.length === 0
              ? undefined
              : paid.map((each) => (
                  <div key={each.payment_id}>
                    <Money {...each} />
                  </div>
                )),
          ],
          [
            'Expected',
            order.expected_amount === null ? undefined : (
              <Money key="money" amount={order.expected_amount} currency={order.currency} />
            ),
          ],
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
