/**
 * Every error that leaves Hookledger has a code from this catalogue. A code is never reused; each has
 * an anchor in docs/reference/errors.md, and a test holds the two sets equal. Messages say what to do
 * next and carry no payload, header or secret.
 */

/** The catalogue. */
export const errorCodes = [
  'HKL_CONFIG_INVALID',
  'HKL_CONFIG_NOT_FOUND',
  'HKL_CONFIG_SECRET',
  'HKL_CONFIG_UNKNOWN_NAME',
  'HKL_CONFIG_ENVIRONMENT',
  'HKL_CONFIG_UNSAFE',
  'HKL_WORKFLOW_INVALID',
  'HKL_WORKFLOW_STATE_RETIRED',
  'HKL_MODULE_UNAVAILABLE',
  'HKL_EMBEDDED_UNAVAILABLE',
  'HKL_EMBEDDED_START_FAILED',
  'HKL_EMBEDDED_IN_USE',
  'HKL_DATABASE_UNREACHABLE',
  'HKL_DATABASE_TOO_OLD',
  'HKL_DATABASE_UNSAFE',
  'HKL_SCHEMA_MISSING',
  'HKL_SCHEMA_OLDER',
  'HKL_SCHEMA_NEWER',
  'HKL_SCHEMA_IN_USE',
  'HKL_SCHEMA_BROKEN',
  'HKL_SCHEMA_NAME',
  'HKL_SCHEMA_RESET_REFUSED',
  'HKL_TRANSACTION_UNKNOWN',
  'HKL_TRANSACTION_CONTROL',
  'HKL_CLIENT_UNSUPPORTED',
  'HKL_FUNCTION_BLOCKED',
  'HKL_PREPARE_FAILED',
  'HKL_INBOX_SOURCE_UNKNOWN',
  'HKL_INBOX_SIGNATURE_INVALID',
  'HKL_INBOX_BODY_CONSUMED',
  'HKL_INBOX_UNAVAILABLE',
  'HKL_INBOX_EVENT_UNKNOWN',
  'HKL_INBOX_PAYLOAD_EXPIRED',
  'HKL_INBOX_NOT_REPLAYABLE',
  'HKL_LEDGER_ORDER_INVALID',
  'HKL_LEDGER_CLAIM_LOST',
  'HKL_WORKER_STOPPED',
  'HKL_SERVER_IN_USE',
  'HKL_CLI_USAGE',
  'HKL_NOT_FOUND',
  'HKL_INBOX_BODY_TOO_LARGE',
  'HKL_HTTP_REQUEST_REFUSED',
  'HKL_OUTBOX_CHANGED',
  'HKL_OUTBOX_OPERATION_UNKNOWN',
  'HKL_OUTBOX_NOT_OPEN',
  'HKL_OUTBOX_NOT_RESENDABLE',
  'HKL_OUTBOX_UNDECIDED',
  'HKL_RECONCILE_NO_RECORDS',
  'HKL_RECONCILE_UNAVAILABLE',
  'HKL_RECONCILE_INCOMPLETE',
  'HKL_TAKINGS_INVALID',
  'HKL_SALE_UNANSWERED',
  'HKL_FINDING_UNKNOWN',
  'HKL_FINDING_NOT_OPEN',
  'HKL_REPAIR_CHANGED',
  'HKL_REPAIR_CHOICE',
  'HKL_REPAIR_IMPOSSIBLE',
  'HKL_GRANT_INVALID',
  'HKL_BILLING_INVALID',
  'HKL_BILLING_PROMOTION_CODE',
  'HKL_BILLING_SUBSCRIBED',
  'HKL_BILLING_NO_CUSTOMER',
  'HKL_BILLING_REFUSED',
  'HKL_BILLING_UNSUPPORTED',
  'HKL_BILLING_UNAVAILABLE',
  'HKL_BILLING_BUSY',
  'HKL_BUYER_STALE',
  'HKL_BUYER_REFUSED',
  'HKL_BUYER_RATE_LIMITED',
  'HKL_CREDIT_INVALID',
  'HKL_CREDIT_KEY',
  'HKL_ADOPT_INVALID',
  'HKL_CONFIRM_INVALID',
  'HKL_ORDER_CREATES_FAILED',
  'HKL_ORDER_UNKNOWN',
  'HKL_ORDER_REQUEST_INVALID',
  'HKL_ORDER_REQUEST_CHANGED',
  'HKL_ORDER_REQUEST_UNSUPPORTED',
  'HKL_GATHER_NO_API',
  'HKL_SUBJECT_INVALID',
  'HKL_SUBJECT_LINKED',
  'HKL_ERASE_INVALID',
  'HKL_ERASE_UNFINISHED',
  'HKL_ERASE_FORBIDDEN',
  'HKL_BULK_INVALID',
  'HKL_BULK_STATE',
  'HKL_BULK_APPROVER',
  'HKL_API_INPUT_INVALID',
  'HKL_API_NOT_SIGNED_IN',
  'HKL_API_FORBIDDEN',
  'HKL_API_CROSS_SITE',
  'HKL_API_UNKNOWN_ROUTE',
  'HKL_API_CONFIRM',
  'HKL_API_TOO_SLOW',
  'HKL_API_UNAVAILABLE',
  'HKL_API_FAILED',
  'HKL_CONSOLE_OPEN',
] as const

