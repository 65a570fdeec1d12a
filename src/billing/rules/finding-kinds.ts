/** The kinds of finding that billing opens, except for those of its money checks. */
import { manualAdvice } from '../../engine/workflow/kinds/causes.ts'
import {
  genericKinds,
  type FindingKind as GenericKind,
} from '../../engine/workflow/finding-kinds.ts'
import {
  contradiction,
  findingMaker,
  thenDismiss,
  type Evidence,
  type FindingMaker,
  type KindTable,
} from '../../engine/workflow/kinds/kind.ts'
import { countedSubscriptions } from '../../engine/workflow/kinds/accounts.ts'
import { refundKinds } from '../../engine/workflow/kinds/refunds.ts'

export type FindingKind =
  | GenericKind
  | keyof typeof refundKinds
  | 'unknown_proration'
  | 'unknown_trial'
  | 'unlisted_fee'
  | 'hook_withheld'
  | 'refunded_but_running'
  | 'late_cancellation'
  | 'action_differs'
  | 'money_forfeited'
  | 'top_up_failed'
  | 'usage_mismatch'
  | 'usage_late'
  | 'usage_withheld'
  | 'usage_deducted'
  | 'subject_differs'
  | 'credit_debt'
  | 'catalogues_compete'
  | 'entitlement_missing'
  | 'credit_missing'
  | 'credits_unusable'
  | 'price_unsellable'
  | 'source_removed'

/** Such an invoice has no product of the catalogue, so its payment would look like that of a skipped buyer. */
const markInvoice =
  'Once any separate invoice is paid, run hookledger payments delivered INVOICE --myself, so that it does not count as an unserved sale'

/** Only a subscription that no kept payment covers may end now. `checks/paid-periods.ts` decides that. */
function refundedAdvice({
  subscription,
  ends_by: endsBy,
  paid_until: paidUntil,
  partly_paid: isPartlyPaid,
  cause_code: code,
}: Evidence): string {
  const [name, gift] = [String(subscription), 'If the time is a gift, dismiss this.']
  if (code === 'running')
    return 'Cancel the subscription at the provider, or dismiss this if the period is a gift. Access that a chargeback has ended returns only with the next period.'
  if (isPartlyPaid === true)
    return `A kept payment covers only some of the seats or items of ${name}. Reduce it to those at the provider, without a proration, or refund that payment too. ${gift}`
  if (typeof paidUntil === 'string')
    return `A kept payment covers ${name} until ${paidUntil.slice(0, 10)}, but the time after that was refunded. Move its end to that date at the provider, without a proration, or come back on that date, when this advice changes. ${gift}`
  if (endsBy === 'cancel')
    return `Cancel ${name} now, because an end with its period can leave the access. Use the provider's dashboard, or run hookledger billing cancel SUBJECT --subscription ${name} --now --apply --key KEY --reason TEXT. ${gift}`
  if (endsBy === 'repair')
    return `The provider cannot end ${name} at once. If it still renews, cancel it. ${gift} Otherwise run hookledger billing sync --apply --problem refunded_but_running, which ends the access now for each open problem with this advice.`
  return 'Cancel the subscription, or dismiss this if it should go on.'
}

