/** The app's own code fails. */
import {
  stoppedFailures,
  type EventFailure,
  type StoredError,
} from '../../../base/core/failure-codes.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { adviceFor } from '../../registry/finding-kinds.ts'
import { originOf, retriesContinue } from '../../../engine/workflow/kinds/operation.ts'
import { total } from '../signals/signal.ts'
import { eventFailureOf, hookNameOf, optionIn, eventCodeOf, fetchCodeOf } from '../stored-errors.ts'
import { failingMs, plural, quoting, type Cause, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'

const mostErrors = 3

/** A replay would not help these, or would do harm. Their findings have the advice. */
const unreplayable: readonly EventFailure[] = ['gone', ...stoppedFailures]

const failures: Readonly<Record<EventFailure, readonly [reason: string, step: string]>> = {
  gone: ['The events are gone, so no replay can succeed.', 'Follow their problems.'],
  unreadable: [
    'The webhook’s body cannot be read, so your code has not run.',
    'Have the sender send JSON, or raise the limit that the error names. A stored body without JSON stays unreadable, so do its work by hand.',
  ],
  crash: [
    'The event crashes the process, or blocks it for longer than limits.watchdogMs.',
    'Find the cause in the process’s log, and deploy a fix.',
  ],
  returned: ['The payment was refunded or disputed, so it is not retried.', 'Follow the problems.'],
  overtaken: ['A later event has succeeded, so it is not retried.', 'Follow the problems.'],
  missing_table: [
    'Its SQL names a table, column or function that the database lacks.',
    'Run your app’s migration, or correct the query.',
  ],
  privilege: [
    'The database role lacks a privilege for its SQL.',
    'Grant the missing privilege on the table or schema that hookledger status names.',
  ],
  locked: [
    'Another transaction keeps a row or table locked.',
    'End the transaction that holds the lock.',
  ],
  constraint: [
    'A constraint of your tables rejects what it writes.',
    'Correct the data, such as the stock, or the code.',
  ],
  database_full: [
    'The database is out of disk, memory or connections.',
    'Free or add disk, memory or connections for the database.',
  ],
  slow: [
    'It hangs or takes too long, so it times out.',
    'Fix what it waits for, or move slow work to the outbox, and deploy.',
  ],
  no_connection: [
    'A service that it calls cannot be reached.',
    'Restore the service that it calls.',
  ],
  unknown: ['The code throws an error.', 'Fix the error and deploy.'],
}

export function hookCauses({
  failingEvents: events,
  failingFetches,
  replayable,
  findings,
  now,
}: Facts): FoundCause[] {
  const others = total(events.slice(mostErrors), ({ count }) => count)
  const unrecorded = findings.filter(({ kind }) => kind === 'paid_there')
  const explainsPayments = unrecorded.length > 0 && unrecorded.every(({ isSymptom }) => isSymptom)
  const explains = ['dead_events', ...(explainsPayments ? ['findings paid_there'] : [])]
  const ofEvents = events.slice(0, mostErrors).map((each, at) => ({
    ...eventCause(each, replayable, at === mostErrors - 1 ? others : 0),
    explains,
  }))
  const ofFetches = failingFetches
    .filter((each) => originOf(fetchCodeOf(each)) === 'app' && now - each.since > failingMs)
    .slice(0, mostErrors)
    .map(({ error, errorCode, count, since }) => {
      const name = fetchCodeOf({ error, errorCode }) === 'creates' ? 'creates' : 'fetch or gather'
      return quoting(error, {
        ...{ name, count, since },
        code: 'hook_fails',
        title: `${name} fails`,
        reason: 'Your function throws, takes too long or returns an invalid value.',
        action:
          'Fix the error and deploy. The events are retried, at once if you then run hookledger reconcile.',
        explains: ['findings fetch_overdue'],
      })
    })
  return [...ofEvents, ...ofFetches]
}

type FailedWords = Pick<Cause, 'code' | 'name' | 'title' | 'reason' | 'action'>

/** `action` is the fix, without the replay. */
function failedWords(
  stored: StoredError,
  hook: string | null,
  events: number,
  orders: number,
): FailedWords {
  const name =
    hook !== null ? hookNameOf(hook) : optionIn(stored.error) === 'orders.rows' ? 'orders.rows' : ''
  const affected =
    orders > 0 ? plural(orders, name === 'fulfill' ? 'sale' : 'order') : plural(events, 'event')
  const [reason, action] = failures[eventFailureOf(stored)]
  const title = `${name.replace(/^the /, 'The ') || 'Processing'} fails for ${affected}`
  return { code: 'hook_fails', name, title, reason, action }
}

export function deadEventWords(
  stored: StoredError,
  hook: string | null,
  order: string | null,
  isRetried: boolean,
): FailedWords {
  const replay = isRetried
    ? `${retriesContinue} To be faster, replay the event.`
    : 'Then replay the event.'
  const words = failedWords(stored, hook, 1, Number(order !== null))
  const action = unreplayable.includes(eventFailureOf(stored))
    ? findingAdvice(stored)
    : `${words.action} ${replay} ${byHandAdvice(order !== null, hook)}`
  return { ...words, action }
}

function findingAdvice(stored: StoredError): string {
  return adviceFor({ kind: 'dead_event', evidence: { cause_code: eventCodeOf(stored) } })
}

/**
 * Another event can bring the same sale, so settling one of them would not keep it from being served again.
 * An event without an order may still be a sale's, as when it has crashed its workers.
 */
function byHandAdvice(hasOrder: boolean, hook: string | null): string {
  const record = 'hookledger payments delivered SALE'
  if (hook?.startsWith(`${phrases.handlerOf} `))
    return `If you have done the handler's work by hand, first run ${record} --handler. If its event is not about a payment, the command is hookledger problems dismiss PROBLEM --done.`
  return hasOrder
    ? `If you have served a buyer by hand, record that first with ${record}. For the work of a hook such as refunded, the command is hookledger problems dismiss PROBLEM --done.`
    : `If you have served a buyer by hand, first dismiss the problem of its event as settled. For a sale of orders or billing, run ${record} instead.`
}

function eventCause(
  group: Facts['failingEvents'][number],
  replayable: Facts['replayable'],
  others: number,
): FoundCause {
  const {
    hook,
    dead: _dead,
    retried: _retried,
    orders,
    order,
    error,
    errorCode: _code,
    account,
    accounts: _,
    ...about
  } = group
  const canReplay = !unreplayable.includes(eventFailureOf(group))
  const { action: step, ...words } = failedWords(group, hook, about.count, orders)
  const ofAccount = replayable.find((each) => each.account === account)
  const found = quoting(error, {
    ...about,
    ...words,
    action: canReplay ? `${step} ${replayAdvice(group, ofAccount)}` : step,
    kind: 'event',
    order_id: order,
    link: '/inbox/failures',
  })
  // A notification has no ids.
  const action = [
    canReplay ? found.action : findingAdvice(group),
    canReplay &&
      ofAccount?.ids &&
      `Dismissed until a date: ${ofAccount.ids.join(', ')}${ofAccount.postponed > ofAccount.ids.length ? ' and others' : ''}.`,
    others > 0 && `Other errors affect ${plural(others, 'more event')}.`,
  ]
  return { ...found, action: action.filter(Boolean).join(' ') }
}

/** It counts every dead event that the command runs, also those with another error or a dismissed problem. */
function replayAdvice(
  { account, accounts, orders, hook, retried, dead: ownDead }: Facts['failingEvents'][number],
  { dead = 0, postponed = 0 }: Partial<Facts['replayable'][number]> = {},
): string {
  const command = `hookledger replay --failed --source ${account}`
  return [
    dead === 0
      ? `The events are retried, at once if you then run ${command}.`
      : `${retried > 0 ? 'Retries continue. To be faster,' : 'Then'} replay the ${plural(dead, 'dead event')} with ${command}.`,
    postponed > 0 && `That includes ${postponed} whose problem is only dismissed until a date.`,
    ownDead + postponed + orders > 0 && byHandAdvice(orders > 0, hook),
    accounts > 1 && `This advice then names the next of ${accounts} accounts.`,
  ]
    .filter(Boolean)
    .join(' ')
}
