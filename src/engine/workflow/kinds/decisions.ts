/** The kinds of finding that a decision opens. */
import { anyRepair, contradiction, thenDismiss, type Evidence, type KindTable } from './kind.ts'

type DecisionKind =
  | 'paid_twice'
  | 'underpaid'
  | 'overpaid'
  | 'currency_differs'
  | 'not_accepted'
  | 'foreign_account'
  | 'transition_refused'
  | 'over_refunded'
  | 'fulfilled_twice'
  | 'amount_differs'
  | 'name_of_other_order'
  | 'workflow_differs'
  | 'two_claims'
  | 'order_differs'
  | 'contradicted'
  | 'unknown_status'
  | 'unknown_price'

/** A repair can refund only if the workflow has a way to. */
const refundElsewhere = 'If the repair offers no refund, make it in the provider’s dashboard.'

export const decisionKinds: KindTable<DecisionKind> = {
  paid_twice: {
    ...contradiction('high'),
    meaning: 'The same thing was [paid for twice](#paid_twice). Both payments count.',
    cause: paidTwiceCause,
    plainCause: 'The buyer has paid more than once for one order.',
    advice: paidTwiceAdvice,
    repairs: { plain: null, others: ['refund', 'compensate', 'target', 'keep'] },
    remedy: (evidence) => ('earlier_order' in evidence ? null : 'repair'),
  },
  underpaid: {
    ...contradiction('high'),
    meaning: 'The payment is too small. Nothing was granted.',
    cause: 'Payment rejected: {paid} paid, {expected} expected.',
    plainCause: 'The payment is too small.',
    advice: `Plan a repair to refund the payment or to accept it. ${refundElsewhere}`,
    repairs: { plain: null, others: ['accept', 'refund', 'target', 'keep'] },
    remedy: 'accept',
    unserved: 'paid less than expected: nothing was granted',
  },
  overpaid: {
    ...contradiction('low'),
    meaning: 'The payment is too large. The order was fulfilled.',
    cause: (evidence) =>
      'kept' in evidence
        ? 'Overpaid: {kept} is kept, and {reason}.'
        : 'Overpaid: {paid} paid, {expected} expected.',
    plainCause: 'The payment is too large.',
    advice: `Refund the difference, unless it was intended. ${refundElsewhere}`,
    repairs: { plain: null, others: ['refund', 'target', 'keep'] },
  },
  currency_differs: {
    ...contradiction('high'),
    meaning: 'The currency is wrong. Nothing was granted.',
    cause: 'Payment rejected: {paid} paid, {expected} expected.',
    plainCause: 'The payment is in another currency than the order.',
    advice: `Plan a repair to refund the payment or to accept it, and have a developer check the checkout. ${refundElsewhere}`,
    repairs: { plain: null, others: ['accept', 'refund', 'target', 'keep'] },
    remedy: 'accept',
    unserved: 'paid in another currency: nothing was granted',
  },
  not_accepted: {
    ...contradiction('high'),
    label: 'payment rejected',
    meaning: '`accepts` rejected the payment. Nothing was granted.',
    cause: 'Payment rejected: {paid} paid, which is not an accepted price.',
    plainCause: 'The workflow’s accepts rejected the payment, as for an unknown price.',
    advice: `Plan a repair to refund the payment or to accept it, and have a developer check the price list. ${refundElsewhere}`,
    repairs: { plain: null, others: ['accept', 'refund', 'target', 'keep'] },
    remedy: 'accept',
    unserved: 'payment rejected by the workflow',
  },
  foreign_account: {
    ...contradiction('high'),
    label: 'payment from the wrong account',
    meaning:
      "The event's account is not allowed. Or a [merchant](../guides/merchants.md#ordersaccounts) has paid an order whose row does not name it, or has a [sale](../guides/checkout.md#choose-your-sales) that `creates` gives to another. Nothing was granted. See [allowing an account](../operations/security.md#the-webhook-endpoint).",
    cause: 'Payment rejected: it went to another provider account.',
    advice: 'Have a developer check which account was paid, and allow it if it is yours.',
    repairs: anyRepair,
    unserved: 'paid to another account: nothing was granted',
  },
  transition_refused: {
    ...contradiction('medium'),
    label: 'order cannot change as asked',
    meaning: 'The workflow forbids the transition. Nothing was granted.',
    cause:
      'An event asked for a change of state that the workflow forbids, so nothing was granted.',
    advice: 'Have a developer check whether the change is valid, and add it to transitions if so.',
    repairs: { plain: null, others: ['accept', 'refund', 'target', 'keep'] },
    unserved: 'the workflow does not allow this state change',
  },
  over_refunded: {
    ...contradiction('high'),
    label: 'refund does not match its payment',
    meaning:
      'A refund exceeds its payment and was not recorded, or a recorded refund failed at the provider.',
    cause: 'The refunds recorded here do not fit the payment.',
    advice: 'Compare the refunds with the provider’s dashboard.',
    repairs: { plain: 'provider', others: ['compensate', 'target', 'keep'] },
  },
  fulfilled_twice: {
    ...contradiction('high'),
    meaning:
      'Two orders claim one payment and the second got nothing, or a missing index allowed a duplicate.',
    cause: (evidence) =>
      isOneSale(evidence)
        ? 'Billing and orders both recorded this sale.'
        : 'Two orders claim the same payment.',
    plainCause: 'Two orders claim the same payment.',
    advice: (evidence) =>
      isOneSale(evidence)
        ? `Both orders are the same sale, so do not refund it. Check that the buyer was served once, and ${thenDismiss}`
        : `Find out which order the buyer meant. There is only one payment, so do not refund it as a duplicate. Correct by hand what the buyer has got, and ${thenDismiss}`,
    repairs: { plain: null, others: ['refund', 'compensate', 'target', 'keep'] },
  },
  amount_differs: {
    ...contradiction('medium'),
    meaning: 'A known payment appeared with another amount. The first stays.',
    cause: 'A known payment arrived again with another amount. The first amount still counts.',
    advice: 'Compare the payment with the provider’s dashboard.',
    repairs: { plain: 'provider', others: ['refund', 'compensate', 'target', 'keep'] },
  },
  name_of_other_order: {
    ...contradiction('high'),
    label: 'payment claimed by two orders',
    meaning: 'A name belongs to another order. Nothing was granted.',
    cause: 'An event named a provider id that belongs to another order, so nothing was granted.',
    advice:
      'Find out which order it is for. Have a developer check that the workflow learns only unique names.',
    repairs: anyRepair,
    unserved: 'the event leads to two orders',
  },
  workflow_differs: {
    ...contradiction('high'),
    label: 'order id used twice',
    meaning: 'The order belongs to another workflow. Nothing was granted.',
    cause: 'Two workflows use the same order id, so nothing was granted.',
    advice: 'Have a developer give them distinct ids.',
    repairs: anyRepair,
    unserved: 'the event belongs to another workflow',
  },
  two_claims: {
    ...contradiction('high'),
    label: 'payment claimed twice',
    meaning: 'Two workflows or orders claim one event. Nothing was granted.',
    cause: 'Two workflows or orders claim the same event, so nothing was granted.',
    advice: 'Have a developer decide which one it belongs to, and return notOurs from the other.',
    repairs: anyRepair,
    unserved: 'two workflows claim the event',
  },
  order_differs: {
    ...contradiction('medium'),
    label: 'order opened with other details',
    meaning: '`openOrder` was repeated with other values. The order is unchanged.',
    cause: 'The app opened this order again with other values. The first values still count.',
    advice: 'Compare the two checkouts.',
    repairs: anyRepair,
    unserved: 'the order is not what was paid for',
  },
  contradicted: {
    ...contradiction('medium'),
    label: 'rejected',
    meaning: '`decide` returned `contradict`. Nothing was granted.',
    cause: 'The workflow rejected an event, so nothing was granted.',
    advice:
      'Read the reason in the event. If the workflow is right, dismiss this. Otherwise have a developer correct it, and plan a repair to accept the event. If you serve the buyer by hand instead, dismiss this before the workflow is corrected.',
    repairs: { plain: null, others: ['accept', 'refund', 'target', 'keep'] },
    unserved: 'the event contradicts the order',
  },
  unknown_status: {
    ...contradiction('medium'),
    meaning:
      'A subscription or sale has an unknown status, billing reason or line type. Access is not reduced.',
    cause: 'A subscription or sale has a status that this version does not know.',
    advice: 'Have a developer upgrade Hookledger. This closes when a fetch returns a known status.',
    remedy: 'grant',
  },
  unknown_price: {
    ...contradiction('medium'),
    meaning: 'A price is not in the catalogue or `plans`. Current access runs to its end.',
    cause: 'The price is missing from the configuration, so it grants nothing.',
    advice: ({ cause_code: code }) =>
      code === 'catalogue'
        ? 'Add the price to billing.products, or set billing.sharedAccount, then run "hookledger billing sync --apply --problem unknown_price". If you have given its credits or done the work of the paid hook by hand, first answer with "hookledger payments delivered SALE --rest", which skips that hook. Access that you have granted needs no answer.'
        : 'Have a developer add the price to the configuration. For a catalogue, then run hookledger billing sync --apply --problem unknown_price.',
    remedy: 'grant',
    unserved: 'a price is not in the catalogue, so it granted nothing',
    isUnservedDespiteAccess: true,
  },
}