export const billingFindingKinds: KindTable<FindingKind> = {
  ...genericKinds,
  ...refundKinds,
  unknown_proration: {
    ...contradiction('medium'),
    label: 'plan change gave no credits',
    meaning: "A plan change's share of the period is unknown, so it granted no credits.",
    cause: 'A plan change granted no credits, because its prorated share is unknown.',
    advice: `Give credits with billing.grantCredits if any are due, and ${thenDismiss}`,
  },
  unknown_trial: {
    ...contradiction('medium'),
    label: 'free period not recognized',
    meaning:
      'An invoice with a free price was processed after that price had left its subscription, and the key may not list [trial offers](../providers/stripe.md#billing). It granted the paid credits.',
    cause: 'A free invoice granted the paid credits, but may have been a trial offer.',
    advice: `Allow the Stripe key to read trial offers. If the price belongs to one, take back what exceeds the trial's credits with hookledger credits take-back SUBJECT CREDIT AMOUNT --apply --key KEY --reason TEXT. Then dismiss this.`,
  },
  unlisted_fee: {
    ...contradiction('medium'),
    label: 'a fee granted nothing',
    meaning:
      "A subscription's invoice had a one-time price, such as a setup fee, that matches its plan only by the product's id. That line granted nothing. It opens once for each price.",
    cause: 'The one-time price {price} was billed with its plan, and granted nothing.',
    plainCause: 'A one-time price was billed with its plan, and granted nothing.',
    advice:
      'If it is a fee, dismiss this. If it should grant something, have a developer list the price in the ids of a product, run hookledger billing sync --apply, and then dismiss this.',
  },
  hook_withheld: {
    ...contradiction('high'),
    label: 'purchase may be only partly delivered',
    meaning:
      'A purchase got its credits and access, but not its `paid` or `subscribed` hook, because [an inline handler may have served it](../guides/porting.md#straight-to-billing). It also opens if a sync skipped `paid` because the money had gone back, and a dispute is then won or a credit is voided.',
    cause: ({ after }) =>
      after === undefined
        ? 'The app’s own work for this purchase did not run, because its earlier code may have served this buyer.'
        : 'The app’s own work for this purchase did not run, because the money had gone back at the time. Since then, a dispute was won or a credit was voided.',
    advice:
      'Check whether you or your old handler served the buyer. If not, and the purchase still stands, do by hand what the hook does. Then dismiss this.',
  },
  refunded_but_running: {
    ...contradiction('medium'),
    label: 'refunded, but still subscribed',
    meaning:
      'A subscription still runs although a period or an upgrade was refunded or charged back. If it is set to end, this opens only for time that no kept payment covers and whose [access has not ended](../guides/entitlements.md#refunds). After a partial refund, or a return from before 0.13.0, more than 31 days must be left. A partial refund counts if it returns the unused time of a subscription that is set to end. It also counts if it returns more than half, unless fewer seats or a cheaper product explain it.',
    cause: 'An invoice was refunded or charged back, but its subscription still runs.',
    advice: refundedAdvice,
  },
  source_removed: {
    ...contradiction('high'),
    isCondition: true,
    label: 'subscriptions of a former source',
    meaning:
      'A source was [removed, or now reads another account](../guides/changing-providers.md), so nothing renews or ends its subscriptions. Their access stays until you repair this.',
    cause: ({ subscriptions }) =>
      `No source can read ${countedSubscriptions(subscriptions)} that {source} left without an end.`,
    plainCause: 'A source is gone, so nothing renews or ends its subscriptions.',
    advice: ({ source = 'NAME', subscriptions }) =>
      `If the source should still sell, restore it. Otherwise first cancel ${countedSubscriptions(subscriptions)} at the old provider, which would go on charging. Then run hookledger billing sync --apply --problem source_removed --source ${String(source)}, which ends each with its paid period.`,
  },
  late_cancellation: {
    ...contradiction('medium'),
    meaning:
      'A subscription renewed while `billing.cancel` was pending. The cancellation still applies.',
    cause: 'The subscription renewed before its cancellation reached the provider.',
    advice: `Refund the renewal if you want to, and ${thenDismiss}`,
  },
  action_differs: {
    ...contradiction('medium'),
    label: 'provider shows another result',
    meaning:
      'The provider accepted a change, cancellation or resumption, but shows something else, or lost something unannounced. It is not sent again.',
    cause: 'The provider accepted an action, but the subscription is not what was asked for.',
    advice: ({ cause_code: step, cause_detail: error }) =>
      manualAdvice(step, error) ??
      `Check the subscription and its invoices at the provider, correct them, and ${thenDismiss}`,
  },
  money_forfeited: {
    ...contradiction('medium'),
    label: 'money was not charged',
    meaning:
      'An action [lost](../guides/actions.md#losses) usage or deferred prorations, a purchase was too small for Stripe to charge, or a subscription ended in the last 35 days with an upgrade that no invoice collected. It is low unless the amount is known to be 500 minor units or more. It closes if the cancellation is withdrawn, the provider bills it after all, or `usage_mismatch` reports the same units. Dismiss an upgrade that you gave without proration in a dashboard: only Stripe shows that, for 29 days.',
    cause: 'A change or cancellation left usage or prorations uncollected.',
    advice: ({ cause_code: code }) =>
      code === 'uncharged'
        ? "The total was below the provider's smallest charge, so it waits for the customer's next invoice: sell a larger quantity. Then dismiss this."
        : `Collect the amount at the provider or write it off. ${markInvoice}, and ${thenDismiss}`,
  },
  top_up_failed: {
    ...contradiction('medium'),
    meaning:
      'Stripe rejected an [automatic top-up](../guides/credits.md#top-up-automatically), or its product left the catalogue. The rule has stopped, unless `detail` says otherwise.',
    cause: 'An automatic top-up could not be charged.',
    advice: `Fix the cause in the evidence, ask the customer to turn the top-up on again (removeTopUp, then setTopUp), and ${thenDismiss}`,
  },
  usage_mismatch: {
    ...contradiction('high'),
    meaning:
      "The provider's meter or invoice has other [usage](../guides/usage.md#when-usage-is-not-billed) than the app reported, or nothing collects that invoice. A small loss is low.",
    cause:
      'The app reported {reported} {meter}, but the provider’s {compared_with} has {provider}.',
    plainCause:
      'The provider has other usage than the app reported, or nothing collects its invoice.',
    advice: `Collect the invoice, or invoice or credit the difference at the provider. ${markInvoice}, and ${thenDismiss}`,
  },
  usage_late: {
    ...contradiction('high'),
    meaning:
      'Usage had not reached the provider an hour after its period. It closes if the invoice has the units.',
    cause: '{units} {meter} were not sent in time for the invoice.',
    plainCause: 'Usage had not reached the provider an hour after its period.',
    advice: `If the invoice lacks the units, invoice them and dismiss this. ${markInvoice}.`,
  },
  usage_withheld: {
    ...contradiction('high'),
    label: 'usage not billed',
    meaning:
      'Usage was not sent, because two subscriptions have its meter, the customer is not linked, the plan was sold while a deploy had dropped its metered price, or it was reported before a worker had fetched the subscription with a new meter. To avoid the last case, run `billing sync` before the app reports a new meter.',
    cause:
      '{units} {meter} were not billed, because two subscriptions have this meter, the customer is not linked, or the subscription was sold or recorded without the meter.',
    plainCause: 'Usage was not sent, because it cannot be assigned to one metered subscription.',
    advice: `Cancel the second subscription, link the customer or add the metered price. Then invoice the units, and dismiss this. ${markInvoice}.`,
  },
  usage_deducted: {
    ...contradiction('high'),
    label: 'usage left out after a restore',
    meaning:
      'After a restore, [usage was left out](../operations/restore.md#9-settle-usage) because the provider had as many units from the lost period. Only you know whether it repeated those. The evidence names the latest batch.',
    cause:
      'After a restore, usage was not sent again because the provider already had as many units, most recently {units} {meter}. That is correct if the app has repeated its lost reports.',
    plainCause: 'After a restore, usage was left out because the provider may have it already.',
    advice: `Ask your developer whether the app has repeated all its lost usage reports. If so, everything is billed: invoice nothing. If not, have them repeated with their original keys. Invoice only those that can never be repeated, as the guide to restores describes. ${markInvoice}. Wait two hours after the last repeated report, because its batch would reopen this. Then dismiss this.`,
  },
  subject_differs: {
    ...contradiction('high'),
    label: 'subscription may have the wrong customer',
    meaning:
      'A subscription got its [subject](../guides/entitlements.md#subjects) before the provider showed its checkout, which names another subject or app.',
    cause: 'A subscription went to another subject than its checkout names.',
    advice:
      'Move the subscription to the subject in the evidence with hookledger billing move. If the evidence names another app, move it to a subject that nobody uses. Do not cancel it, because that app’s buyer pays for it. Then dismiss this.',
  },
  credit_debt: {
    ...contradiction('medium'),
    meaning:
      'Spent credits were taken back, so the balance is negative. It is a note on the customer, and is never announced or overdue.',
    cause: 'Credits were spent and then refunded, so the balance is negative.',
    advice: 'The next credits pay the debt. To forgive it, give credits.',
    isNote: true,
  },
  entitlement_missing: {
    ...contradiction('high'),
    label: 'buyers lack an entitlement',
    meaning:
      'A purchase or running subscription gives less than the [catalogue](../operations/reconciliation.md#catalogue-checks) lists, as after an entitlement was renamed.',
    cause: 'The catalogue gives {paid_for}, but the customer has {has}.',
    plainCause: 'Paying customers have less than the catalogue gives for their product.',
    advice:
      'Run hookledger billing sync --apply --problem entitlement_missing. If the change is meant only for new buyers, run hookledger billing sync --keep-terms --apply --problem entitlement_missing.',
    unserved: 'lacks an entitlement of the product',
    isUnservedDespiteAccess: true,
  },
  credit_missing: {
    ...contradiction('medium'),
    label: 'buyers lack a credit',
    meaning: 'A paid product has gained or renamed a credit since its sale.',
    cause: 'The catalogue gives {paid_for}, but the payment gave {has}.',
    plainCause: 'A product has a credit that its earlier buyers did not get.',
    advice:
      'If you have renamed a credit, restore its name: hookledger billing sync lists who has bought under the new one. For the buyers who then still lack a credit, run hookledger billing sync --grant-credits --apply --problem credit_missing. If the change is meant only for new buyers, run hookledger billing sync --keep-terms --apply --problem credit_missing.',
  },
  credits_unusable: {
    ...contradiction('high'),
    label: 'paid credits cannot be spent',
    meaning:
      'Paid credits are frozen without an open dispute, or have other dates than they were sold with.',
    cause: 'The customer paid for {paid_for}, but has {has}.',
    plainCause: 'Paid credits are frozen, or do not last as long as they should.',
    advice:
      'Give the lost credits with hookledger credits grant, report this as a bug, and then dismiss it.',
    unserved: 'has paid for credits that cannot be spent',
    isUnservedDespiteAccess: true,
  },
  price_unsellable: {
    ...contradiction('high'),
    isCondition: true,
    label: 'a product cannot be bought',
    meaning:
      'The first id of a product, which `checkout` sells, is archived or unknown at the provider.',
    cause: 'Nobody can buy {product}: {problem}.',
    plainCause: 'The price that checkout sells is archived, or the provider does not have it.',
    advice:
      'Activate the price or list an active one first in the product’s ids, and run hookledger reconcile. If you no longer sell it, run hookledger problems dismiss with --until 2100-01-01.',
  },
  catalogues_compete: {
    ...contradiction('high'),
    label: 'two catalogues are in use',
    isCondition: true,
    meaning:
      'Two catalogues took turns deciding events four times in a day, at least 15 minutes apart. See [previews](../operations/deployment.md#previews).',
    cause: 'Two versions of the app take turns processing events, with different catalogues.',
    advice:
      'Have a developer stop the outdated workers, or give previews their own database. This closes within a day.',
  },
}

export const finding: FindingMaker<FindingKind> = findingMaker(billingFindingKinds)
