/** Whether an event fails in a hook that serves no sale, so that an operator can answer that its work was done by hand. */
import type { Database } from '../../base/postgres/executor.ts'
import { failedWorkOf } from '../../monitoring/manual-deliveries/failed-work.ts'

export async function sideHookFails(db: Database, key: string | null): Promise<boolean> {
  const [work] = (await failedWorkOf(db, key === null ? [] : [key])).values()
  return work !== undefined && work.canSkip && !work.isHandler
}
