/** Takes credits back and moves subscriptions, for the console, the API and the CLI. */
import { z } from 'zod'
import { allowanceRules } from '../../billing/calls/billing-api.ts'
import { planOf } from '../../billing/rules/catalogue.ts'
import {
  moveSubscription,
  previewMove,
  type MoveTerms,
} from '../../billing/calls/move-subscription.ts'
import { billingOf, checkedSubject, type BillingParts } from '../../billing/calls/sellers.ts'
import { previewTakeBack, takeBackCredits } from '../../billing/calls/take-back-credits.ts'
import type { TakeBack, TakeBackTerms } from '../../billing/calls/take-back-credits.ts'
import { grantWarnings } from '../../library/calls/subjects/suggestions.ts'
import { subscriptionsOf } from '../../billing/rules/overview.ts'
import { standings } from '../../billing/rules/subscription/decide.ts'
import { requireKnown } from '../../base/core/config-problem.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { digits, flag, text, type View } from '../shared/columns.ts'
import { idText, orderParams, reasonText } from '../shared/inputs.ts'
import { actionRoute, type ApiRoute } from '../shared/route.ts'
import { requireUnrelated } from '../../monitoring/manual-deliveries/manual-credits.ts'

const takenView = z.strictObject({
  /** Afterwards. */
  balance: digits,
  /** True if an earlier request with this key took the credits, and this one takes none. */
  replayed: flag,
})

const movedView = z.strictObject({
  order_id: text,
  from: text,
  to: text,
  /** True if the subscription already belongs to `to`. */
  replayed: flag,
  credits: z.array(z.strictObject({ credit: text, amount: digits })),
  /** The provider's customer, if its link moves too. */
  customer: text.nullable(),
  warnings: z.array(text),
})

/** Without `applied` it is a preview. */
export async function takeBack(
  parts: BillingParts,
  terms: TakeBackTerms & { readonly unrelated?: boolean | undefined },
  applied?: ActReason & { readonly key: string },
): Promise<TakeBack> {
  const rules = allowanceRules(billingOf(parts.config).catalogue)
  requireKnown('credit', terms.credit, rules.keys())
  const db = parts.database()
  const request = { ...terms, ...applied }
  const preview = () => previewTakeBack(db.schema, db, request, rules.get(terms.credit))
  if (applied === undefined) return preview()
  await requireUnrelated(db, terms, async () => (await preview()).replayed)
  return takeBackCredits(db.schema, db, { ...terms, ...applied }, rules.get(terms.credit))
}

/** Without `applied` it is a preview. */
export async function move(
  parts: BillingParts,
  terms: MoveTerms,
  applied?: ActReason,
): Promise<View<typeof movedView>> {
  const unknown = await grantWarnings(parts.database(), checkedSubject(terms.to), [])
  const { order, credits, ...moved } = await (applied === undefined
    ? previewMove(parts, terms)
    : moveSubscription(parts, { ...terms, ...applied }))
  const amounts = credits.map(({ credit, amount }) => ({ credit, amount: String(amount) }))
  const samePlan = await samePlanWarnings(parts, order, moved).catch((error: unknown) => {
    if (applied === undefined) throw error
    // The move is committed, so it must not be reported as failed.
    return [`the check for a second subscription to this plan failed: look at ${moved.to}`]
  })
  return { order_id: order, ...moved, credits: amounts, warnings: [...unknown, ...samePlan] }
}

/** The order belongs to `from` in a preview, and to `to` after a move. */
async function samePlanWarnings(
  parts: BillingParts,
  order: string,
  { from, to }: Record<'from' | 'to', string>,
): Promise<string[]> {
  const { catalogue } = billingOf(parts.config)
  const db = parts.database()
  const present = await subscriptionsOf(db.schema, db, to, catalogue)
  const all = [...present, ...(await subscriptionsOf(db.schema, db, from, catalogue))]
  const plansOf = (id: string): string[] =>
    (all.find((each) => each.order === id)?.items ?? []).map(({ product }) => {
      const listed = catalogue.products.get(product)
      return listed === undefined ? product : planOf(listed)
    })
  return present
    .filter((each) => each.order !== order && standings[each.state] !== undefined)
    .filter((each) => plansOf(each.order).some((plan) => plansOf(order).includes(plan)))
    .map(
      (each) => `${to} also has this plan in ${each.id}, and both are billed until you cancel one`,
    )
}

const takeTerms = z.strictObject({
  subject: idText,
  credit: idText,
  amount: z.number().int().min(1),
})
const moveTerms = z.strictObject({ to: idText, keep_customer: z.boolean().optional() })

const taken = ({ balance, replayed }: TakeBack): View<typeof takenView> => ({
  balance: String(balance),
  replayed,
})
const termsOf = (
  { order_id: subscription }: z.output<typeof orderParams>,
  { to, keep_customer: keepCustomer }: z.output<typeof moveTerms>,
): MoveTerms => ({ subscription, to, keepCustomer })

export const correctionRoutes: readonly ApiRoute[] = [
  actionRoute({
    path: '/credits/take-back/preview',
    summary: 'Get the balance that taking credits back would leave.',
    shape: { body: takeTerms, answer: takenView },
    handle: async ({ parts }, { body }) => taken(await takeBack(parts, body)),
  }),
  actionRoute({
    path: '/credits/take-back',
    summary: 'Take credits back, once per key.',
    shape: {
      body: takeTerms.extend({
        key: idText,
        reason: reasonText,
        /** Says that it is not for a sale or refund of this buyer that billing has still to record. */
        unrelated: flag.optional(),
      }),
      answer: takenView,
    },
    handle: async ({ parts }, { body, by }) =>
      taken(await takeBack(parts, body, { key: body.key, ...by })),
  }),
  actionRoute({
    path: '/orders/{order_id}/move/preview',
    summary: 'Get what moving a subscription to another subject would move.',
    shape: { params: orderParams, body: moveTerms, answer: movedView },
    handle: ({ parts }, { params, body }) => move(parts, termsOf(params, body)),
  }),
  actionRoute({
    path: '/orders/{order_id}/move',
    summary: 'Move a subscription, with its unspent credits, to another subject.',
    shape: {
      params: orderParams,
      body: moveTerms.extend({ reason: reasonText }),
      answer: movedView,
    },
    handle: ({ parts }, { params, body, by }) => move(parts, termsOf(params, body), by),
  }),
]
