/** Deploys the catalogue that lists more prices: one process of each role, then `billing sync --apply`, then the rest. */
import { setTimeout as sleep } from 'node:timers/promises'
import { callBilling } from './billing-calls.ts'
import { processes, type ProcessName } from './schedule.ts'
import type { Shop } from './shop.ts'

const unlistedSale = `select from hookledger.orders where subject in ('member:0', 'member:2', 'member:3')`
const olderTransaction = `select from pg_stat_activity
  where backend_type = 'client backend' and application_name <> 'judge' and xact_start < to_timestamp($1::float8 / 1000)`

/** @throws Error if it is not finished at `until`, by `performance.now()` */
export async function deploy({ fleet, judged }: Shop, until: number): Promise<void> {
  const retry = async (what: string, attempt: () => Promise<boolean>): Promise<void> => {
    while (!(await attempt())) {
      if (performance.now() > until) throw new Error(`timed out waiting for ${what}`)
      await sleep(250)
    }
  }
  /** Undefined while the database is down. */
  const exists = (text: string, ...values: unknown[]): Promise<boolean | undefined> =>
    judged.pool.query(text, values).then(
      ({ rows }) => rows.length > 0,
      () => undefined,
    )
  const running = (name: ProcessName): Promise<void> => retry(name, () => fleet.isThere(name, 1000))
  const replace = async (suffix: string): Promise<void> => {
    const names = processes.filter((name) => name.endsWith(suffix))
    for (const name of names) fleet.upgrade(name)
    await Promise.all(names.map(running))
  }

  await retry('a sale of an unlisted price', async () => (await exists(unlistedSale)) === true)
  await replace('-1')
  const registeredAt = Date.now()
  await retry('the transactions from before the deploy', async () => {
    await running('work-2')
    // A transaction that began before the deploy can still record an unlisted sale that this sync does not see.
    const isLast = (await exists(olderTransaction, registeredAt)) === false
    await callBilling({ port: fleet.portOf('receive-1'), until }, 'sync')
    if (!isLast) await sleep(2000)
    return isLast
  })
  await replace('-2')
}
