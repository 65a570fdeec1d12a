import { expect, it } from 'vitest'
import { planDrill } from '../../../src/testing/drill/plan.ts'
import { historiesOf, withHistories } from '../../../src/testing/drill/played-history.ts'
import { sellerHistories } from '../../../src/testing/drill/seller-histories.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { hookledger } from './sellers.config.ts'

it('plans API failures only for histories that call the API', async () => {
  const { config, options } = partsOf(hookledger)
  const catalogue = { products: options.billing.products, prices: {}, subject: 'user:1' }
  const workflows = withHistories(config.workflows, await sellerHistories(config, catalogue))
  const failing = planDrill(historiesOf({ ...config, workflows }, {}), 1)
    .map(({ drillCase }) => drillCase)
    .filter(
      ({ kind, detail, history }) =>
        kind === 'provider' && detail === 'error' && history.startsWith('pack'),
    )
  expect(failing.map(({ workflow, history }) => `${workflow} ${history}`).sort()).toEqual([
    'billing-lemonsqueezy-sale pack-bought',
    'billing-lemonsqueezy-sale pack-refunded',
    'billing-paddle-sale pack-dispute-lost',
    'billing-paddle-sale pack-refunded',
    'billing-polar-sale pack-dispute-lost',
  ])
})
