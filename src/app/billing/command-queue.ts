/** How a subscription's commands are stored, and the rules among those that wait. */
import type { Command, Plan, RefusalCode, When } from '../../billing/actions.ts'
import { isSameItems, itemsOf, mayFollow } from '../../billing/commands/items.ts'
import type { Executor } from '../../postgres/executor.ts'
import type { Reading, SubscriptionRequest } from './command-reading.ts'

/** A worker of 0.3.0 fails on the second form before it sends, and so leaves it to a newer one. */
export type StoredRequest =
  SubscriptionRequest | { readonly subscription: string; readonly v2: SubscriptionRequest }

/** A command that has not ended. */
interface Open {
  readonly operation: string
  readonly command: Command
}

const expiryMs = 60 * 60_000

/** Reads both forms. */
export function requestOf(stored: StoredRequest): SubscriptionRequest {
  return 'v2' in stored ? stored.v2 : stored
}

/** The command in the audit log. */
export function detailsOf(command: Command): object {
  if (command.kind !== 'change') return command.kind === 'cancel' ? { when: command.when } : {}
  const { kind: _, when, to, items, ...options } = command
  const listed = items?.map(({ price, quantity }) => `${price} x ${quantity}`).join(', ')
  return { when, ...to, ...(listed !== undefined && { items: listed }), ...options }
}

/** The order's open commands in sequence. They come from the audit log, because a worker's role cannot read requests. */
export async function openCommands(
  s: string,
  q: Pick<Executor, 'query'>,
  order: string,
): Promise<Open[]> {
  type Details = Plan & { operation: string; when: When; items?: string }
  const rows = await q.query<{ kind: Command['kind']; details: Details }>({
    text: `select p.name as kind, a.details
      from ${s}operator_acts a join ${s}outbox_operations p on p.operation_id = (a.details ->> 'operation')::uuid
      where a.target = 'order:' || $1::text and a.act in ('billing change', 'billing cancel', 'billing resume')
        and p.finished_at is null
      order by p.sequence`,
    values: [order],
  })
  return rows.map(({ kind, details: { operation, when, price, quantity, items: listed } }) => {
    const items = listed
      ?.split(', ')
      .map((each) => each.split(' x '))
      .map(([id = '', units]) => ({ price: id, quantity: Number(units) }))
    return { operation, command: { kind, when, to: { price, quantity }, items } }
  })
}

/** The request behind these commands. They may change the state, so a refusal is final only without any. */
export function queuedBehind(
  open: readonly Open[],
  given: SubscriptionRequest,
  reading: Reading | undefined,
): StoredRequest {
  const { command, subscription, named } = given
  const earlier = open.map((each) => each.command)
  const follows = earlier.flatMap((each) =>
    each.kind === 'change' &&
    (command.kind !== 'change' || (named !== undefined && mayFollow(command, named, each)))
      ? [{ ...each.to, items: each.items }]
      : [],
  )
  const request: SubscriptionRequest = {
    ...given,
    follows,
    ...(open.length === 0 && {
      refusal: reading?.held ? undefined : reading?.refusal,
      wasEnding: reading?.current.ends === 'period_end',
    }),
    isBehindCancellation: earlier.some(({ kind }) => kind === 'cancel'),
  }
  const hasOption =
    command.kind === 'change' &&
    (command.when === 'period_end' ||
      follows.some(({ items }) => items !== undefined) ||
      [command.items, command.prorate, command.resume, command.endTrial, command.coupon].some(
        Boolean,
      ))
  return hasOption || reading?.isNew === true ? { subscription, v2: request } : request
}

/** Why a command that was not accepted must not be sent any more. */
export function obsoleteBy(
  request: SubscriptionRequest,
  { current, held }: Reading,
  { later, ageMs }: { readonly later: readonly Open[]; readonly ageMs: number },
): RefusalCode | undefined {
  const { command, from, fromItems = [from], follows = [], periodEnd } = request
  const next = later.map((each) => each.command)
  // A cancellation now may close an account, so nothing supersedes it.
  if (command.kind === 'cancel')
    return !held && command.when === 'period_end' && next.some(({ kind }) => kind === 'resume')
      ? 'superseded'
      : undefined
  if (command.kind === 'resume' && request.isBehindCancellation === true) return undefined
  if (command.kind === 'change') {
    if (next.some((each) => each.kind === 'cancel' && each.when === 'now')) return 'superseded'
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
