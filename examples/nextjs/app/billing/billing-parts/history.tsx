/** Invoices and one-time purchases. */
import type { ReactNode } from 'react'
import { capitalized, date, humanized, money } from './format'
import { client, useBilling, useNames } from './state'
import { texts } from './texts'
import { Note, useRun } from './ui'

function stateText(
  row: Parameters<typeof money>[1] & {
    state: string
    amount: number
    returned?: number | undefined
  },
) {
  const { state, amount, returned } = row
  const text = texts.invoiceState[state] ?? capitalized(humanized(state))
  if (!returned || returned >= amount) return text
  const part = (state === 'lost' ? texts.returned : texts.refunded)(money(returned, row))
  return state === 'refunded' ? part : `${text}, ${part}`
}

export function History() {
  const { invoices: page, errors } = useBilling()
  const { nameOf } = useNames()
  const { run, error } = useRun()
  const { invoices = [], purchases = [], cursor } = page ?? {}
  return (
    <>
      {(invoices.length > 0 || errors.invoices) && (
        <section className="hl-card" aria-label={texts.invoices}>
          <h2 className="hl-muted">{texts.invoices}</h2>
          <Table
            columns={texts.columns}
            rows={invoices.map((each) => [
              date(each.date),
              money(each.amount, each),
              stateText(each),
              <span key="links">
                {each.url && <a href={each.url}>{texts.view}</a>}{' '}
                {each.pdf && <a href={each.pdf}>{texts.pdf}</a>}
              </span>,
            ])}
          />
          {(errors.invoices || error) && <Note>{texts.unavailable}</Note>}
          {cursor && (
            <button onClick={() => run(() => client.invoices({ cursor }))}>{texts.more}</button>
          )}
        </section>
      )}
      {purchases.length > 0 && (
        <section className="hl-card" aria-label={texts.purchases}>
          <h2 className="hl-muted">{texts.purchases}</h2>
          <Table
            columns={texts.purchaseColumns}
            rows={purchases.map((each) => [
              date(each.paidAt),
              each.items.map((item) => texts.units(item.quantity, nameOf(item.product))).join(', '),
              money(each.amount, each),
              stateText(each),
            ])}
          />
        </section>
      )}
    </>
  )
}

function Table({ columns, rows }: { columns: string[]; rows: ReactNode[][] }) {
  if (rows.length === 0) return null
  return (
    <table>
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column}>{column}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((cells, row) => (
          <tr key={row}>
            {cells.map((cell, column) => (
              <td key={column}>{cell}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}
