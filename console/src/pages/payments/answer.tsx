/** "Already delivered" for an unserved sale, and for an event whose handler fails. */
import type { ReactNode } from 'react'
import type { Act } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { useAct, useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import type { ActedEvent } from '../types.ts'
import { useAnswerForm } from './answer-form.tsx'

const name = 'Already delivered'

/** One button for each of these orders. */
export function saleAnswers(orders: readonly string[]): Act[] {
  return orders.map((sale) => ({
    name: orders.length === 1 ? name : `${name}: ${visibleText(sale.replace(/^[^:]+:sale:/, ''))}`,
    open: (close) => <SaleDialog sale={sale} close={close} />,
  }))
}

/** The event that a reference's id names. */
export function actedEvent(id: string): ActedEvent {
  const slash = id.indexOf('/')
  return { source: id.slice(0, slash), event_id: id.slice(slash + 1) }
}

export function handlerAnswer(event: ActedEvent): Act {
  return { name, open: (close) => <HandlerDialog event={event} close={close} /> }
}

/** For a failing hook that serves no sale, such as `refunded`. */
export function hookAnswer(event: ActedEvent): Act {
  return { name: 'Done by hand', open: (close) => <HookDialog event={event} close={close} /> }
}

function HookDialog({
  event: { source, event_id },
  close,
}: {
  event: ActedEvent
  close(): void
}): ReactNode {
  const answer = useAct('POST /events/{source}/{event_id}/delivered')
  return (
    <ConfirmDialog
      title="Done by hand"
      verb="Confirm"
      close={close}
      act={async ({ reason }) => {
        const { changed } = await answer.mutateAsync({
          params: { source, event_id },
          body: { reason },
        })
        return changed ? 'Your answer is stored.' : 'Nothing has changed.'
      }}
    >
      <p>
        Confirm this only if you have done by hand what the app’s failing code should have done.
        That code is skipped once. The event is still recorded, and changes credits and access as
        usual.
      </p>
    </ConfirmDialog>
  )
}

function SaleDialog({ sale, close }: { sale: string; close(): void }): ReactNode {
  const answer = useAct('POST /takings/delivered')
  const { fields, choices } = useAnswerForm(sale)
  return (
    <ConfirmDialog
      title={name}
      verb="Confirm"
      ready={choices !== null}
      close={close}
      act={async ({ reason }) => {
        const { notes } = await answer.mutateAsync({ body: { ...choices, sales: [sale], reason } })
        return ['Your answer is stored.', ...notes].join(' ')
      }}
    >
      <PaymentLine order={sale} />
      <p>
        Confirm this only if you have served the buyer by hand. The payment is then recorded, and
        nothing repeats your work.
      </p>
      {fields}
    </ConfirmDialog>
  )
}

function HandlerDialog({
  event: { source, event_id },
  close,
}: {
  event: ActedEvent
  close(): void
}): ReactNode {
  const params = { source, event_id }
  const read = useGet('GET /events/{source}/{event_id}/sale', { params }, { refresh: false })
  const sale = read.data?.sale ?? undefined
  const ofEvent = useAct('POST /events/{source}/{event_id}/delivered')
  const ofSale = useAct('POST /takings/delivered')
  const { fields, choices } = useAnswerForm(sale, true)
  return (
    <ConfirmDialog
      title={name}
      verb="Confirm"
      ready={read.data !== undefined && choices !== null}
      close={close}
      act={async ({ reason }) => {
        if (sale === undefined || !(choices?.rest ?? choices?.myself)) {
          await ofEvent.mutateAsync({ params, body: { reason } })
          return 'The handler is skipped for this event.'
        }
        const { notes } = await ofSale.mutateAsync({ body: { ...choices, sales: [sale], reason } })
        return ['Your answer is stored.', ...notes].join(' ')
      }}
    >
      <ProblemBanner problem={read.error} />
      <p>
        Confirm this only if you have done the handler’s work by hand. It then runs for this event
        only if you replay that.
      </p>
      {fields}
    </ConfirmDialog>
  )
}
