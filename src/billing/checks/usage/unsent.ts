/** Finds usage that may never be billed. Only an operator, or an invoice that is right, ends these findings. */
import { phrases } from '../../../base/core/stored-phrases.ts'
import {
  lateUsage,
  unmeteredUsage,
  withheldUsage,
  type UsageTrouble,
} from '../../rules/usage/troubles.ts'
import { finding, type FindingKind } from '../../rules/finding-kinds.ts'
import type { CheckResult } from '../../../recovery/reconciliation/checks/check.ts'
import {
  discrepancy,
  type Discrepancy,
  type Resolution,
} from '../../../recovery/reconciliation/findings/discrepancy.ts'
import type { BillingCheckDeps } from '../../with-billing.ts'

/** Opens `usage_late` and `usage_withheld`, also for a meter that the catalogue no longer has. */
export async function checkUnsentUsage({ db, billing }: BillingCheckDeps): Promise<CheckResult> {
  if (billing === null) return {}
  const late = await lateUsage(db.schema, db)
  const withheld = await withheldUsage(db.schema, db)
  withheld.push(...(await unmeteredUsage(db.schema, db, billing.catalogue)))
  return {
    found: [...discrepancies('usage_late', late), ...discrepancies('usage_withheld', withheld)],
    resolved: await billedAfterAll(db),
  }
}

function discrepancies(kind: FindingKind, troubles: readonly UsageTrouble[]): Discrepancy[] {
  return troubles.map(({ period, order, meter, periodStart, units }) => {
    const figures = { order, meter, period_start: periodStart.toISOString(), units: String(units) }
    return discrepancy(finding(kind, `usage:${period}`, figures), { orderId: order })
  })
}

/**
 * An action's lost units can still be billed: the buyer pays the open invoice, or a later invoice has them.
 * Nothing proves that for "this period's usage", which the app sends itself.
 */
function billedAfterAll(db: BillingCheckDeps['db']): Promise<Resolution[]> {
  const s = db.schema
  return db.query<Resolution>({
    text: `select f.finding_id::text as id, 'the provider has billed the usage after all' as because from ${s}findings f
      where f.kind = 'money_forfeited' and f.state = 'open' and not f.evidence ? 'lost_proration'
        and f.evidence ->> 'lost_usage' not like '%${phrases.wholePeriod}%'
        and (select bool_and(c.is_matched) from ${s}usage_periods p join ${s}usage_checks c using (period_id)
          where p.order_id = f.order_id and p.billable > 0 and p.starts_at <= ${s}billing_time(f.first_seen_at))`,
  })
}