/** With these, the same call can succeed later. They are listed apart, so that a route does not bundle the catalogue. */
const retryableCodes: readonly ErrorCode[] = [
  'HKL_MODULE_UNAVAILABLE',
  'HKL_EMBEDDED_START_FAILED',
  'HKL_DATABASE_UNREACHABLE',
  'HKL_TRANSACTION_UNKNOWN',
  'HKL_FUNCTION_BLOCKED',
  'HKL_PREPARE_FAILED',
  'HKL_INBOX_UNAVAILABLE',
  'HKL_LEDGER_CLAIM_LOST',
  'HKL_WORKER_STOPPED',
  'HKL_RECONCILE_UNAVAILABLE',
  'HKL_RECONCILE_INCOMPLETE',
  'HKL_BILLING_UNAVAILABLE',
  'HKL_BILLING_BUSY',
  'HKL_BUYER_RATE_LIMITED',
  'HKL_ORDER_CREATES_FAILED',
  'HKL_ERASE_UNFINISHED',
  'HKL_API_TOO_SLOW',
  'HKL_API_UNAVAILABLE',
  'HKL_API_FAILED',
]

/** The `code` of a `HookledgerError`. */
export type ErrorCode = (typeof errorCodes)[number]

/** An error with a code, and a message that says what to do next. */
export class HookledgerError extends Error {
  readonly code: ErrorCode
  /** Whether the same call can succeed later without a change by a person. */
  readonly retryable: boolean

  constructor(code: ErrorCode, message: string, options: { cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = 'HookledgerError'
    this.code = code
    this.retryable = retryableCodes.includes(code)
  }
}

/**
 * Thrown by a handler, an effect's `apply` or a decide function to say that trying again is useless:
 * the event is dead at once, with this message as its reason.
 */
export class PermanentError extends Error {
  readonly permanent = true as const

  constructor(message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.name = 'PermanentError'
  }
}

/** Thrown by a handler to be tried again after `delayMs` milliseconds instead of the usual backoff. */
export class RetryAfter extends Error {
  readonly delayMs: number

  constructor(delayMs: number, message = 'retry requested') {
    super(message)
    this.name = 'RetryAfter'
    this.delayMs = delayMs
  }
}

/** Whether an error, from whichever copy of this module, says that trying again is useless. */
export function isPermanent(error: unknown): boolean {
  return (
    typeof error === 'object' && error !== null && 'permanent' in error && error.permanent === true
  )
}

/** The error for a database client, or a use of one, that cannot work. */
export function unsupportedClient(message: string): HookledgerError {
  return new HookledgerError('HKL_CLIENT_UNSUPPORTED', message)
}
