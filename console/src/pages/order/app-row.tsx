/** The app's own row of an order, as it is now. */
import type { ReactNode } from 'react'
import { Moment } from '../../components/moment.tsx'
import { Money } from '../../components/money.tsx'
import { Facts, Section } from '../../components/page.tsx'
import { visibleText } from '../../visible-text.ts'
import type { OrderRecord } from '../types.ts'

function ifKnown(text: string | null | undefined): string | undefined {
  return text ? visibleText(text) : undefined
}

export function AppRow({
  of,
  order,
  paid,
}: {
  of: NonNullable<OrderRecord['app_order']>
  order: OrderRecord['order']
  paid: OrderRecord['payments']
}): ReactNode {
  const buyer = of.sale?.email ?? order?.subject
  const { row, row_error: error, kept, fulfilled, authorized } = of
  const absence = error === null ? 'No row has this id' : `Cannot be read: ${error}`
  return (
    <Section title={of.from_sale ? 'Sale' : 'Row in your table'}>
      <Facts
        of={[
          ['Number', row?.number === undefined ? undefined : visibleText(row.number)],
          ['Description', row?.description && visibleText(row.description)],
          [
            'In your app',
            row?.link && (
              <a href={row.link} target="_blank" rel="noreferrer">
                {visibleText(row.link)}
              </a>
            ),
          ],
          [
            'Buyer',
            buyer
              ? visibleText(buyer)
              : of.from_sale &&
                'Shown to admins while the payload is kept, or with orders.keepBuyers',
          ],
          ['Name', ifKnown(of.sale?.name)],
          ['Country', ifKnown(of.sale?.country)],
          ['Invoice', ifKnown(of.sale?.invoice_number)],
          ['Discount', ifKnown(of.sale?.discount)],
          ['Coupon', ifKnown(of.sale?.coupon)],
          [
            'Items',
            of.sale?.items.map(({ quantity, description, total }, index) => (
              <div key={index}>
                {quantity} × {visibleText(description)}, <span className="money">{total}</span>
              </div>
            )) ??
              (of.from_sale && 'Shown to operators, unless the buyer was erased'),
          ],
          [
            'Paid',
            paid.length === 0
              ? undefined
              : paid.map((each) => (
                  <div key={each.payment_id}>
                    <Money {...each} />
                    <div>
                      <Moment at={each.paid_at} show="clock" />
                    </div>
                  </div>
                )),
          ],
          ['Payable by account', row?.account === undefined ? undefined : visibleText(row.account)],
          [
            'State',
            of.from_sale ? undefined : visibleText(row === null ? absence : String(row.state)),
          ],
          ['Total', row === null ? undefined : visibleText(row.total)],
          ['Installments', row?.installments === true ? 'Allowed' : undefined],
          ['Money kept', kept ?? 'No payment is recorded'],
          ['Authorized', authorized],
          ['Due', row?.due],
          ['Fulfilled by Hookledger', fulfilled ? 'Yes' : 'No'],
        ]}
      />
    </Section>
  )
}
