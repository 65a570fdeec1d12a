/** The kinds of finding that `orders` opens. */
import {
  genericKinds,
  type FindingKind as GenericKind,
} from '../../engine/workflow/finding-kinds.ts'
import {
  contradiction,
  findingMaker,
  lag,
  thenDismiss,
  type Evidence,
  type FindingMaker,
  type KindTable,
} from '../../engine/workflow/kinds/kind.ts'
import { refundKinds } from '../../engine/workflow/kinds/refunds.ts'
import { isHeldFor } from './held-reasons.ts'

/** What to do about a paid row that has no recorded payment. */
export const externalRowAdvice =
  'If it was settled without Hookledger, have orders.rows return the state external for it, or run hookledger rescan for all such rows.'

/** The reason of a `row_differs` that `decide/unmarked-row.ts` describes. */
export const unmarkedRow = 'it was delivered by hand, but its row is still open'

export type FindingKind =
  | GenericKind
  | 'payment_held'
  | 'request_failed'
  | 'request_overdue'
  | 'refund_excess'
  | 'row_differs'
  | 'access_differs'
  | 'approval_uncaptured'
  | 'reversal_unreturned'
  | 'credit_unreturned'
  | 'refund_failed'
  | 'renewal_declined'
  | 'fulfilled_without_items'

export const orderFindingKinds: KindTable<FindingKind> = {
  ...genericKinds,
  payment_held: {
    ...contradiction('high'),
    meaning:
      'A payment for [one of your orders](../guides/orders.md#states) does not fit its row, as after a cancellation, or `fulfill` holds it.',
    cause: heldCause,
    advice: heldAdvice,
    unserved: 'the payment is held',
    repairs: { plain: null, others: ['refund', 'accept', 'keep', 'delivered'] },
  },
  request_failed: {
    ...contradiction('high'),
    meaning:
      'A [refund, capture or cancellation](../guides/order-requests.md#statuses) for one of your orders did not happen. The app can also make it again with `retries`.',
    cause: 'A {request} request failed: {reason}.',
    advice:
      'Repair this to make the request again, or act in the provider’s dashboard and dismiss this. After a lost dispute, look up there whether the buyer still lacks money, and return that in another way.',
    repairs: { plain: null, others: ['retry', 'keep'] },
  },
  request_overdue: {
    ...lag('medium'),
    meaning: 'Such a request has no result after a day, or after 14 if the money is under way.',
    cause: 'A {request} request has no result yet.',
    plainCause: 'A refund, capture or cancellation still has no result.',
    advice:
      'Check in the provider’s dashboard what became of it. This closes when the request ends.',
  },
  ...refundKinds,
  row_differs: {
    ...contradiction('high'),
    label: 'row and payments disagree',
    meaning:
      'Your row and its payments [disagree](../guides/orders.md#problems-and-repairs) about whether the order is paid.',
    cause: 'The app and the payments disagree: {reason}.',
    plainCause: 'Your row and its payments disagree about whether the order is paid.',
    advice: ({ reason }) =>
      reason === unmarkedRow
        ? 'Mark the row as paid, and the next reconciliation runs changed. Or plan a repair and choose restore, which has changed write the row.'
        : `Have a developer check that orders.rows gives the row the right state. ${externalRowAdvice} Do not restore such a row, because your app would be told that it is unpaid. Otherwise correct the order in your app, or plan a repair.`,
    repairs: { plain: null, others: ['restore', 'refund', 'keep'] },
  },
  access_differs: {
    ...contradiction('high'),
    label: 'access and payments disagree',
    meaning:
      'The column that `orders.columns.granted` names shows access without a paid order, or none for a paid one.',
    cause: 'The access in your app and the payments disagree: {reason}.',
    plainCause: 'The access in your app does not match the order’s payments.',
    advice:
      'Correct this buyer’s access in your app, and have a developer check that fulfill grants it and changed ends it. If it is right, as for a gift or expired access, have orders.rows return null in the column that columns.granted names. The next reconciliation then closes this.',
  },
  approval_uncaptured: {
    ...lag('medium'),
    label: 'approved, but not captured',
    meaning:
      'The buyer approved a PayPal order 15 minutes ago, nobody has captured it, and your row is open.',
    cause: 'The buyer approved a payment that nobody captured.',
    advice: 'Have the payment captured, or cancel the order in your app.',
  },
  reversal_unreturned: {
    ...contradiction('medium'),
    label: 'dispute won, money not back',
    meaning:
      "You won a dispute, but PayPal's records do not show its reversal as returned. It still counts as a refund.",
    cause: 'A dispute was won, but its money may not be back.',
    advice: `Check in the provider’s dashboard whether the money is back, ${thenDismiss}`,
  },
  credit_unreturned: {
    ...contradiction('medium'),
    label: 'returned, but partly paid from credit',
    meaning:
      "A sale's payments were refunded or lost, but the buyer paid a part from credit, or elsewhere.",
    cause: 'The order’s payments went back, but {reason}.',
    plainCause:
      'A sale’s payments went back, but not the part that was paid from credit or elsewhere.',
    advice:
      'Check in the provider’s dashboard whether the buyer got that part back too. If not, return it or serve the buyer. Then dismiss this.',
  },
  renewal_declined: {
    ...contradiction('high'),
    label: 'paid renewal not accepted by the app',
    meaning:
      "`creates` declined a [subscription's later invoice](../guides/checkout.md#recurring-sales), and would accept it with the metadata of the first checkout.",
    cause:
      'Invoice {sale} was paid, and your code declined it because it lacks the metadata of its checkout.',
    plainCause: 'creates declined a paid renewal, because it lacks the metadata of its checkout.',
    advice:
      'Have a developer make creates read sale.firstCheckout, and then confirm each declined invoice of the subscription. If later invoices need no order, have creates decline them when sale.checkout is null, and dismiss this. They are then listed as skipped sales, until you mark their price as that list describes.',
    unserved: 'paid a renewal that your code declined',
  },
  fulfilled_without_items: {
    ...contradiction('high'),
    label: 'delivered before its items were known',
    meaning:
      'A bare payment became an order and was fulfilled, and [its checkout or invoice appeared afterwards](../guides/checkout.md#limits). Or two sales shared a payment, and only one got an order.',
    cause: 'The order of this payment was made without the items of {sale}.',
    plainCause: 'A payment was fulfilled before its checkout or invoice appeared.',
    advice:
      'Look up in the provider’s dashboard what was bought, deliver what is missing, and dismiss this. Have creates decline a sale that has no items, unless you sell by bare payments.',
  },
}

