/** A customer's payments, refunds, credit history and messages. */
import { useState, type ReactNode } from 'react'
import type { Column } from '../../components/data-table.tsx'
import { ExportLink } from '../../components/list-view.tsx'
import { Day, Moment } from '../../components/moment.tsx'
import { Count, Money } from '../../components/money.tsx'
import { ProviderLink } from '../../components/provider-link.tsx'
import { Rows } from '../../components/rows.tsx'
import { StateBadge, Tag } from '../../components/state-badge.tsx'
import { amountText, groupedText, shortId } from '../../figures.ts'
import { linkOf, linkTo } from '../../links.ts'
import { useMay } from '../../session.tsx'
import { visibleText } from '../../visible-text.ts'
import type { Account, Customer } from '../types.ts'
import { RefundButton } from './money-actions.tsx'
import { Link } from 'wouter'

type Payment = Customer['payments'][number]

const state: Column<{ state: string }> = {
  head: 'Status',
  cell: (row) => <StateBadge quiet state={row.state} />,
}

const refundColumns: Column<Customer['refunds'][number]>[] = [
  { head: 'Refund', wide: true, cell: (row) => visibleText(row.refund_id || row.effect_type) },
  {
    head: 'Status',
    cell: (row) => <StateBadge quiet state={row.reversed ? 'reversed' : 'refunded'} />,
  },
  { head: 'Amount', align: 'end', cell: (row) => <Money {...row} /> },
  { head: 'Date', align: 'end', cell: (row) => <Day at={row.recorded_at} /> },
]

const creditColumns: Column<Customer['credits'][number]>[] = [
  { head: 'Credit', wide: true, cell: (row) => visibleText(row.credit) },
  { head: 'Balance', align: 'end', cell: (row) => <Count of={row.balance} /> },
  { head: 'Frozen', align: 'end', cell: (row) => <Count of={row.frozen} /> },
  { head: 'Upcoming', align: 'end', cell: (row) => <Count of={row.upcoming} /> },
]

const changes: Readonly<Record<string, string>> = {
  grant: 'Granted',
  spend: 'Spent',
  unspend: 'Returned',
  revoke: 'Taken back',
  restore: 'Restored',
  expire: 'Expired',
}

/** For entries without a reason or a key. */
const causes: Readonly<Record<string, string>> = {
  grant: 'purchase',
  revoke: 'refund, dispute or plan change',
}

/** For credits that a sale granted. */
const sales: Readonly<Record<string, string>> = { change: 'plan change' }

function reasonOf({ kind, reason, key, sale }: Account['history'][number]): string {
  const sold = kind === 'grant' && sale !== null ? (sales[sale] ?? sale) : null
  return reason ?? key ?? sold ?? causes[kind] ?? ''
}

const historyColumns: Column<Account['history'][number]>[] = [
  { head: 'Change', cell: ({ kind }) => changes[kind] ?? kind },
  {
    head: 'Reason',
    wide: true,
    cell: (entry) => <span className="wraps">{visibleText(reasonOf(entry))}</span>,
  },
  {
    head: 'Amount',
    align: 'end',
    cell: ({ amount, credit }) =>
      `${amount.startsWith('-') ? '\u2212' : '+'}${groupedText(amount.replace('-', ''))} ${visibleText(credit)}`,
  },
  { head: 'Date', align: 'end', cell: ({ at }) => <Day at={at} /> },
]

const messageColumns: Column<Customer['messages'][number]>[] = [
  {
    head: 'Operation',
    wide: true,
    cell: ({ name, request }) => (
      <span className="wraps">
        {visibleText(name)}
        {request !== null && <span className="muted">: {visibleText(request)}</span>}
      </span>
    ),
  },
  { head: 'To', cell: (row) => visibleText(row.destination) },
  {
    head: 'Status',
    cell: (row) =>
      row.refusal === null ? (
        state.cell(row)
      ) : (
        <span className="wraps">
          <StateBadge quiet state="refused" tone="bad" /> {visibleText(row.refusal)}
        </span>
      ),
  },
  { head: 'Created', align: 'end', cell: (row) => <Moment at={row.created_at} /> },
]

const subscriptionColumns: Column<Customer['subscriptions'][number]>[] = [
  {
    head: 'Subscription',
    wide: true,
    cell: (row) => <ProviderLink source={row.source} id={row.subscription_id} />,
  },
  state,
  { head: 'Access ends', align: 'end', cell: (row) => <Moment at={row.access_until} /> },
]

const keyOf = <Row,>(row: Row): string => JSON.stringify(row)

/** A refund that names no payment, such as a credit note, counts against its order's first one. */
function refundedOf(payment: Payment, { payments, refunds }: Customer): bigint {
  const first = payments.findLast((each) => each.applied && each.order_id === payment.order_id)
  return refunds
    .filter((each) => !each.reversed && each.order_id === payment.order_id)
    .filter((each) => (each.payment_id ?? first?.payment_id) === payment.payment_id)
    .reduce((sum, each) => sum + BigInt(each.amount), 0n)
}

