/** What the built-in `payments` share: the meaning of a failed read, and strict readers. */
import { coded } from '../../../base/core/failure-codes.ts'
import { deadlines } from '../../../base/core/deadlines.ts'
import { isPermanent, PermanentError } from '../../../base/core/errors.ts'
import { withTimeout } from '../../../base/core/with-timeout.ts'
import type { PaymentPage, ProviderPayment } from '../../../orders/rules/options/payments.ts'
import type { ProviderApi } from '../../../engine/workflow/provider-reads/provider-api.ts'
import { KeyRefused, RecordsError } from '../../../engine/workflow/provider-reads/records.ts'

/** The error that `fetch` and `list` throw for a failed read. */
export function readFailure(calls: Pick<ProviderApi, 'failureOf'>, error: unknown): unknown {
  if (error instanceof RecordsError || isPermanent(error)) return error
  return recordsError(calls.failureOf(error))
}

export function recordsError(failure: ReturnType<ProviderApi['failureOf']>): RecordsError {
  return coded(failure.errorCode, errorOfKind(failure))
}

function errorOfKind(failure: ReturnType<ProviderApi['failureOf']>): RecordsError {
  if (failure.kind === 'later')
    return new RecordsError('unavailable', failure.text, { retryAfterMs: failure.retryAfterMs })
  if (failure.kind !== 'refused') return new RecordsError('garbage', failure.text)
  const { text, isObjectMissing } = failure
  return new KeyRefused('request', 'the provider refused a request', text, isObjectMissing)
}

/** @throws PermanentError for a value that is not listed, so that its meaning is never guessed */
export function meaningOf<const Meaning>(
  field: string,
  value: unknown,
  meanings: Readonly<Record<string, Meaning>>,
): Meaning {
  if (typeof value === 'string' && Object.hasOwn(meanings, value)) return meanings[value] as Meaning
  const shown = typeof value === 'string' && /^\w{1,60}$/.test(value) ? ` "${value}"` : ''
  throw new PermanentError(`${field}${shown} is unknown: update Hookledger, then replay the event`)
}

/** Reads the payments of a page. One that cannot be translated is reported, and does not stop the others. */
export async function pageOf(
  readers: Iterable<readonly [id: string, read: () => Promise<ProviderPayment | null>]>,
  next: string | null,
): Promise<PaymentPage> {
  const payments: ProviderPayment[] = []
  const unreadable: { id: string; reason: string }[] = []
  for (const [id, read] of new Map(readers)) {
    try {
      const payment = await read()
      if (payment) payments.push(payment)
    } catch (error) {
      if (!isPermanent(error)) throw error
      unreadable.push({ id, reason: (error as Error).message })
    }
  }
  return { payments, next, unreadable }
}

/** Reconciliation's signal has no deadline, so each read gets its own. */
export function readDeadline(signal: AbortSignal): AbortSignal {
  return withTimeout(signal, deadlines.read)
}
