/** The kinds of finding about work that does not finish, and about a setup that keeps it from starting. */
import { manualAdvice, sentenceOf } from './causes.ts'
import { eventCodeIn, fetchCodeIn } from '../../../base/core/codes-in-text.ts'
import type { FailureCode } from '../../../base/core/failure-codes.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { contradiction, lag, thenDismiss, type Evidence, type KindTable } from './kind.ts'

type OperationKind =
  | 'wait_overdue'
  | 'dead_event'
  | 'event_stuck'
  | 'fetch_overdue'
  | 'operation_dead'
  | 'operation_uncertain'
  | 'source_silent'
  | 'endpoint_unfit'
  | 'api_version_differs'
  | 'environment_differs'
  | 'thin_events'
  | 'key_refused'
  | 'account_unreadable'
  | 'database_went_back'
  | 'audit_failed'

export const operationKinds: KindTable<OperationKind> = {
  wait_overdue: {
    ...lag('medium'),
    label: 'waiting too long',
    meaning:
      'An event is waiting past its deadline, or a sale or subscription has no subject five minutes after its payment. See the [runbook](../runbooks/waits-overdue.md).',
    cause: waitCause,
    advice:
      'Open the event, or run hookledger explain, to see what is missing. Supply it, and replay the event.',
    unserved: 'an event has been waiting too long',
  },
  dead_event: {
    ...lag('high'),
    label: 'processing failed',
    meaning: 'An event is in the dead letter queue.',
    cause: 'An event failed on every attempt, so its work is not done.',
    advice: deadAdvice,
    unserved: 'an event failed',
    isUnservedDespiteAccess: true,
  },
  event_stuck: {
    ...lag('high'),
    label: 'processing is stuck',
    isCondition: true,
    meaning:
      'Workers have put an event back for 30 minutes without an attempt, or its function has waited for locks that long.',
    cause:
      'Event {event} of type {type} is ready, but every worker puts it back. Others may be waiting too.',
    plainCause:
      'An event has been put back for 30 minutes, as when another transaction locks its order’s row.',
    advice:
      'Have a developer end any long transaction that locks the order’s row or what your function writes, and check that the workers run the newest configuration. If neither applies, report a bug. This closes when the event is processed.',
    unserved: 'an event is not being processed',
  },
  fetch_overdue: {
    ...lag('high'),
    isCondition: true,
    label: 'no answer from the provider',
    meaning:
      'A fetch was rejected, returned an unconfirmed 404, exceeded `limits.fetchedBytes` or has failed for an hour.',
    cause: (evidence) => fetchTexts[originIn(evidence)].cause,
    plainCause: 'Your code fails during a fetch, or the fetched data is too large.',
    advice: (evidence) => fetchTexts[originIn(evidence)].advice,
    remedy: 'grant',
    unserved: 'the fetch from the provider keeps failing',
  },
  operation_dead: {
    ...contradiction('high'),
    label: 'message or request not sent',
    isCondition: true,
    meaning: 'An operation was rejected, or has failed every attempt.',
    cause: 'A message or request could not be sent.',
    advice: ({ retried, cause_code: code }) =>
      code === 'returned'
        ? returnedCallAdvice
        : retried === true
          ? 'Retries continue for three days, and this closes when one succeeds. To be faster, open the operation and retry it, as with hookledger outbox retry. If you do its work by hand, resolve or discard it first.'
          : 'Open the operation and retry, resolve or discard it, as with hookledger outbox retry.',
    unserved: 'its outbox operation could not be sent',
    isUnservedDespiteAccess: true,
  },
  operation_uncertain: {
    ...lag('high'),
    label: 'message or request unconfirmed',
    isCondition: true,
    meaning:
      "An operation's outcome is unknown. See [how to resolve it](../operations/on-call.md#uncertain-operations).",
    cause: 'A message or request got no clear response, so it may or may not have happened.',
    advice: ({ cause_code: code }) =>
      code === 'returned'
        ? 'It is not repeated, because its payment was refunded or disputed. Check with its receiver, and then resolve or discard it, as with hookledger outbox resolve. To send it anyway, retry this one operation.'
        : 'Check with its receiver, and then resolve or retry the operation, as with hookledger outbox resolve.',
    unserved: 'the outcome of its outbox operation is unknown',
    isUnservedDespiteAccess: true,
  },
  source_silent: {
    ...lag('medium'),
    isCondition: true,
    label: 'no recent webhooks',
    meaning: "No webhook arrived for three times the source's longest gap, and at least six hours.",
    cause: 'No webhook has arrived from this provider for unusually long.',
    advice:
      'Check the endpoint’s delivery log in the provider’s dashboard. This closes with the next delivery.',
  },
  endpoint_unfit: {
    ...contradiction('high'),
    isCondition: true,
    label: 'endpoint misconfigured',
    meaning:
      'The endpoint is disabled, lacks an event type, uses another API release or cannot be read.',
    cause: 'The webhook endpoint at the provider does not fit this app, so events may be missing.',
    advice:
      'Have a developer correct the endpoint at the provider, or the key that reads it. This closes when the endpoint matches the configuration.',
  },
  api_version_differs: {
    ...contradiction('low'),
    label: 'provider uses another API version',
    isCondition: true,
    meaning:
      'Events use another API release, or Polar has removed the requested one. Processing continues.',
    cause:
      'The provider sends events in another API version than the app expects. They are still processed.',
    advice: ({ removed, version }) =>
      typeof removed === 'string'
        ? `The provider has no API version ${removed}, so requests use ${String(version)}: update Hookledger, or check a purchase and set the source's apiVersion to '${String(version)}'.`
        : 'Have a developer align apiVersion and the endpoint’s version, and then dismiss this. On Polar, upgrade Hookledger or set apiVersion.',
  },
  environment_differs: {
    ...contradiction('high'),
    label: 'live payments reached a test system',
    meaning:
      'Live events of one day reached a test schema and were ignored. See [going live](../operations/going-live.md).',
    cause:
      'Live events reached a test database and were ignored, so real buyers may not be served.',
    advice: ({ cause_detail: day }) =>
      typeof day === 'string'
        ? `${sentenceOf(liveEventsSteps(day))} Then dismiss this.`
        : `Have a developer follow “Live events reached a test schema” on the troubleshooting page, and ${thenDismiss}`,
    unserved: 'live events reach a test schema: nothing was granted',
  },
  thin_events: {
    ...contradiction('high'),
    label: 'webhooks lack their details',
    isCondition: true,
    meaning: 'Stripe sends thin events.',
    cause: 'Stripe sends thin events, which lack the data that is needed.',
    advice: `Have a developer create an event destination with the snapshot payload style and use its signing secret, and ${thenDismiss}`,
  },
  key_refused: {
    ...contradiction('high'),
    label: 'provider refuses the API key',
    isCondition: true,
    meaning: 'The API key is invalid, lacks a permission, or is for another mode or account.',
    cause: 'The provider refused the API key, so lost webhooks are not recovered.',
    advice: ({ step, cause_detail: error }) =>
      manualAdvice(step, error) ??
      (typeof error === 'string'
        ? sentenceOf(error)
        : 'Have a developer replace the key, and then run hookledger reconcile.'),
  },
  account_unreadable: {
    ...contradiction('medium'),
    label: 'a merchant’s account cannot be read',
    isCondition: true,
    meaning:
      "One [merchant's](../guides/merchants.md) records cannot be read: its key is revoked or of the other mode, it has disconnected, or the provider does not respond.",
    cause: 'One merchant’s records cannot be read, so its lost webhooks are not recovered.',
    advice:
      'Have the merchant correct its key or connect again. If it has left, run hookledger problems dismiss with --until 2100-01-01.',
  },
  audit_failed: {
    ...contradiction('high'),
    isCondition: true,
    meaning: 'A check of the daily audit has found the same violation for an hour.',
    cause: 'The stored data fails the check {check} of the daily audit.',
    plainCause: 'The stored data fails a check of the daily audit.',
    advice:
      'Have a developer run hookledger audit, which lists the rows, and correct their cause. This closes about an hour after the check passes. If the rows must stay as they are, dismiss this.',
  },
  database_went_back: {
    ...lag('high'),
    label: 'database lost commits',
    meaning:
      'A failover or restore may have lost commits. It stays open until you dismiss it. See the [runbook](../runbooks/database-went-back.md).',
    cause: ({ commits }) =>
      commits === 'lost'
        ? 'The database lost commits in a restore or failover. Reconciliation recovers the provider’s events, and the evidence lists what else to check.'
        : 'The database was promoted or restored, and may have lost recent changes.',
    advice: ({ commits }) =>
      commits === 'lost'
        ? `Have a developer follow the runbook for a database that went back, and ${thenDismiss}`
        : 'After a planned move or the promotion of a synchronous standby, nothing is lost, so only dismiss this. Otherwise have a developer follow the runbook for a database that went back first, because the dismissal fulfills the sales that are still held.',
  },
}

