/** What takings add to reconciliation: the checks of deliveries by hand, and its last stage. */
import type { Feature } from '../app/feature.ts'
import { load } from '../runtime/load.ts'
import { checkDeliveries, linkDeliveries } from './by-hand/check.ts'
import { coverageOf, type TakingsConfig } from './coverage.ts'

export function takingsFeature(config: TakingsConfig): Feature {
  const { covered } = coverageOf(config)
  return {
    checks: [
      {
        name: 'ids of deliveries',
        stage: 'before',
        run: (...given) => linkDeliveries(config, ...given),
      },
      {
        name: 'deliveries by hand',
        stage: 'database',
        run: (setup) => checkDeliveries(config, setup),
      },
      {
        name: 'takings',
        stage: 'after',
        async run(setup, { run }) {
          if (!covered.includes(run.source.name) || run.options.kinds !== undefined) return
          await (await load(import('./run.ts'))).runTakings(config, setup, run)
        },
      },
    ],
  }
}
