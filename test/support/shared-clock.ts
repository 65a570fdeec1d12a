import type pg from 'pg'

const shifted = (name: string, volatility: string): string => `
  alter function pg_catalog.${name}() rename to real_${name};
  create function pg_catalog.${name}() returns timestamptz language plpgsql ${volatility} as $$ begin
    return real_${name}() + pg_sequence_last_value('public.ahead_ms') * interval '1 millisecond';
  end $$;`

/** Gives this process and an empty database one clock, and returns the function that sets it. It replaces `Date`. */
export async function shareClock(pool: pg.Pool): Promise<(ms: number) => Promise<void>> {
  await pool.query(`create sequence public.ahead_ms minvalue -9000000000000000;
    ${shifted('now', 'stable')} ${shifted('statement_timestamp', 'stable')} ${shifted('clock_timestamp', 'volatile')}`)
  const realNow = Date.now
  let aheadMs = 0
  Date.now = () => realNow() + aheadMs
  globalThis.Date = new Proxy(Date, {
    construct: (real, given) => Reflect.construct(real, given.length > 0 ? given : [Date.now()]),
  })
  return async (ms: number): Promise<void> => {
    aheadMs = Math.round(ms) - realNow()
    await pool.query(`select setval('public.ahead_ms', ${aheadMs})`)
  }
}
