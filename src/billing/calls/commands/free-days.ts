/** The free days that `checkout` gives for time that was paid at another source must not buy a better plan. */
import type { CurrentItem, CurrentPrice, Plan } from '../../rules/actions.ts'
import type { CatalogueProduct } from '../../rules/catalogue.ts'
import { isSameInterval } from '../../rules/commands/items.ts'
import { memoSql } from '../../rules/subscription/memo.ts'
import { actionsOf, invalid } from '../action-operations.ts'
import type { BillingParts } from '../sellers.ts'
import type { AddOnEntries } from './change-request.ts'
import type { Found } from './subscription-commands.ts'

type Held = CurrentItem & { readonly product: CatalogueProduct | undefined }

/** The present items, and what a change asks for. */
interface Target {
  readonly plan: Held
  readonly rest: readonly Held[]
  readonly wanted: CatalogueProduct | undefined
  readonly price: CurrentPrice
  readonly to: Plan
  readonly addOns: AddOnEntries
}

/**
 * For a change that applies during a trial. Any other trial, such as that of an import, allows an upgrade.
 *
 * @throws HookledgerError HKL_BILLING_INVALID
 */
export async function refuseFreeUpgrade(
  parts: BillingParts,
  found: Found,
  target: Target,
): Promise<void> {
  const db = parts.database()
  const marked = await db.query({
    text: `select where ${memoSql(db.schema, '$1::text')} ? 'hasFreeDays'`,
    values: [found.order],
  })
  if (marked.length === 0 || !(await isUpgrade(found, target))) return
  throw invalid(
    `the subscription is free until ${found.current.periodEnd}, because that time was paid at another source for the present plan: upgrade after that date, or pass endTrial to charge now`,
  )
}

/** Another product is an upgrade unless one unit is known to cost less. */
async function isUpgrade(
  { seller, current }: Found,
  { plan, rest, wanted = plan.product, price, to, addOns }: Target,
): Promise<boolean> {
  const heldOf = (name: string): number =>
    rest.find(({ product }) => product?.name === name)?.quantity ?? 0
  if (to.quantity > plan.quantity || addOns.some(([name, units]) => units > heldOf(name)))
    return true
  if (wanted === plan.product) return false
  if (!isSameInterval(price.interval, plan.interval)) return true
  // Stripe's tiers come only with the price's name.
  const costOf = async (id: string): Promise<number> => {
    const found = await seller.call((api) =>
      actionsOf(seller).price(api, id, true, current.currency),
    )
    return found?.amount ?? found?.costOf?.(1) ?? NaN
  }
  return !((await costOf(price.id)) < (await costOf(plan.price)))
}
