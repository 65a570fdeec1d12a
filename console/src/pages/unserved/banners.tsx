/** The one banner of a sale that is not served, or that was served by hand. */
import type { ReactNode } from 'react'
import { Banner } from '../../components/banner.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { ForDeveloper } from '../../components/for-developer.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { Moment } from '../../components/moment.tsx'
import { Money } from '../../components/money.tsx'
import { Link } from 'wouter'
import { linkTo } from '../../links.ts'
import { useMay } from '../../session.tsx'
import { useAct } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import { plainText } from '../../words.ts'
import type { OrderRecord, UnservedSale } from '../types.ts'
import { SaleButton, SaleButtons } from './buttons.tsx'
import { Reminder } from './remind.tsx'
import { adviceOf, buyerOf } from './words.ts'

type HandDelivery = NonNullable<OrderRecord['delivered_by_hand']>

export function UnservedBanner({
  sale,
  reasons = [],
  children,
}: {
  sale: UnservedSale
  /** Why it is held. */
  reasons?: readonly string[]
  /** What a developer needs, which opens on demand. */
  children: ReactNode
}): ReactNode {
  const mayOperate = useMay('operate')
  const { order_id, product } = sale
  const name = visibleText([buyerOf(sale), product].filter(Boolean).join(' · '))
  return (
    <Banner
      tone={sale.remind_at === null ? 'bad' : 'warn'}
      action={mayOperate && <SaleButtons sale={sale} />}
    >
      <strong>Paid, but not served.</strong> {sale.why} <Reminder at={sale.remind_at} />
      <p className="payment-line">
        {order_id === null ? name : <Link to={linkTo('order', { order_id })}>{name}</Link>} ·{' '}
        <Money {...sale} /> · <Moment at={sale.since} />
      </p>
      {reasons.map((reason) => (
        <p key={reason}>{plainText(reason)}</p>
      ))}
      {mayOperate && <p>What to do: {adviceOf(sale)}</p>}
      <ForDeveloper>{children}</ForDeveloper>
    </Banner>
  )
}

export function AnsweredBanner({
  answer,
  order,
}: {
  answer: HandDelivery
  order: string
}): ReactNode {
  const open = (close: () => void): ReactNode => (
    <UndoDialog sale={answer.sale} order={order} close={close} />
  )
  const mayUndo = useMay('operate') && answer.choice !== 'refunded'
  return (
    <Banner tone="calm" action={mayUndo && <SaleButton act={{ name: 'Undo this answer', open }} />}>
      <strong>{answer.choice === 'refunded' ? 'Refunded.' : 'Delivered by hand.'}</strong>{' '}
      {visibleText(answer.text)}
      <PaymentLine order={order} />
    </Banner>
  )
}

function UndoDialog(props: { sale: string; order: string; close(): void }): ReactNode {
  const answer = useAct('POST /takings/delivered')
  return (
    <ConfirmDialog
      title="Undo this answer"
      verb="Confirm"
      close={props.close}
      act={async ({ reason }) => {
        const body = { sales: [props.sale], undo: true, reason }
        const { sales, notes } = await answer.mutateAsync({ body })
        const done = sales.length > 0 ? 'Your answer is taken back.' : 'Nothing has changed.'
        return [done, ...notes].join(' ')
      }}
    >
      <PaymentLine order={props.order} />
      <p>
        Confirm this only if you have not served the buyer after all. What the answer has skipped is
        delivered now, or the buyer is waiting again.
      </p>
    </ConfirmDialog>
  )
}
