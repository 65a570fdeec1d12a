/**
 * One clock for this process and a test's own database. It jumps on request, and can run slowly, so that a busy
 * machine does not use up the product's bounded waits between two steps of a payment.
 */
import { onTestFinished, vi } from 'vitest'

export const [seconds, minutes, hours, days] = [1000, 60_000, 3_600_000, 86_400_000]

// The planner inlines SQL functions, also in column defaults, so the built-in ones are never called.
const replace = (name, volatility) => `
  create function public.real_${name}() returns timestamptz language internal ${volatility} as '${name}';
  create or replace function pg_catalog.${name}() returns timestamptz language sql ${volatility}
    as 'select public.shifted(public.real_${name}())';`

/** Run it before any connection has planned a statement. A sequence holds the setting, because it ignores snapshots. */
export const clockSql = `
  create sequence public.clock minvalue -9223372036854775807;
  create function public.shifted(real_time timestamptz) returns timestamptz language plpgsql stable as $$
    declare
      setting bigint := pg_sequence_last_value('public.clock');
    begin
      return to_timestamp((setting >> 1) / 1000.0 + extract(epoch from real_time) * case setting & 1 when 1 then 0.02 else 1 end);
    end $$;
  select setval('public.clock', 0);
  ${replace('now', 'stable')} ${replace('statement_timestamp', 'stable')} ${replace('clock_timestamp', 'volatile')}`

/** Starts at the real time, and returns the function that lets time pass and sets the pace from then on. */
export async function takeOverClock(pool) {
  const RealDate = Date
  let [offsetMs, rate] = [0, 1]
  const now = () => Math.floor(offsetMs + RealDate.now() * rate)
  vi.stubGlobal(
    'Date',
    new Proxy(RealDate, {
      construct: (target, given, as) =>
        Reflect.construct(target, given.length > 0 ? given : [now()], as),
      get: (target, name) => (name === 'now' ? now : target[name]),
    }),
  )
  onTestFinished(() => void vi.unstubAllGlobals())
  const pass = async (ms, isSlow = false) => {
    const target = now() + ms
    rate = isSlow ? 0.02 : 1
    offsetMs = Math.round(target - RealDate.now() * rate)
    // One number holds both, so that no statement sees half of a change.
    await pool.query(`select setval('public.clock', $1)`, [offsetMs * 2 + Number(isSlow)])
  }
  await pass(seconds)
  return pass
}
