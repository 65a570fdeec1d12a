/** What a failed write to a JSON API proves. */
import type { BillingActions } from '../../billing/actions.ts'
import { RestError } from './rest-api.ts'

/** 409 is a lock that passes, and a key that is being replaced must not end the operations that wait. */
export function actionFailure(error: unknown): ReturnType<BillingActions['failureOf']> {
  if (!(error instanceof RestError)) return 'uncertain'
  const { status, reason } = error
  if ([401, 409, 429].includes(status)) return 'retry'
  if (status === 402 || reason === 'subscription_payment_declined') return 'declined'
  return status >= 400 && status < 500 && status !== 408 ? 'refused' : 'uncertain'
}
