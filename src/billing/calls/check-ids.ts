/** `doctor`'s check that the providers know every id in the catalogue. */
import type { ResolvedConfig } from '../../library/config/options.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { switchWarning } from './check-meters.ts'
import { sellersOf } from './sellers.ts'

/** One line per unknown or unsellable id, and per source that could not be checked. Remarks that are no problem go to `notes`. */
export async function catalogueProblems(
  config: ResolvedConfig,
  notes: string[] = [],
): Promise<string[]> {
  const problems: string[] = []
  const { products: all = new Map<string, never>(), graceDays = 1 } =
    config.billing?.catalogue ?? {}
  for (const { name, credits } of graceDays * 24 < 2 ? all.values() : [])
    for (const [credit, rule] of Object.entries(credits))
      if (typeof rule === 'object' && rule.expires === 'period')
        notes.push(
          `billing.products.${name}.credits.${credit}.expires: without grace, these credits end before the renewal is paid, which takes Stripe about an hour; use 'renewal'`,
        )
  for (const [source, products] of config.billing?.catalogue.byId ?? []) {
    try {
      for (const seller of sellersOf(config, source)) {
        const { call, adapter, provider } = seller
        const listed = [...products.keys()]
        const checks = await call(
          async (api) => (await adapter.readCatalogue?.(api, listed)) ?? adapter,
          Math.min(10_000 * listed.length, 120_000),
        )
        for (const [id, { name, credits }] of products) {
          const at = `billing.products.${name}`
          const [monthly] =
            Object.entries(credits).find(([, rule]) => typeof rule === 'object' && rule.every) ?? []
          if (!(await call((api) => checks.knows(api, id), 10_000)))
            problems.push(
              `${at}.ids.${source}: ${provider} has no "${id}"; check the id and the API key's mode`,
            )
          else if (monthly && (await call(async (api) => checks.isOneTime?.(api, id), 10_000)))
            problems.push(
              `${at}.credits.${monthly}.every: "${id}" is a one-time price, so it grants these credits only once; remove every, or sell a recurring price`,
            )
          else {
            const warning = await switchWarning(config, seller, id)
            if (warning !== undefined) notes.push(`${at}.meter: ${warning}`)
          }
        }
        const firstIds = [...products].flatMap(([id, { ids }]) =>
          ids.get(source)?.[0] === id ? id : [],
        )
        const remarks = await call(async (api) => checks.checkSetup?.(api, firstIds), 120_000)
        for (const { id = '', text, isProblem } of remarks ?? []) {
          const product = products.get(id)
          const place = product
            ? `billing.products.${product.name}.ids.${source}`
            : `source "${source}"`
          const lines = isProblem === true ? problems : notes
          lines.push(`${place}: ${text}`)
        }
      }
    } catch (error) {
      if (!(error instanceof HookledgerError)) throw error
      problems.push(`the catalogue's ids were not checked: ${error.message}`)
    }
  }
  return problems
}
