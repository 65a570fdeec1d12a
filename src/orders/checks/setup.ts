/** The checks of `orders` in `doctor`. */
import { setupNotes, type SetupNote } from '../../library/calls/feature.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { quoted, rowStates } from '../rules/decide/state.ts'
import type { AppRows } from '../rules/rows/app-rows.ts'
import { checkOrders } from '../start/first-start.ts'

export async function checkOrdersSetup(
  config: ResolvedConfig,
  db: Database | undefined,
): Promise<SetupNote[]> {
  if (db === undefined || config.orders === null) return []
  try {
    const warnings = await checkOrders(db, config.orders)
    const states = await unknownStates(db, config.orders.rows)
    return setupNotes('orders', 'problem', [...warnings, ...states])
  } catch (error) {
    if (error instanceof HookledgerError) return setupNotes('orders', 'problem', [error.message])
    throw error
  }
}

/** Samples the rows with the highest ids, which are usually those that await their payments. */
async function unknownStates(db: Database, rows: AppRows): Promise<string[]> {
  const text = `select state from (select r.state::text collate "C" as state from ${rows.from} order by r.id desc limit 1000) sample
    where state is null or state <> all ($1::text[]) group by 1 order by count(*) desc, 1 limit 5`
  const found = await db
    .transaction((tx) => tx.query<{ state: string | null }>({ text, values: [rowStates] }), {
      setup: 'set local statement_timeout = 5000',
    })
    // A slow query, or a row that it cannot compute, says nothing about the states.
    .catch(() => [])
  if (found.length === 0) return []
  const states = found.map(({ state }) => quoted(state)).join(' and ')
  return [
    `orders.rows returns the state ${states}, so the payment of such a row would be held: return only open, paid, closed or external, as with "case status when 'pending' then 'open' … end as state"`,
  ]
}
