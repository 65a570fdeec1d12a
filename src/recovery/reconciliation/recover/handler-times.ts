/**
 * Reads when the app had a handler for each type of event, so that reconciliation does not run one for events
 * that other code has served. Each deploy records that in `handler_history`.
 *
 * For example, a handler *begins* on Monday, is removed on Wednesday, and returns on Friday. Wednesday to Friday
 * is an *absence*. Hookledger asks an operator whether such a removal was intended.
 */
import { startSql } from '../../../engine/maintenance/handler-history.ts'
import type { ConfiguredSourceLike } from '../provider/sources.ts'
import type { RunDeps } from '../run-deps.ts'

/** The history of one event type's handler. Times are milliseconds, rounded down to seconds like a provider's. */
export interface HandlerTime {
  /** When the app first had the handler. */
  readonly beganMs: number
  /** When Hookledger began to keep this history, if the handler is older than that. Otherwise zero. */
  readonly upgradedMs: number
  /** An operator has confirmed that the absences before this time were intended. */
  readonly answeredMs: number
  /** When the handler was removed, if it still is. Otherwise zero. */
  readonly removedMs: number
  /** The absences that have ended. During a present one, a worker ignores the events by itself. */
  readonly absences: readonly (readonly [from: number, to: number])[]
}

export type HandlerTimes = (type: string) => Promise<HandlerTime>

/**
 * Returns a function that reads an event type's history, and caches it for one scan. A type that never had a
 * handler has no absences, and its times are zero, except `answeredMs`, which is now.
 */
export function handlerTimes(
  { db, registry }: RunDeps,
  { name, source, account }: ConfiguredSourceLike,
): HandlerTimes {
  const cache = new Map<string, HandlerTime>()

  // SQL for a time in milliseconds, with zero for null.
  const ms = (time: string): string =>
    `floor(extract(epoch from greatest(${time}, 'epoch'))) * 1000`

  const read = async (type: string): Promise<HandlerTime> => {
    // If this configuration has a handler (`plain`) that no deploy has recorded yet, `startSql` estimates its start.
    const began = registry.candidates(name, type)?.plain
      ? `coalesce(began_at, ${startSql(db.schema)})`
      : 'began_at'

    // `absences` is a set of time ranges, of which only a present absence has no end (`upper_inf`).
    const removedAt = '(select lower(a) from unnest(absences) a where upper_inf(a))'
    // `asks_from` is null once an operator has confirmed the removal.
    const confirmedUntil = 'coalesce(asks_from, now())'

    // `own` has the parameters, which are the source's name, provider and account, and the event type.
    const [row] = await db.query<{ time: string }>({
      text: `select json_build_object(
          'beganMs', ${ms(began)},
          'upgradedMs', ${ms('upgraded_at')},
          'answeredMs', ${ms(confirmedUntil)},
          'removedMs', ${ms(removedAt)},
          'absences', array(
            select json_build_array(${ms('lower(a)')}, ${ms('upper(a)')})
            from unnest(absences) a
            where not upper_inf(a))
        )::text as time
        from (values ($1::text, $2::text, $3::text, $4::text)) own(name, provider, account, type)
        left join ${db.schema}handler_history h
          on (h.provider, h.account, h.event_type) = (own.provider, own.account, own.type)`,
      values: [name, source.provider, account, type],
    })
    return JSON.parse(String(row?.time)) as HandlerTime
  }

  return async (type) => {
    const time = cache.get(type) ?? (await read(type))
    cache.set(type, time)
    return time
  }
}

/**
 * Whether the app had the handler at this moment.
 *
 * - `present`: it had. A removal that still lasts is not among the `absences`, so a caller checks `removedMs` too.
 * - `absent`: it was removed for a while, and no operator has confirmed that.
 * - `elsewhere`: other code served the event, because the handler did not exist yet, or its removal was confirmed.
 */
export function presenceAt(
  { beganMs, answeredMs, absences }: HandlerTime,
  at: Date,
): 'present' | 'absent' | 'elsewhere' {
  if (+at < beganMs) return 'elsewhere'
  const wasRemoved = absences.some(([from, to]) => from <= +at && +at < to)
  if (!wasRemoved) return 'present'
  const isRemovalConfirmed = +at < answeredMs
  return isRemovalConfirmed ? 'elsewhere' : 'absent'
}
