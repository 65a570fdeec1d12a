/** The sales that a person has delivered: recording them, and taking that back. */
import { useState, type ReactNode } from 'react'
import { Acts } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Moment } from '../../components/moment.tsx'
import { Money } from '../../components/money.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { ProviderLink } from '../../components/provider-link.tsx'
import { countOf } from '../../figures.ts'
import { useMay } from '../../session.tsx'
import { useAct, useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import { useAnswerForm, useFormOfSeveral } from './answer-form.tsx'

/** The owner ticks each sale, because the list may have grown while they served the buyers. */
function DeliveredDialog(props: {
  sales: readonly string[]
  describe(sale: string): ReactNode
  undo?: boolean
  close(): void
}): ReactNode {
  const { undo = false } = props
  const answer = useAct('POST /takings/delivered')
  const [shown] = useState(props.sales)
  const [sales, setSales] = useState(shown.length === 1 ? [...shown] : [])
  const areSeveral = !undo && sales.length > 1
  const ofOne = useAnswerForm(undo || areSeveral ? undefined : sales[0])
  const ofSeveral = useFormOfSeveral(areSeveral ? sales[0] : undefined)
  const { fields, choices } = areSeveral ? ofSeveral : ofOne
  const act = async ({ reason }: { reason: string }): Promise<string> => {
    const changed = await answer.mutateAsync({ body: { ...choices, sales, undo, reason } })
    const done = `${countOf(changed.sales.length, 'sale')} ${undo ? 'taken back' : 'marked as delivered'}.`
    return [done, ...changed.notes].join(' ')
  }
  return (
    <ConfirmDialog
      title={undo ? 'Take back' : 'Already delivered'}
      verb="Confirm"
      ready={sales.length > 0 && choices !== null}
      close={props.close}
      act={act}
    >
      <p>
        {undo
          ? 'Choose the sales that you have not delivered after all. Each is fulfilled now if nothing holds it, or needs an answer again.'
          : 'Choose the sales that you have delivered yourself, so that nothing delivers them again. The oldest is first.'}
      </p>
      <fieldset className="choices">
        <legend className="unseen">Sales</legend>
        {shown.map((sale) => (
          <label key={sale} className="choice">
            <input
              type="checkbox"
              checked={sales.includes(sale)}
              onChange={({ target }) =>
                setSales(target.checked ? [...sales, sale] : sales.filter((each) => each !== sale))
              }
            />
            <span className="wraps">
              {props.describe(sale)}
              <div className="id-text muted">{visibleText(sale)}</div>
            </span>
          </label>
        ))}
      </fieldset>
      {fields}
    </ConfirmDialog>
  )
}

/** A skipped sale has no stored buyer, so its payment's link leads to them at the provider. */
export function MarkDelivered({
  outcome,
  ...props
}: {
  sales: readonly string[]
  outcome: 'declined' | 'unclaimed'
  close(): void
}): ReactNode {
  const { data } = useGet('GET /takings', { query: { kind: 'payment', outcome, limit: 200 } })
  const describe = (sale: string): ReactNode => {
    const line = data?.items.find((each) => each.sale === sale || each.payment === sale)
    return (
      line && (
        <>
          <Money {...line} />, <Moment at={line.occurred_at} show="clock" />{' '}
          <ProviderLink short source={line.namespace} id={line.payment ?? line.id} />
        </>
      )
    )
  }
  return <DeliveredDialog {...props} describe={describe} />
}

export function UndoDelivered(): ReactNode {
  const { data } = useGet('GET /takings/delivered', {})
  const sales = data?.sales.map(({ sale }) => sale) ?? []
  if (!useMay('operate') || sales.length === 0) return null
  const describe = (sale: string): ReactNode => {
    const answer = data?.sales.find((each) => each.sale === sale)
    return (
      <>
        Marked <Moment at={answer?.marked_at} show="both" />
        {answer?.order_id && <PaymentLine order={answer.order_id} />}
      </>
    )
  }
  const open = (close: () => void): ReactNode => (
    <DeliveredDialog sales={sales} describe={describe} undo close={close} />
  )
  return <Acts of={[{ name: 'Undo a delivery by hand', open }]} />
}