/** `older` is set if the two are at different sources. `refund` is then the older subscription's sale, if both have charged. */
function paidTwiceAdvice({ older, refund, amount, cause_code: code }: Evidence): string {
  if (code === 'same_product')
    return 'Cancel and refund one of the subscriptions, or dismiss this if both are intended.'
  if (code === 'replaced')
    return 'The purchase replaces this subscription, which still renews: cancel it.'
  if (typeof older !== 'string') return `Refund or cancel one of the two. ${refundElsewhere}`
  const both = 'If the customer wants both, dismiss this.'
  if (typeof refund !== 'string')
    return `Cancel the older subscription, ${older}, for the end of its period. Use the provider's dashboard, or run hookledger billing cancel SUBJECT --subscription ${older} --apply --key KEY --reason TEXT. If that source is removed, solve source_removed instead. ${both}`
  return `Cancel the older subscription, ${older}, if it still renews. Then refund its overlap in the provider's dashboard, or run hookledger billing refund ${refund} --amount ${String(amount)} --apply --key KEY --reason TEXT. If that source is removed, or the customer wants both, dismiss this.`
}

function paidTwiceCause({
  earlier_order: earlier,
  cause_code: code,
  older,
  refund,
}: Evidence): string {
  if (typeof earlier !== 'string') return 'The order was paid twice.'
  if (refund !== undefined) return 'Two sources were paid for the same time. Refund the overlap.'
  if (older !== undefined)
    return 'The customer has the same subscription at two sources. Cancel the older one.'
  if (code === 'replaced')
    return 'The customer bought lasting access, and still pays for a subscription. Cancel it.'
  return earlier.includes(':subscription:')
    ? 'The customer pays for two subscriptions to the same thing. Cancel and refund one.'
    : 'The customer bought something that they already had. Refund the second payment.'
}

/** After a rollback to billing alone, billing's `stripe:sale:cs_1` can meet the payment of the order `cs_1`. */
function isOneSale({ order, other_order: other }: Evidence): boolean {
  return typeof other === 'string' && String(order).includes(':sale:') !== other.includes(':sale:')
}