/** A new schema knows no sale, so its reconciliation serves all that it finds. */
export function liveEventsSteps(day: unknown): string {
  return `live events are ignored because this schema holds test data. If another installation serves the live buyers, only remove the live endpoint that points to this one. Otherwise follow docs/operations/troubleshooting.md#live-events-reached-a-test-schema, because reconciling also serves buyers who are served already. Its steps include: set environment: 'live', a live API key and a new HOOKLEDGER_SCHEMA, run "hookledger migrate", record those buyers, deploy, wait five minutes, and run "hookledger reconcile --from ${typeof day === 'string' ? day : 'DAY'}", or with an earlier day if another of these problems names one`
}

const fetchTexts = {
  provider: {
    cause: 'The provider’s API is not responding, so the order cannot be updated.',
    advice:
      'Read the error in the evidence. Check the provider’s status page, and have a developer check the API key. This closes after a successful fetch.',
  },
  app: {
    cause: 'Your code fails during a fetch, so the order cannot be updated: {error}.',
    advice:
      'Have a developer correct the function that the error names. The fetch is then retried, and this closes.',
  },
  limit: {
    cause: 'The fetched data is too large, so the order cannot be updated: {error}.',
    advice:
      'Have a developer raise limits.fetchedBytes and run hookledger reconcile. The fetch is then retried, and this closes.',
  },
  wait: {
    cause:
      'The fetch keeps being postponed, by your code or because the provider does not show the whole object yet.',
    advice:
      'Look at the object at the provider, and have a developer check whether your code throws RetryAfter for it. This closes after a successful fetch.',
  },
}

