/** Why an order's payment failed. */
import type { PaymentFailure } from '../../billing/rules/facts.ts'
import { paymentFailure } from '../payment-failure.ts'
import type { Json } from '../seller/newest-first.ts'
import type { RestApi } from '../seller/rest-api.ts'

/** Undefined if the lookup fails, as without the scope `payments:read`. The reason is optional, so it must not hold up `pastDue`. */
export async function fetchFailure(
  api: RestApi,
  order: string,
): Promise<PaymentFailure | undefined> {
  try {
    const query = { order_id: order, sorting: '-created_at' }
    const { items } = await api.get<{ items?: Json[] }>('/v1/payments/', query)
    return paymentFailure(items?.find((each) => each['order_id'] === order)?.['decline_reason'])
  } catch {
    return undefined
  }
}
