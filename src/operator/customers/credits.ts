/** Gives credits without a sale, for the console, the API and `credits grant`. */
import { z } from 'zod'
import { allowanceRules } from '../../billing/calls/billing-api.ts'
import { refusePlaceholder } from '../../billing/calls/tag.ts'
import { billingOf, checkedSubject } from '../../billing/calls/sellers.ts'
import { grantWarnings } from '../../library/calls/subjects/suggestions.ts'
import { grantCreditsOnce, type CreditGrant } from '../../billing/rules/credits/spending.ts'
import { requireKnown } from '../../base/core/config-problem.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { digits, flag, text, type View } from '../shared/columns.ts'
import { idText, reasonText, timeInput } from '../shared/inputs.ts'
import { actionRoute, type ApiRoute } from '../shared/route.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { requireUnrelated } from '../../monitoring/manual-deliveries/manual-credits.ts'
import { hasRows } from '../shared/row-values.ts'

const givenView = z.strictObject({
  /** After the grant. */
  balance: digits,
  /** True if an earlier request with this key gave the credits, and this one gave none. */
  replayed: flag,
  warnings: z.array(text),
})

/** The credits and their audit record are one statement, which applies once per key. */
export async function giveCredits(
  db: Database,
  config: ResolvedConfig,
  grant: CreditGrant & { readonly unrelated?: boolean | undefined },
): Promise<View<typeof givenView>> {
  const rules = allowanceRules(billingOf(config).catalogue)
  requireKnown('credit', grant.credit, rules.keys())
  refusePlaceholder(checkedSubject(grant.subject))
  const used = `select from ${db.schema}credit_history
    where subject = ${presentSubject(db.schema, '$1::text')} and (credit, key, kind) = ($2, $3, 'grant') limit 1`
  await requireUnrelated(db, grant, () =>
    hasRows(db, used, [grant.subject, grant.credit, grant.key]),
  )
  const warnings = await grantWarnings(db, grant.subject, [])
  const { balance, replayed } = await grantCreditsOnce(
    db.schema,
    db,
    grant,
    rules.get(grant.credit),
  )
  return { balance: String(balance), replayed, warnings }
}

export const creditRoutes: readonly ApiRoute[] = [
  actionRoute({
    path: '/credits/grant',
    summary: 'Give credits, once per key.',
    shape: {
      body: z.strictObject({
        subject: idText,
        credit: idText,
        amount: z.number().int().min(1),
        key: idText,
        reason: reasonText,
        /** Default: never. */
        expires_at: timeInput.optional(),
        /** Says that it is not for a sale or refund of this buyer that billing has still to record. */
        unrelated: flag.optional(),
      }),
      answer: givenView,
    },
    handle: ({ db, parts }, { body, by }) =>
      giveCredits(db, parts.config, {
        ...body,
        ...by,
        expiresAt: body.expires_at === undefined ? undefined : new Date(body.expires_at),
      }),
  }),
]