/** Who caused a fetch's error. `app` is the code of `creates`, `fetch` or `gather`. */
export function originOf(code: FailureCode): keyof typeof fetchTexts {
  if (code === 'postponed') return 'wait'
  if (code === 'too_large') return 'limit'
  return code === 'app' || code === 'creates' ? 'app' : 'provider'
}

/** The origin in the evidence of `fetch_overdue`. Older findings have only the error. */
export function originIn({ origin, error }: Evidence): keyof typeof fetchTexts {
  return Object.hasOwn(fetchTexts, String(origin))
    ? (origin as keyof typeof fetchTexts)
    : originOf(fetchCodeIn(String(error)))
}

/** The customer for whose link an event waits, if it does. */
export function unlinkedCustomer({ waits_for: missing }: Evidence): string | undefined {
  return RegExp(`(\\S+) ${phrases.unlinked}`).exec(String(missing))?.[1]
}

function waitCause(evidence: Evidence): string {
  const [customer, missing] = [unlinkedCustomer(evidence), evidence['waits_for']]
  if (customer !== undefined) return `Customer ${customer} has paid, but is not linked to a user.`
  return `An event has waited too long for ${missing === undefined ? 'something that it needs' : '{waits_for}'}.`
}

const goneSteps: Partial<Record<FailureCode, string>> = {
  gone: 'check at the provider what it reported. For a sale of orders or billing, first run hookledger payments delivered SALE, and serve the buyer only if that succeeds and nobody has done so. Do any other event’s work by hand',
  gone_sale: 'if its sale was not delivered, call orders.confirm for it',
  gone_return: 'run hookledger reconcile --from with a time before its refund or dispute began',
}

const stoppedAdvice: Partial<Record<FailureCode, string>> = {
  returned:
    'Its payment was refunded or disputed, so its handler is not retried unless the refund fails or you win the dispute. If the buyer is owed nothing, dismiss this. To run the handler anyway, replay the event by its id.',
  overtaken:
    'A later event about the same object has succeeded, so a retry could overwrite newer data. Do by hand what is still missing, and dismiss this.',
}

export const returnedCallAdvice =
  'It is not sent unless, within three days, the refund fails or you win the dispute. Once the refund has succeeded or the dispute is lost, discard it, as with hookledger outbox discard. To send it anyway, as after a later win, retry this one operation.'

export const retriesContinue =
  'Retries continue for three days, or for orders and billing until they succeed, and this closes when one does.'

function deadAdvice({ reason, retried, cause_code: code }: Evidence): string {
  const stopped = stoppedAdvice[code as FailureCode]
  if (stopped !== undefined) return stopped
  const step = goneSteps[(code as FailureCode | undefined) ?? eventCodeIn(String(reason))]
  if (step === undefined)
    return `Have a developer fix the error${retried === true ? `. ${retriesContinue} To be faster, replay` : ', and then replay'} the event. If you have served a sale of orders or billing by hand, first run hookledger payments delivered SALE, so that a retry or replay only records its payment. If you do the work of a handler or another hook by hand, run hookledger problems dismiss PROBLEM --done. For any other event’s work, dismiss this, so that nothing runs it again.`
  return `The event is gone, so no replay can succeed. Instead, ${step}. Then dismiss this.`
}
