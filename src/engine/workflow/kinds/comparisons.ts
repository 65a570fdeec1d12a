/** The kinds of finding that reconciliation opens when it compares records. */
import { contradiction, lag, thenDismiss, type KindTable, type Evidence } from './kind.ts'

type ComparisonKind =
  | 'event_missing'
  | 'paid_there'
  | 'paid_here'
  | 'refunded_there'
  | 'payment_without_order'
  | 'order_stuck'
  | 'entitlement_without_state'
  | 'dispute_unseen'
  | 'tampered'
  | 'beyond_reach'
  | 'effect_without_event'
  | 'malformed_record'
  | 'mirror_differs'
  | 'order_unreadable'
  | 'deleted_there'

export const comparisonKinds: KindTable<ComparisonKind> = {
  event_missing: {
    ...lag('medium'),
    label: 'a webhook was missed',
    meaning: 'Reconciliation recovered a missed event.',
    cause: 'A webhook from the provider never arrived.',
    advice:
      'Nothing, because the event was recovered. If this happens often, have a developer check the endpoint.',
    repairs: { plain: 'provider', others: ['accept', 'target', 'keep'] },
    unserved: 'a webhook never arrived',
    resolvesItself: true,
  },
  paid_there: {
    ...contradiction('high'),
    label: 'payment not recorded',
    meaning: 'A payment at the provider does not count here.',
    cause: 'The provider has a payment that is not recorded here.',
    advice: 'Plan a repair to record the payment.',
    repairs: { plain: 'provider', others: ['accept', 'refund', 'target', 'keep'] },
    unserved: 'paid at the provider, but not recorded here',
  },
  paid_here: {
    ...contradiction('high'),
    label: 'payment unknown to provider',
    meaning: 'A payment or access here has no successful payment at the provider.',
    cause: 'A payment is recorded here that the provider does not have.',
    advice: 'Find the payment in the provider’s dashboard. If it is not there, plan a repair.',
    repairs: { plain: 'provider', others: ['target', 'keep'] },
  },
  refunded_there: {
    ...contradiction('high'),
    label: 'refund not recorded',
    meaning: 'A refund is not recorded, and the order still counts as paid.',
    cause: 'The provider has a refund that is not recorded here.',
    advice: (evidence) => lateSaleAdvice(evidence) ?? 'Plan a repair to record the refund.',
    repairs: { plain: 'provider', others: ['accept', 'target', 'keep'] },
  },
  payment_without_order: {
    ...contradiction('high'),
    meaning:
      "A payment's order does not exist, or only its [invoice has the tag](configuration.md#orders).",
    cause: 'The payment matches no order.',
    advice: 'Find or create the order, or refund the payment in the provider’s dashboard.',
    repairs: { plain: 'provider', others: ['accept', 'refund', 'keep'] },
    unserved: 'the payment matches no order',
  },
  order_stuck: {
    ...lag('low'),
    label: 'order makes no progress',
    meaning: 'An order had no activity for `reconcile.stuckAfterMs`.',
    cause: 'The order has been waiting for payment for too long.',
    advice: 'Dismiss this if the buyer abandoned the checkout.',
    repairs: { plain: 'provider', others: ['accept', 'target', 'keep'] },
  },
  entitlement_without_state: {
    ...contradiction('high'),
    label: 'access that its order does not give',
    meaning: 'An entitlement is active in a non-entitling state.',
    cause: 'The customer has access that the order does not give.',
    advice: 'Find out who changed it, and plan a repair.',
    repairs: { plain: 'restore', others: ['target', 'keep'] },
  },
  dispute_unseen: {
    ...contradiction('high'),
    label: 'dispute not recorded',
    meaning: "The order contradicts a dispute's status at the provider.",
    cause: 'The provider has a dispute that is not recorded here.',
    advice: (evidence) =>
      lateSaleAdvice(evidence) ?? 'Plan a repair, and respond to the dispute at the provider.',
    repairs: { plain: 'provider', others: ['accept', 'target', 'keep'] },
  },
  tampered: {
    ...contradiction('high'),
    label: 'changed outside Hookledger',
    meaning: 'An order or entitlement differs from its decisions.',
    cause: 'The order was changed directly in the database.',
    advice: 'Find out who changed it, and plan a repair.',
    repairs: { plain: 'restore', others: ['target', 'keep'] },
    unserved: 'was changed outside Hookledger',
    isUnservedDespiteAccess: true,
  },
  beyond_reach: {
    ...contradiction('high'),
    label: 'too old to reconcile',
    meaning: 'The provider no longer lists a period that was never scanned.',
    cause: 'A period was never checked, and the provider no longer lists it.',
    advice: `Compare that period with an export from the provider, and ${thenDismiss}`,
  },
  effect_without_event: {
    ...contradiction('medium'),
    label: 'history deleted early',
    meaning: "An effect's decision or event was deleted early.",
    cause: 'The event or decision behind a fulfillment was deleted early.',
    advice: 'Have a developer find out who deleted it.',
    repairs: { plain: null, others: ['compensate', 'keep'] },
  },
  malformed_record: {
    ...contradiction('medium'),
    label: 'provider’s record cannot be read',
    meaning: 'A provider record is invalid. Other records continue. Deep and manual runs retry it.',
    cause: 'The provider returned a record that cannot be read.',
    advice:
      'Check the record in the provider’s dashboard. Have a developer check apiVersion or upgrade Hookledger, and then run hookledger reconcile, which fetches it again.',
  },
  mirror_differs: {
    ...lag('medium'),
    isCondition: true,
    label: 'out of sync with provider',
    meaning: 'A listed object differs from its order. A fetch is queued.',
    cause: 'The subscription changed at the provider and is being fetched again.',
    advice:
      'Nothing, unless this stays open. Then run hookledger reconcile, which fetches the object again, and hookledger explain.',
    resolvesItself: true,
  },
  order_unreadable: {
    ...contradiction('high'),
    label: 'order cannot be checked',
    isCondition: true,
    meaning:
      "An order's stored data made a check fail. The run skips that order, and its other problems stay as they are.",
    cause: 'The order’s stored data is damaged, so it is not checked.',
    advice:
      'Have a developer find out who changed its rows, with hookledger explain, or report a bug. This closes when the order can be read.',
  },
  deleted_there: {
    ...contradiction('high'),
    label: 'deleted at provider',
    meaning: 'The provider deleted a subscription, but its order still gives access.',
    cause: 'The provider has deleted the subscription, but it still gives access.',
    advice: ({ cause_code: code }) =>
      code === 'unapplied'
        ? 'End the order with "hookledger repair apply PROBLEM --to STATE --reason TEXT", where STATE gives no access.'
        : 'Plan a repair to end the access, with --to and a state such as ended.',
    repairs: { plain: null, others: ['target', 'keep'] },
  },
}

function lateSaleAdvice(evidence: Evidence): string | undefined {
  return 'late_sale' in evidence
    ? 'Repair it to take back the access and credits, which an earlier release granted without checking for refunds and disputes.'
    : undefined
}
