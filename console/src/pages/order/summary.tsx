/** Who bought what, what was paid and what was delivered. An order of the app's table also shows its row. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { Day, Moment } from '../../components/moment.tsx'
import { Money } from '../../components/money.tsx'
import { Facts, Section } from '../../components/page.tsx'
import { quantityText } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import { visibleText } from '../../visible-text.ts'
import { buyerText } from '../../words.ts'
import type { OrderRecord } from '../types.ts'

type Fact = readonly [name: string, value: ReactNode]

function ifKnown(text: string | null | undefined): string | undefined {
  return text ? visibleText(text) : undefined
}

function lines<T>(items: readonly T[], line: (item: T) => ReactNode): ReactNode {
  return items.length === 0 ? undefined : items.map((item, at) => <div key={at}>{line(item)}</div>)
}

export function OrderSummary({ record }: { record: OrderRecord }): ReactNode {
  const own = record.app_order
  return (
    <div className="columns order-summary">
      <Section title="Purchase">
        <Facts of={purchaseFacts(record)} />
      </Section>
      <Section title="Money and delivery">
        <Facts of={[...moneyFacts(record), ...deliveryFacts(record)]} />
      </Section>
      {own && !own.from_sale && (
        <Section title="Row in your table">
          <Facts of={rowFacts(own)} />
        </Section>
      )}
    </div>
  )
}

function purchaseFacts({ summary, unserved, order_id: id, app_order: own }: OrderRecord): Fact[] {
  const { email, items } = summary
  const customer = summary.customer ?? unserved?.subject ?? null
  const buyer = customer === null ? email : buyerText(customer)
  return [
    [
      'Buyer',
      <Link key="buyer" to={linkTo('subject', { subject: customer ?? email ?? id })}>
        {visibleText(buyer ?? 'Unknown or hidden: view activity')}
      </Link>,
    ],
    ['Email', email === buyer ? undefined : ifKnown(email)],
    ['Name', ifKnown(summary.name)],
    ['Country', ifKnown(summary.country)],
    [
      'Items',
      lines(items, ({ quantity, description, total }) =>
        visibleText(
          `${quantity > 0 ? `${quantity} × ` : ''}${description}${total ? `, ${total}` : ''}`,
        ),
      ) ??
        ifKnown(own?.row?.description ?? unserved?.product) ??
        (own?.from_sale && 'Shown to operators, unless the buyer was erased'),
    ],
    ['Invoice', ifKnown(summary.invoice_number)],
  ]
}

function moneyFacts({ summary, order, payments, unserved, app_order: own }: OrderRecord): Fact[] {
  const paid = payments.filter(({ applied }) => applied)
  return [
    [
      'Paid',
      lines(paid, (each) => (
        <>
          <Money {...each} />
          <div className="muted">
            <Moment at={each.paid_at} show="clock" />
          </div>
        </>
      )) ??
        (unserved && <Money key="paid" {...unserved} />),
    ],
    [
      'Expected',
      order?.expected_amount == null ? undefined : (
        <Money key="money" amount={order.expected_amount} currency={order.currency} />
      ),
    ],
    ['Tax', ifKnown(summary.tax)],
    ['Discount', ifKnown(summary.discount)],
    ['Coupon', ifKnown(summary.coupon)],
    ['Refunded', lines(summary.refunded, (each) => <Money {...each} />)],
    ['Money kept', own && (own.kept ?? 'No payment is recorded')],
    ['Authorized', own?.authorized],
    ['Due', own?.row?.due],
  ]
}

function deliveryFacts({ summary, entitlements, app_order: own, unserved }: OrderRecord): Fact[] {
  const { subscription, credits, imported } = summary
  const access = lines(entitlements, ({ entitlement, quantity, active, valid_until: until }) => (
    <>
      {visibleText(entitlement)}
      {quantity !== null && quantity !== '1' && ` × ${quantityText(quantity)}`}
      {active
        ? until !== null && (
            <>
              {' '}
              until <Day at={until} />
            </>
          )
        : ' (inactive)'}
    </>
  ))
  const otherwise =
    subscription === null ? (
      own || credits.length > 0 ? undefined : (
        'None'
      )
    ) : (
      <Link to={linkTo('order', { order_id: subscription })}>Through its subscription</Link>
    )
  return [
    ['Fulfilled', own && (own.fulfilled && !unserved ? 'Yes' : 'No')],
    ['Access', access ?? otherwise],
    ['Credits granted', lines(credits, visibleText)],
    ['Imported', imported ? 'Yes, without credits for the time before the import' : undefined],
  ]
}

function rowFacts({ row, row_error: error }: NonNullable<OrderRecord['app_order']>): Fact[] {
  if (row === null)
    return [
      ['State', error === null ? 'No row has this id' : visibleText(`Cannot be read: ${error}`)],
    ]
  return [
    ['Number', ifKnown(row.number)],
    [
      'In your app',
      row.link && (
        <a href={row.link} target="_blank" rel="noreferrer">
          {visibleText(row.link)}
        </a>
      ),
    ],
    ['Payable by account', ifKnown(row.account)],
    ['State', visibleText(String(row.state))],
    ['Total', visibleText(row.total)],
    ['Installments', row.installments ? 'Allowed' : undefined],
  ]
}
