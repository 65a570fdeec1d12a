/** Stops and restores Stripe's retries. An invoice cannot be voided during its debit, so `auto_advance` does both. */
import type Stripe from 'stripe'
import { unlessRefused } from '../subscription/pages.ts'
import { recentInvoices } from '../subscription/unpaid.ts'
import { intentOf } from './invoice-payments.ts'
import { currentBills } from './current.ts'
import type { Current } from './schedules.ts'

/** Tells a debit whose retries a cancellation stopped from one that the seller collects by other means. */
const markKey = 'hookledger_retries'

/** A debit under way continues, but is not tried again if it fails. */
export async function stopRetries(api: Stripe, current: Current): Promise<void> {
  for (const { id, status, willRetry } of await currentBills(api, current, false))
    if (willRetry === true)
      await api.invoices.update(id, {
        auto_advance: false,
        ...(status === 'processing' && { metadata: { [markKey]: 'stopped' } }),
      })
}

/**
 * Undoes that for debits that are still under way. A failed one is left to the buyer, because Stripe would
 * charge it at once. A key without access to invoices must still be able to resume.
 */
export async function restoreRetries(api: Stripe, { raw }: Current): Promise<void> {
  for (const invoice of (await unlessRefused(recentInvoices(api, raw.subscription))) ?? []) {
    if (invoice.status !== 'open' || !invoice.metadata?.[markKey]) continue
    if ((await unlessRefused(intentOf(api, invoice)))?.status === 'processing')
      await unlessRefused(
        api.invoices.update(invoice.id, { auto_advance: true, metadata: { [markKey]: '' } }),
      )
  }
}
