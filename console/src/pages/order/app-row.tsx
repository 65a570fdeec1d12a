/** The app's own row of an order, as it is now. */
import type { ReactNode } from 'react'
import { Facts, Section } from '../../components/page.tsx'
import { visibleText } from '../../visible-text.ts'
import type { OrderRecord } from '../types.ts'

export function AppRow({ of }: { of: NonNullable<OrderRecord['app_order']> }): ReactNode {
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
          ['Buyer', of.sale?.email ? visibleText(of.sale.email) : undefined],
          [
            'Items',
            of.sale?.items.map(({ quantity, description, total }, index) => (
              <div key={index}>{`${quantity} × ${visibleText(description)}, ${total}`}</div>
            )) ??
              (of.from_sale && 'Shown to operators while the payload is kept'),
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
