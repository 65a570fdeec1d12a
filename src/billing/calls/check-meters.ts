/** `doctor`'s checks of usage: meters that would miscount, and usage that was sent too late. */
import { meterNames } from '../rules/usage/terms.ts'
import { lateUsage, overdueSql } from '../rules/usage/troubles.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { billingOf, sellersOf, type Seller } from './sellers.ts'

/** One line for each metered price that would be billed wrongly, or could not be checked. */
export async function meterProblems(config: ResolvedConfig): Promise<string[]> {
  const problems: string[] = []
  for (const source of config.billing?.catalogue.byId.keys() ?? []) {
    if (meterNames(billingOf(config).catalogue, source).length === 0) continue
    try {
      for (const seller of sellersOf(config, source))
        problems.push(...(await check(config, seller)))
    } catch (error) {
      if (!(error instanceof HookledgerError)) throw error
      problems.push(`the catalogue's meters were not checked: ${error.message}`)
    }
  }
  return problems
}

async function check(config: ResolvedConfig, { name, adapter, call }: Seller): Promise<string[]> {
  const problems: string[] = []
  const names = new Map<string, string>()
  for (const [id, { name: product, meter }] of billingOf(config).catalogue.byId.get(name) ?? []) {
    if (meter === undefined) continue
    const found = await call(async (api) => adapter.usage?.meter(api, id, meter), 10_000)
    const other = (found && names.get(found.id)) ?? meter
    if (found) names.set(found.id, other)
    const problem = !found
      ? `"${id}" has no meter at the provider: list a metered price, or remove meter`
      : other !== meter
        ? `"${id}" shares the provider's meter with "${other}", so both would be billed for the sum: give each its own`
        : found.problem
    if (problem !== undefined) problems.push(`billing.products.${product}.meter: ${problem}`)
  }
  return problems
}

/** What a buyer gains by switching between this price and another plan. */
export async function switchWarning(
  config: ResolvedConfig,
  { name, adapter: { usage }, call }: Seller,
  id: string,
): Promise<string | undefined> {
  const listed = billingOf(config).catalogue.byId.get(name)
  const own = listed?.get(id)
  const meter = own?.meter
  if (meter === undefined) return undefined
  const others = [...(listed ?? [])].flatMap(([each, product]) => (each === id ? [] : product))
  const hasRival = others.some((each) => each !== own && each.meter === meter)
  if (usage?.atSwitch !== 'restarts' || !hasRival) return undefined
  const rate = await call(async (api) => {
    const found = await usage.meter(api, id, meter)
    return found ? usage.rate?.(api, id, found) : undefined
  }, 10_000)
  return rate?.costOf(1) !== undefined && rate.costOf(1) === rate.costOf(0)
    ? `the free units of "${id}" start again each time a buyer switches to it, without limit: give the plans one metered price, or change them only with when: 'period_end'`
    : undefined
}

/** Whether workers, or `runOnce`, run often enough. */
export async function sendingProblems(db: Database): Promise<string[]> {
  const [{ minutes = 0 } = {}] = await db.query<{ minutes: number }>({
    text: `select floor(${overdueSql(db.schema)} / 60)::integer as minutes`,
  })
  const late = await lateUsage(db.schema, db)
  const dismissed = await db.query<{ key: string }>({
    text: `select concat_ws(' ', order_id, evidence ->> 'meter', evidence ->> 'period_start') as key
      from ${db.schema}findings where kind = 'usage_late' and state = 'dismissed' and order_id = any ($1::text[])`,
    values: [late.map(({ order }) => order)],
  })
  const handled = new Set(dismissed.map(({ key }) => key))
  const open = late.filter(
    (each) => !handled.has(`${each.order} ${each.meter} ${each.periodStart.toISOString()}`),
  )
  const fix = 'start a worker, or call runOnce at least every five minutes'
  const problems: string[] = []
  if (minutes >= 15) problems.push(`usage has been due for sending for ${minutes} minutes: ${fix}`)
  if (open[0] !== undefined)
    problems.push(
      `usage was not sent within an hour of its period's end, so it may not be billed (periods: ${open.length}, such as ${open[0].order}): ${fix}, and review the usage_late problems`,
    )
  return problems
}
