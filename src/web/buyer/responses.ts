/** What a browser may learn of a result or an error. */
import { WrongContentType } from '../../operator/api/cross-site.ts'
import { HookledgerError, type ErrorCode } from '../../base/core/errors.ts'
import { minorUnitDigits } from '../../base/core/money.ts'

/** The messages of these are written for the browser. */
const ownStatuses: Readonly<Partial<Record<ErrorCode, number>>> = {
  HKL_API_INPUT_INVALID: 400,
  HKL_API_NOT_SIGNED_IN: 401,
  HKL_API_FORBIDDEN: 403,
  HKL_API_CROSS_SITE: 403,
  HKL_API_UNKNOWN_ROUTE: 404,
  HKL_BUYER_STALE: 409,
  HKL_BUYER_REFUSED: 422,
  HKL_BUYER_RATE_LIMITED: 429,
}

/** The messages of these can quote the provider or name private prices, so only the log gets them. */
const libraryStatuses: Readonly<Partial<Record<ErrorCode, number>>> = {
  HKL_BILLING_INVALID: 400,
  HKL_CONFIRM_INVALID: 400,
  HKL_BILLING_SUBSCRIBED: 409,
  HKL_BILLING_NO_CUSTOMER: 409,
  HKL_ERASE_UNFINISHED: 409,
  HKL_OUTBOX_CHANGED: 409,
  HKL_BILLING_UNSUPPORTED: 422,
  HKL_BILLING_PROMOTION_CODE: 422,
  HKL_BILLING_REFUSED: 502,
  HKL_BILLING_UNAVAILABLE: 503,
  HKL_BILLING_BUSY: 503,
}

/** Buyers cause these on any good day, and the code says all, so they are not logged. */
const ordinaryCodes: readonly ErrorCode[] = [
  'HKL_BILLING_SUBSCRIBED',
  'HKL_BILLING_NO_CUSTOMER',
  'HKL_BILLING_PROMOTION_CODE',
]

/** Withholds every `detail`, and adds its `exponent` to every currency. */
export function respond(
  body: unknown,
  status = 200,
  headers: Record<string, string> = {},
): Response {
  const text = JSON.stringify(body, (name, value: { readonly currency?: unknown } | null) => {
    if (name === 'detail' && typeof value === 'string') return undefined
    if (typeof value?.currency !== 'string') return value
    return { ...value, exponent: minorUnitDigits(value.currency) }
  })
  return new Response(text, {
    status,
    headers: {
      'content-type': 'application/json',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      ...headers,
    },
  })
}

/** `log` gets the errors whose message is withheld. */
export function respondToError(error: unknown, log: (error: unknown) => void): Response {
  const { code, message } =
    error instanceof HookledgerError ? error : ({ code: 'HKL_API_FAILED', message: '' } as const)
  const status = error instanceof WrongContentType ? 415 : ownStatuses[code]
  if (status !== undefined)
    return respond({ code, message }, status, status === 429 ? { 'retry-after': '60' } : {})
  if (!ordinaryCodes.includes(code)) log(error)
  return respond({ code }, libraryStatuses[code] ?? 500)
}
