/** `billing sync --keep-terms`: says once that a change of the catalogue is meant only for new buyers. */
import { dismissSql } from '../../base/core/finding-states.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import { requireRecordable } from '../../recovery/reconciliation/findings/actions.ts'
import { sellersOf, type BillingParts } from '../calls/sellers.ts'
import type { SyncProblem } from '../rules/routing.ts'
import type { CommandOptions, Unfinished } from './commands.ts'

interface Kept {
  readonly order: string
  readonly subject: string | null
  readonly lacks: string
}

export interface KeptTerms {
  readonly applied: boolean
  readonly kept: readonly Kept[]
  readonly unfinished: readonly Unfinished[]
}

/**
 * Dismisses the open findings permanently. One reopens if its buyer later lacks something else.
 *
 * It then lists both changes, and its sync grants both.
 */
export async function keepTerms(
  parts: BillingParts,
  { apply: by, source, problem }: CommandOptions & { readonly problem?: SyncProblem | undefined },
): Promise<KeptTerms> {
  const db = parts.database()
  const s = db.schema
  const sellers = sellersOf(parts.config, source).map(
    ({ provider, account }) => `${provider} ${account}`,
  )
  if (by !== undefined) requireRecordable(by)
  return db.transaction(async (tx) => {
    const open = await tx.query<Kept & { id: string }>({
      text: `select f.finding_id::text as id, order_id as "order", o.subject, f.evidence ->> 'paid_for' as lacks
        from ${s}findings f join ${s}orders o using (order_id)
        where f.kind in ('entitlement_missing', 'credit_missing') and f.kind = coalesce($2::text, f.kind) and f.state = 'open'
          and ($1::text[] is null or split_part(order_id, ':', 1) || ' ' || o.provider_account = any ($1::text[]))
        order by f.finding_id ${by === undefined ? '' : 'for update of f'}`,
      values: [source === undefined ? null : sellers, problem ?? null],
    })
    if (by !== undefined && open.length > 0) {
      await tx.query({
        text: `${dismissSql(s)} where finding_id = any ($1::uuid[])`,
        values: [open.map(({ id }) => id)],
      })
      await recordAction(s, tx, {
        action: 'billing sync',
        target: 'billing:catalogue',
        by,
        details: { kept_terms: open.length },
      })
    }
    return {
      applied: by !== undefined,
      kept: open.map(({ id: _, ...kept }) => kept),
      unfinished: [],
    }
  })
}
