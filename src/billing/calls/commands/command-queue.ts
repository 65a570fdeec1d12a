/**
 * How a subscription's commands are stored, and the rules among those that wait.
 *
 * An order's operations run in sequence, and one process records a subject's calls in the order in
 * which they were made. These rules apply to a command that the provider has not accepted:
 *
 * - A later `resume` supersedes a cancellation at the period's end. Nothing supersedes a
 *   cancellation now.
 * - A later cancellation now supersedes a change, which would only charge for nothing.
 * - A change is superseded if it would undo a part of an earlier one that it does not name. While a
 *   change from 2 to 5 seats waits, `change({ product: 'team' })` still means 2 seats, so it is
 *   superseded.
 * - A resumption that waits behind a cancellation never expires.
 */
import type { Command, Plan, When } from '../../rules/actions.ts'
import type { RefusalCode } from '../../rules/action-endings.ts'
import { isSameItems, itemsOf, itemsText, mayFollow } from '../../rules/commands/items.ts'
import { lossesField } from '../../rules/commands/losses.ts'
import { actionOf, ruleOf } from '../../rules/commands/rules.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import type { Forecast, Reading, SubscriptionRequest } from './command-types.ts'

/** Releases up to 0.12.0 stored some requests inside `v2`, `v3` or `v4`. */
export type StoredRequest =
  | SubscriptionRequest
  | { readonly subscription: string; readonly v2: SubscriptionRequest }
  | { readonly subscription: string; readonly v3: SubscriptionRequest }
  | { readonly subscription: string; readonly v4: SubscriptionRequest }

/** A command that was not refused. */
interface Open {
  readonly operation: string
  readonly command: Command
  readonly isOpen: boolean
  /** From its receipt: billing's own scheduled change when it ended. */
  readonly mark: string | null
}

const expiryMs = 60 * 60_000

/** Reads all forms. */
export function requestOf(stored: StoredRequest): SubscriptionRequest {
  if ('v4' in stored) return stored.v4
  if ('v3' in stored) return stored.v3
  return 'v2' in stored ? stored.v2 : stored
}

/** The command in the audit log. */
export function detailsOf({ command, version, allowLoss, forecast }: SubscriptionRequest): object {
  return { ...commandDetails(command), version, allowLoss, ...lossesField(forecast?.losses) }
}

function commandDetails(command: Command): object {
  if (command.kind !== 'change') return command.kind === 'cancel' ? { when: command.when } : {}
  const { kind: _, hasShorterItem: __, when, to, items, ...options } = command
  return { when, ...to, ...(items && { items: itemsText(items) }), ...options }
}

/** Whether the order has a change with a higher version. The caller holds the order's lock. */
export async function isOutdated(
  s: string,
  tx: Executor,
  order: string,
  version: number,
): Promise<boolean> {
  const rows = await tx.query({
    text: `select 1 from ${s}operator_acts where target = 'order:' || $1::text and act = 'billing change'
      and details -> 'version' > to_jsonb($2::bigint) limit 1`,
    values: [order, version],
  })
  return rows.length > 0
}

/**
 * The order's commands in sequence that are open, or were carried out `since` then. They come from the
 * audit log, because a worker's role cannot read requests.
 */
export async function commandsOf(
  s: string,
  q: Pick<Executor, 'query'>,
  order: string,
  since = 'infinity',
): Promise<Open[]> {
  type Details = Plan & { operation: string; when: When; items?: string }
  const rows = await q.query<
    Pick<Open, 'isOpen' | 'mark'> & { kind: Command['kind']; details: Details }
  >({
    text: `select p.name as kind, a.details, p.finished_at is null as "isOpen", p.receipt ->> 'scheduled' as mark
      from ${s}operator_acts a join ${s}outbox_operations p on p.operation_id = (a.details ->> 'operation')::uuid
      where a.target = 'order:' || $1::text and a.act in ('billing change', 'billing cancel', 'billing resume')
        and (p.finished_at is null or (p.finished_at >= $2::text::timestamptz and p.state = 'sent'
          and p.receipt ->> 'status' is distinct from 'refused'))
      order by p.sequence`,
    values: [order, since],
  })
  return rows.map(
    ({ kind, isOpen, mark, details: { operation, when, price, quantity, items: listed } }) => {
      const items = listed
        ?.split(', ')
        .map((each) => each.split(' x '))
        .map(([id = '', units]) => ({ price: id, quantity: Number(units) }))
      return { operation, isOpen, mark, command: { kind, when, to: { price, quantity }, items } }
    },
  )
}

/** The request behind these commands. They may change the state, so a refusal is final only without any. */
export function queuedBehind(
  open: readonly Open[],
  given: SubscriptionRequest,
  reading: Reading | undefined,
): SubscriptionRequest {
  const { command, named, version, forecast } = given
  const earlier = open.map((each) => each.command)
  const follows = earlier.flatMap((each) =>
    each.kind === 'change' &&
    (command.kind !== 'change' ||
      (named !== undefined &&
        mayFollow(version === undefined ? command : { ...command, when: 'now' }, named, each)))
      ? [{ ...each.to, items: each.items }]
      : [],
  )
  return {
    ...given,
    follows,
    forecast: open.length === 0 ? forecast : forecast && withoutStakes(forecast),
    ...(open.length === 0 && {
      refusal: reading?.held ? undefined : reading?.refusal,
      wasEnding: reading?.current.ends === 'period_end',
    }),
    isBehindCancellation: earlier.some(({ kind }) => kind === 'cancel'),
  }
}

/** The earlier commands may use up these stakes, and that would look like a loss. */
function withoutStakes(forecast: Forecast): Forecast {
  const unknown = { paidUntil: undefined, schedule: undefined, deferred: undefined }
  return { ...forecast, stakes: { ...forecast.stakes, ...unknown, metered: [], discounts: [] } }
}

/** Whether the step charges a bill. */
export function isCollection(step: string | undefined): step is 'collect' | 'collectArrears' {
  return step === 'collect' || step === 'collectArrears'
}

/** Why a command that was not accepted must not be sent any more. */
export function obsoleteBy(
  request: SubscriptionRequest,
  { current, held }: Reading,
  { later, ageMs }: { readonly later: readonly Open[]; readonly ageMs: number },
): RefusalCode | undefined {
  const { command, from, fromItems = [from], follows = [], periodEnd } = request
  const isReplaced = later.some((each) =>
    ruleOf(command).supersededBy.includes(actionOf(each.command)),
  )
  if (command.kind === 'cancel') return isReplaced && !held ? 'superseded' : undefined
  if (isReplaced) return 'superseded'
  if (command.kind === 'resume' && request.isBehindCancellation === true) return undefined
  if (command.kind === 'change') {
    const hasRenewed = periodEnd !== undefined && (current.periodEnd ?? '') > periodEnd
    if (command.when === 'period_end' && hasRenewed) return 'expired'
  }
  const starts = [fromItems, ...follows.map((each) => each.items ?? [each])]
  // A resumption of 0.3.0 has only the first item.
  const isAt = (items: readonly Plan[]): boolean =>
    isSameItems(
      command.kind === 'resume' && items.length === 1 ? [current.plan] : itemsOf(current),
      items,
    )
  if (!held && !starts.some(isAt)) return 'superseded'
  return ageMs > expiryMs ? 'expired' : undefined
}