function isRefundable(payment: Payment, customer: Customer): boolean {
  const order = customer.orders.find((each) => each.order_id === payment.order_id)
  const isSale = /^billing-.+-sale$/.test(order?.workflow ?? '')
  const isOpen = order?.state === 'paid' || order?.state === 'refunded'
  return (
    isSale && isOpen && payment.applied && refundedOf(payment, customer) < BigInt(payment.amount)
  )
}

function PaymentStatus({ payment, customer }: { payment: Payment; customer: Customer }): ReactNode {
  if (!payment.applied) return <StateBadge quiet state="rejected" tone="bad" />
  const order = customer.orders.find((each) => each.order_id === payment.order_id)
  if (order?.state === 'disputed' || order?.state === 'lost')
    return (
      <StateBadge quiet state={order.state === 'lost' ? 'charged back' : 'disputed'} tone="bad" />
    )
  const refunded = refundedOf(payment, customer)
  if (customer.unserved.some(({ id }) => id === payment.order_id))
    return <StateBadge quiet state="paid, not served" tone="bad" />
  if (refunded === 0n) return <StateBadge quiet state="paid" tone="good" />
  const part =
    refunded < BigInt(payment.amount) ? `${amountText(String(refunded), payment.currency)} ` : ''
  return <StateBadge quiet state={`${part}refunded`} tone="warn" />
}

const productColumn: Column<Payment> = {
  head: 'Product',
  cell: ({ product, items, order_id }) => (
    <Link to={linkTo('order', { order_id })}>
      {visibleText(product ?? items ?? `Order ${shortId(order_id)}`)}
    </Link>
  ),
}

function noPaymentsText({ problems, unserved }: Customer): string {
  if (problems.some(({ fix }) => fix === 'link'))
    return 'The payment appears here once the customer is linked.'
  return unserved.length > 0 ? 'The payment above appears here once it is recorded.' : 'None.'
}

/** The tables. */
export function Activity({ customer }: { customer: Customer }): ReactNode {
  const { payments, refunds, credits, account, subjects } = customer
  const paymentColumns: Column<Payment>[] = [
    productColumn,
    {
      head: 'Status',
      cell: (row) => (
        <>
          <PaymentStatus payment={row} customer={customer} />
          {row.imported && (
            <>
              {' '}
              <Tag>imported</Tag>
            </>
          )}
        </>
      ),
    },
    {
      head: 'Payment',
      wide: true,
      cell: (row) => <ProviderLink source={row.source} id={row.payment_id} />,
    },
    { head: 'Amount', align: 'end', cell: (row) => <Money {...row} /> },
    { head: 'Date', align: 'end', cell: (row) => <Day at={row.paid_at} /> },
  ]
  if (useMay('operate') && customer.operator_actions.includes('refund'))
    paymentColumns.push({
      head: 'Action',
      align: 'end',
      cell: (row) => <RefundButton payment={row} isPossible={isRefundable(row, customer)} />,
    })
  return (
    <>
      <Rows
        title="Payments"
        none={noPaymentsText(customer)}
        aside={
          payments.some(({ imported }) => imported) && (
            <span className="muted">
              Imported payments granted no credits for the time before the import.
            </span>
          )
        }
        columns={paymentColumns}
        rows={payments.toSorted((a, b) => b.paid_at.localeCompare(a.paid_at))}
        keyOf={keyOf}
      />
      {refunds.length > 0 && (
        <Rows
          title="Refunds"
          columns={refundColumns}
          rows={refunds}
          keyOf={keyOf}
          linkOf={(row) => linkOf('order', row.order_id)}
        />
      )}
      {/* The account summary needs a catalogue and a single subject, but stored credits exist without them. */}
      {account === null && credits.length > 0 && (
        <Rows title="Credits" columns={creditColumns} rows={credits} keyOf={keyOf} />
      )}
      {account !== null && account.balances.length > 0 && (
        <CreditHistory subject={subjects[0] ?? ''} entries={account.history} />
      )}
      {customer.messages.length > 0 && (
        <Rows
          title="Operations"
          columns={messageColumns}
          rows={customer.messages}
          keyOf={keyOf}
          linkOf={(row) => linkOf('operation', row.operation_id)}
        />
      )}
    </>
  )
}

function CreditHistory({
  subject,
  entries,
}: {
  subject: string
  entries: Account['history']
}): ReactNode {
  const [most, setMost] = useState(10)
  return (
    <Rows
      title="Credit history"
      aside={
        <>
          {entries.length > most && (
            <button
              type="button"
              className="button plain small"
              onClick={() => setMost(entries.length)}
            >
              Show the newest {entries.length}
            </button>
          )}
          <ExportLink list="credits" query={{ customer: subject }} />
        </>
      }
      columns={historyColumns}
      rows={entries.slice(0, most)}
      keyOf={(entry) => String(entries.indexOf(entry))}
    />
  )
}

export function Subscriptions({ rows }: { rows: Customer['subscriptions'] }): ReactNode {
  return <Rows title="Subscriptions" columns={subscriptionColumns} rows={rows} keyOf={keyOf} />
}
