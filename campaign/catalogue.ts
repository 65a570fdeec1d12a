/** The demo's catalogue with what members buy, before and after a campaign's deploy. */
import type { BillingOptions, Products } from '../src/billing/options.ts'

/** The minutes that every member gets for free. */
export const allowance = 100

/** Buyers pay for these from the start, but only the deploy lists them. */
const added: Products = {
  bundle: { ids: { stripe: 'bundle_once' }, entitlements: ['editor'], credits: { minutes: 400 } },
  editor: {
    ids: { stripe: 'editor_monthly' },
    entitlements: ['editor'],
    credits: { minutes: 500 },
  },
}

/** The `billing` option of a process. */
export function campaignBilling(demo: BillingOptions, isUpgraded: boolean): BillingOptions {
  return {
    ...demo,
    free: { unless: ['studio'], credits: { minutes: { amount: allowance, every: 'month' } } },
    products: {
      ...demo.products,
      minutes: { ids: { stripe: 'minute_pack' }, credits: { minutes: 600 } },
      ...(isUpgraded && added),
    },
  }
}
