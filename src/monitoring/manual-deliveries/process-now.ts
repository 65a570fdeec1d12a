/** Processes the events that an answer has queued, so that its result can be reported. Workers finish what is left. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AnswerParts } from './answer-parts.ts'
import { closeSql } from '../../base/core/finding-states.ts'

/** How long to wait for an event or an order that a worker or the app has locked. */
export const decisionMs = 10_000

export async function processNow(parts: AnswerParts, keys: readonly string[]): Promise<void> {
  if (keys.length === 0) return
  const db = parts.database()
  const s = db.schema
  const among = async (rows: string): Promise<bigint[]> => {
    const text = `select event_key::text as key from ${s}${rows} event_key = any ($1::bigint[]) order by 1`
    return (await db.query<{ key: string }>({ text, values: [keys] })).map(({ key }) => BigInt(key))
  }
  for (const until = performance.now() + decisionMs; performance.now() < until; await sleep(20)) {
    const ready = await among('inbox_ready where')
    // An event with a function runs only in a transaction of its own.
    for (const key of ready) await parts.workOff([key])
    const fetching = await among('inbox_gathers where waiting and')
    const isFetched = await parts.gatherNow(fetching, until - performance.now())
    if (!isFetched || ready.length + fetching.length === 0) break
  }
  // Only reconciliation would close the problem of a wait that had not reached its deadline.
  await db.query({
    text: `${closeSql(s)}
      where event_key = any ($1::bigint[]) and kind = 'wait_overdue' and state <> 'closed'
        and exists (select from ${s}ledger_decisions d where d.event_key = f.event_key and d.final)`,
    values: [keys],
  })
}
