/** The refunds, captures and cancellations of one of the app's orders, and the operator's refund. */
import { useState, type ReactNode } from 'react'
import type { Act } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Field } from '../../components/field.tsx'
import { Money } from '../../components/money.tsx'
import { Rows } from '../../components/rows.tsx'
import { StateBadge } from '../../components/state-badge.tsx'
import { amountText, minorUnitsOf } from '../../figures.ts'
import { useAct } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import type { OrderRecord } from '../types.ts'

type AppOrder = NonNullable<OrderRecord['app_order']>
type Refundable = AppOrder['refundable'][number]

const kinds = { refund: 'Refund', capture: 'Capture', cancel: 'Cancellation' }
const tones = { pending: 'warn', done: 'good', failed: 'bad' } as const
const origins = {
  app: 'Your app',
  hook: 'A hook',
  operator: 'An operator',
  repair: 'A repair',
  auto: 'autoCapture',
}

/** A button for each payment that has something left to refund. */
export function refundActs(id: string, { refundable }: AppOrder): Act[] {
  return refundable.map((each) => ({
    name: refundable.length === 1 ? 'Refund' : `Refund ${visibleText(each.payment)}`,
    open: (close) => <RefundDialog id={id} of={each} close={close} />,
  }))
}

/** Nothing is shown for an order that has no request. */
export function OrderRequests({ of: { requests } }: { of: AppOrder }): ReactNode {
  if (requests.length === 0) return null
  return (
    <Rows
      title="Requests"
      columns={[
        { head: 'Request', cell: ({ kind }) => kinds[kind] },
        {
          head: 'Status',
          cell: ({ status }) => <StateBadge state={status} tone={tones[status]} quiet />,
        },
        {
          head: 'Details',
          wide: true,
          cell: ({ targets, reason }) =>
            visibleText([targets.join(', '), reason].filter(Boolean).join(': ')),
        },
        { head: 'From', cell: ({ origin }) => origins[origin] },
        {
          head: 'Key',
          cell: ({ key, origin }) =>
            (origin === 'app' || origin === 'hook') && (
              <span className="id-text">{visibleText(key)}</span>
            ),
        },
      ]}
      rows={requests}
      keyOf={({ key }) => key}
    />
  )
}

function RefundDialog({ id, of, close }: { id: string; of: Refundable; close(): void }): ReactNode {
  // They are kept while the page refreshes, so that a retry after a lost response is the same request.
  const [{ payment, currency, amount: most }] = useState(of)
  const [key] = useState(() => crypto.randomUUID())
  const [typed, setTyped] = useState('')
  const refund = useAct('POST /orders/{order_id}/refund-requests')
  const left = Number(most)
  const amount = typed.trim() === '' ? left : (minorUnitsOf(typed.trim(), currency) ?? 0)
  const isValid = amount > 0 && amount <= left
  const money = (units: number): ReactNode => <Money amount={String(units)} currency={currency} />
  return (
    <ConfirmDialog
      title={`Refund payment ${visibleText(payment)}`}
      verb={isValid ? `Refund ${amountText(String(amount), currency)} ${currency}` : 'Refund'}
      dangerous
      ready={isValid}
      close={close}
      act={async ({ reason }) => {
        await refund.mutateAsync({
          params: { order_id: id },
          body: { key, reason, payment, amount },
        })
        return 'The refund is queued. Requests shows its status.'
      }}
    >
      <p>{money(left)} is left to refund.</p>
      <Field label={`Amount in ${currency}`} hint="All that is left" value={typed} set={setTyped} />
      <p aria-live="polite">
        {isValid ? (
          <>
            The buyer gets {money(amount)} back, which cannot be undone. Your app’s changed hook is
            told when the refund has succeeded or failed.
          </>
        ) : (
          <>Enter an amount up to {money(left)}.</>
        )}
      </p>
    </ConfirmDialog>
  )
}
