/** The part of the write that keeps `event_failures` up to date. */
import { toJson } from '../../../base/core/json.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import type { WritePart } from '../../../base/postgres/write-parts.ts'
import { errorGroupSql, isOwnedSql } from '../../inbox/event-failures.ts'
import type { FunctionFailure, Retried, Settled } from '../shared/batch-data.ts'

/** A later attempt can fail before it has found these out. */
const kept = [
  'order_id',
  'workflow',
  'subject',
  'parent_id',
  'payment_id',
  'amount',
  'currency',
  'product',
]
const replaced = ['hook', 'effect_type', 'effect_reference']
/** The events that report an object's state, which a later one replaces. */
const changeTypes = 'subscription|[._/]updated?$'

/** `orders` and billing are retried until they succeed, because their buyer has paid. */
export function failuresPart(
  s: string,
  dead: readonly Settled[],
  retried: readonly Retried[],
  slowRetryMs: number,
): WritePart | null {
  const rows = [
    ...dead.map((each) => ({
      ...columnsOf(each),
      error: each.outcome.lastError ?? each.outcome.reason,
      may_heal: each.outcome.lastError !== undefined || each.isReturned === true,
      is_returned: each.isReturned,
    })),
    ...retried
      .filter(({ isWait }) => !isWait)
      .map((each) => ({
        ...columnsOf(each),
        error: each.error,
        may_heal: true,
        is_locked: each.isLocked,
      })),
  ]
  if (rows.length === 0) return null
  const copied = [...kept, ...replaced].join(', ')
  return {
    name: 'failures',
    sql: `failures as (
      insert into ${s}event_failures as f (event_key, ${copied}, sale_ids, object_id, cause, is_returned, locked_since, retry_until)
      select event_key, ${copied}, coalesce(${s}ids_of_event(event_key), '{}'),
        (select ${s}changed_object(n.event_key) from ${s}inbox_events e
          where e.event_key = n.event_key and hook like '${phrases.handlerOf} %' and event_type ~* '${changeTypes}' and event_type !~* 'payment'),
        ${errorGroupSql('error')}, is_returned is true, case when is_locked then now() end,
        case when not may_heal or :2::bigint = 0 then null when ${isOwnedSql('n')} then 'infinity'
          else coalesce((select first_at from ${s}event_failures where event_key = n.event_key), now()) + :2::bigint * interval '1 millisecond' end
      from jsonb_to_recordset(:1::text::jsonb) as n(event_key bigint, order_id text, workflow text, subject text, parent_id text, payment_id text,
        amount bigint, currency text, product text, hook text, effect_type text, effect_reference text, error text, may_heal boolean, is_locked boolean, is_returned boolean)
      order by event_key
      on conflict (event_key) do update set ${kept.map((each) => `${each} = coalesce(excluded.${each}, f.${each})`).join(', ')},
        ${replaced.map((each) => `${each} = excluded.${each}`).join(', ')},
        cause = excluded.cause, retry_until = excluded.retry_until, tried_at = now(), is_sent = false,
        is_returned = excluded.is_returned, object_id = coalesce(excluded.object_id, f.object_id),
        locked_since = case when excluded.locked_since is not null then coalesce(f.locked_since, now()) end
      returning 1)`,
    values: [storable(toJson(rows)), slowRetryMs],
  }
}

function columnsOf({ row, undone, subject, hook, effect }: Settled | Retried): object {
  return {
    event_key: String(row.key),
    order_id: undone?.orderId,
    workflow: undone?.workflow,
    subject,
    parent_id: subscriptionOf(undone),
    payment_id: undone?.payment?.id,
    amount: undone?.payment?.amount.toString(),
    currency: undone?.payment?.currency,
    product: productOf(undone),
    hook,
    effect_type: effect?.type,
    effect_reference: effect?.reference,
  }
}

/** The catalogue's names of what a sale of billing would have granted, such as `pack + pro`. */
function productOf(undone: FunctionFailure['undone']): string | undefined {
  if (!undone?.workflow?.startsWith('billing-')) return undefined
  const items = undone.effects?.filter(({ type }) => type === 'item') ?? []
  return (
    [...new Set(items.map(({ data }) => String(data['product'])))].sort().join(' + ') || undefined
  )
}

/** The order of the subscription that a sale of billing belongs to. */
function subscriptionOf(undone: FunctionFailure['undone']): string | undefined {
  const [provider, kind] = undone?.orderId?.split(':') ?? []
  const id = undone?.effects?.find(({ type }) => type === 'sale')?.data['subscription']
  return kind === 'sale' && typeof id === 'string' ? `${provider}:subscription:${id}` : undefined
}
