/** Which failed requests are still owed. An equal amount proves nothing, because two tickets have one price. Pure. */
import type { PaymentKey } from '../facts/fact-data.ts'
import { numbered, type OrderFacts } from '../facts/order-facts.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { balanceOf, flawOf } from '../decide/state.ts'
import { captureOf, isReleased } from './end.ts'
import { askedAmount, movedBy, requestsOf, triesOf, type Request } from './facts.ts'
import type { RequestHistory } from './history.ts'
import { capturedDespite } from './plan.ts'

/** A refund that is `done` counts too if the provider could return only a part. */
function hasFailed({ status, needsRetry, isExpected }: Request): boolean {
  return (status === 'failed' || needsRetry) && !isExpected
}

/** Oldest first. */
export function openFailures(
  facts: OrderFacts,
  row: AppRow | undefined,
  history: RequestHistory,
): Request[] {
  const requests = requestsOf(facts)
  const dismissed = history.dismissed.map(
    ({ through, key }) =>
      through ?? requests.find((each) => each.key === key && !each.needsRetry)?.endNumber ?? 0,
  )
  // Each equal request with `mayBeRetry` after a failure stands for one retry.
  // If that one fails too, it is owed in the first one's place.
  const unused = new Set(
    requests
      .filter((each) => each.mayBeRetry && each.kind !== 'cancel')
      .filter(({ status, plan, isExpected }) =>
        status === 'failed' ? !isExpected : status === 'done' && plan,
      )
      .map(({ key }) => key),
  )
  return requests.filter(
    (each) =>
      hasFailed(each) &&
      each.endNumber > Math.max(0, ...dismissed) &&
      stillOwed(requests, each) !== 0n &&
      !isMoot(facts, row, each) &&
      (each.needsRetry ||
        !similarRequests(requests, each, history).some(({ key }) => unused.delete(key))),
  )
}

/** What no retry has covered. Null if the request has no known amount, and no retry has asked for everything. */
export function stillOwed(requests: readonly Request[], failure: Request): bigint | null {
  const done = triesOf(requests, failure).filter(({ status }) => status === 'done')
  const asked = askedAmount(failure)
  if (asked === null) return done.some(({ amount }) => amount === null) ? 0n : null
  const moved = movedBy(done.filter(({ key }) => key !== failure.key))
  return moved < asked ? asked - moved : 0n
}

/** The requests after the failure that have its amount, but do not name it. */
export function similarRequests(
  requests: readonly Request[],
  failure: Request,
  { decisions }: RequestHistory,
): Request[] {
  const failedAt = decisions[`requestEnd ${numbered(failure.endNumber)}`] ?? Infinity
  return requests.filter(
    (each, index) =>
      (decisions[`request ${numbered(index + 1)}`] ?? Infinity) > failedAt &&
      each.kind === failure.kind &&
      each.retries === undefined &&
      (askedAmount(failure) === null
        ? each.amount === null
        : askedAmount(each) === askedAmount(failure)),
  )
}

/** Whether what the request was for has happened in another way. */
function isMoot(facts: OrderFacts, row: AppRow | undefined, request: Request): boolean {
  const { kind, plan, payment } = request
  if (kind === 'capture')
    return row !== undefined && flawOf(row) === null && balanceOf(facts, row) === 0n
  const isOver = (key: PaymentKey): boolean => {
    const capture = captureOf(facts, key)
    return capture === undefined ? isReleased(facts, key) : capture.kept === 0n
  }
  if (kind === 'cancel')
    return [...(plan?.targets ?? []), ...capturedDespite(facts, request)].every(isOver)
  const payments: readonly PaymentKey[] =
    plan?.targets ?? facts.captures.filter((each) => (payment ?? each.payment) === each.payment)
  return payments.length > 0 && payments.every(isOver)
}
