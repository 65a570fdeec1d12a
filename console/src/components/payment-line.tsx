/** The buyer, items, amount and date of an order, as far as the reader may see them. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { linkTo } from '../links.ts'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'

/** Null while it loads, and if nothing is known, as for an order that was never opened. */
export function usePaymentLine(order: string, enabled = true): string | null {
  const { data } = useGet(
    'GET /orders/{order_id}/purchase',
    { params: { order_id: order }, query: { required: 'false' } },
    { refresh: 60, enabled },
  )
  return data?.line ? visibleText(data.line) : null
}

export function PaymentLine({
  order,
  otherwise,
}: {
  order: string
  otherwise?: ReactNode
}): ReactNode {
  const line = usePaymentLine(order)
  if (line === null) return otherwise
  return (
    <p className="payment-line">
      <Link to={linkTo('order', { order_id: order })}>{line}</Link>
    </p>
  )
}