export const finding: FindingMaker<FindingKind> = findingMaker(orderFindingKinds)

/** An order that `creates` made has the id of its Checkout Session, invoice or PaymentIntent. */
export function isSaleId(order: unknown): boolean {
  return /^(cs|in|pi)_/.test(String(order))
}

/** A free sale keeps no money, and neither does a sale whose payment billing has recorded. */
function heldCause({ kept }: Evidence): string {
  return kept === '' ? 'Sale held: {reason}.' : 'Payment held: {reason}. {kept} is kept.'
}

/** An email service drops a key that it has seen, even if the email now has another link. */
export function resendAdvice({ reason }: Evidence): string | undefined {
  if (!isHeldFor(reason, 'fulfilledInLostPeriod')) return undefined
  return 'its email can be dropped as a repeat, so if fulfill makes a new link or code on each run, send it again with hookledger outbox resend'
}

/** Another system may have delivered a held sale, so a refund must not come first. */
function heldAdvice({ order, kept, reason }: Evidence): string {
  const resend = resendAdvice({ reason })
  if (resend !== undefined)
    return `Plan a repair. Choose Already delivered (delivered) if the buyer still has what fulfill delivered, and Deliver now (accept) if the restore has removed it, such as a download’s token. After accept, ${resend}.`
  if (isHeldFor(reason, 'paidAfterAnswer'))
    return 'If you have served this buyer, plan a repair and choose Already delivered (delivered). If you meant another order, name that one first, and then run hookledger payments delivered ORDER --undo for this one, which delivers it.'
  const sale =
    'check first whether something else has served the buyer. If so, choose Already delivered (delivered). If not, correct the cause, and choose Deliver now (accept).'
  const row =
    'Plan a repair to refund the payment or to Deliver now (accept), or correct the order in your app. If you have shipped this order yourself, choose Already delivered (delivered).'
  if (order === undefined) return `${row} For a sale, ${sale}`
  if (isHeldFor(reason, 'paidInLostPeriod') || isHeldFor(reason, 'olderThanRow'))
    return `${row} If the payment was for an earlier order with this id, choose keep.`
  if (!isSaleId(order)) return row
  return `For this sale, ${sale}${kept === '' ? '' : ' Refund it only if nobody can deliver it.'}`
}
