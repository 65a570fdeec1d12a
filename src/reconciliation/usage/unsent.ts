/** Finds usage that may never be billed. Only an operator, or an invoice that is right, ends these findings. */
import {
  lateUsage,
  unmeteredUsage,
  withheldUsage,
  type UsageTrouble,
} from '../../billing/usage/troubles.ts'
import { finding, type FindingKind } from '../../workflow/finding-kinds.ts'
import type { CheckDeps, CheckResult } from '../checks/check.ts'
import { discrepancy, type Discrepancy } from '../findings/discrepancy.ts'

/** Opens `usage_late` and `usage_withheld`, also for a meter that the catalogue no longer has. */
export async function checkUnsentUsage({ db, billing }: CheckDeps): Promise<CheckResult> {
  if (billing === null) return {}
  const as =
    (kind: FindingKind) =>
    ({ period, order, meter, periodStart, units }: UsageTrouble): Discrepancy => {
      const figures = {
        order,
        meter,
        period_start: periodStart.toISOString(),
        units: String(units),
      }
      return discrepancy(finding(kind, `usage:${period}`, figures), { orderId: order })
    }
  const late = await lateUsage(db.schema, db)
  const withheld = await withheldUsage(db.schema, db)
  withheld.push(...(await unmeteredUsage(db.schema, db, billing.catalogue)))
  return { found: [...late.map(as('usage_late')), ...withheld.map(as('usage_withheld'))] }
}
