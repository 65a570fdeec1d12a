/** `doctor`'s check that the providers know every id in the catalogue. */
import type { ResolvedConfig } from '../../config/options.ts'
import { HookledgerError } from '../../core/errors.ts'
import { sellersOf } from './sellers.ts'

/** One line per unknown id, and per source that could not be checked. */
export async function catalogueProblems(config: ResolvedConfig): Promise<string[]> {
  const problems: string[] = []
  for (const [source, products] of config.billing?.catalogue.byId ?? []) {
    try {
      for (const { call, adapter, provider } of sellersOf(config, source)) {
        for (const [id, { name }] of products) {
          if (await call((api) => adapter.knows(api, id), 10_000)) continue
          problems.push(
            `billing.products.${name}.ids.${source}: ${provider} has no "${id}"; check the id and the API key's mode`,
          )
        }
      }
    } catch (error) {
      if (!(error instanceof HookledgerError)) throw error
      problems.push(`the catalogue's ids were not checked: ${error.message}`)
    }
  }
  return problems
}
