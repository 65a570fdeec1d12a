/**
 * The kinds of reason for which a payment is held. A stored reason is evidence: a new field or wording would reopen
 * dismissed findings, so its phrase is its code. Any other text is the app's own, from `hold`, and may name a buyer.
 */

interface HeldReason {
  readonly title: string
  /** It quotes nothing, so a notification can give it. */
  readonly summary: string
}

/** The phrase that stands for each code in a stored reason. */
export const heldPhrases = {
  uncovered: 'the payments do not cover',
  creditNotes: 'credit notes canceled',
  belowMinimum: 'and the minimum is',
  earlierDeposit: 'the row was open before orders first started',
  otherCurrency: 'is in another currency',
  rowClosed: 'the row is closed',
  rowWasClosed: 'the row was closed when the payment arrived',
  refundedBefore: 'the order was refunded in full before this payment',
  rowPaid: 'the row is already paid',
  rowSettled: 'the row was already settled elsewhere',
  severalRows: 'orders.rows returns several rows with this id',
  badState: "the row's state is",
  badTotal: "the row's total is",
  badCurrency: "the row's currency is",
  otherAccount: 'the row now names another account',
  paidInLostPeriod: 'the payment is from the period that a restore has lost',
  fulfilledInLostPeriod: 'the sale may have been fulfilled in the period that a restore has lost',
  olderThanRow: 'the payment is older than the row',
  perhapsFulfilled: 'may have fulfilled it',
  perhapsServed: 'the buyer may have been served by hand',
  paidAfterAnswer: 'the order was marked as delivered by hand before this payment was made',
  beingRefunded: 'the payment is being refunded',
  untrackedCharge: 'was paid by a charge that orders cannot record',
  takenPayment: 'this order cannot follow refunds or disputes',
  otherItems: 'also bills items that the checkout lacks',
} as const

type HeldCode = keyof typeof heldPhrases

export function isHeldFor(reason: unknown, code: HeldCode): boolean {
  return String(reason).includes(heldPhrases[code])
}

const known: readonly (HeldReason & { readonly codes: readonly HeldCode[] })[] = [
  {
    codes: ['uncovered', 'creditNotes', 'belowMinimum'],
    title: 'A buyer paid less than the order’s total',
    summary:
      'The payment is held, because it is too small, as after a promotion code or a changed price.',
  },
  {
    codes: ['earlierDeposit'],
    title: 'An earlier deposit may be missing',
    summary:
      'The order is only partly paid, and deposits from before the first start are not recorded.',
  },
  {
    codes: ['otherCurrency'],
    title: 'A buyer paid in another currency',
    summary: 'The payment is held, because the checkout and the order differ in their currency.',
  },
  {
    codes: ['rowClosed', 'rowWasClosed', 'refundedBefore'],
    title: 'A buyer paid for a closed order',
    summary: 'The order was canceled, expired or refunded before the payment arrived.',
  },
  {
    codes: ['rowPaid', 'rowSettled'],
    title: 'A buyer paid for an order that is marked as paid',
    summary:
      'Something other than Hookledger has marked the row as paid, such as an older webhook handler.',
  },
  {
    codes: ['severalRows', 'badState', 'badTotal', 'badCurrency', 'otherAccount'],
    title: 'orders.rows returns a row that does not fit',
    summary: 'Its id, state, total, currency or account cannot be used for this payment.',
  },
  {
    codes: ['paidInLostPeriod', 'fulfilledInLostPeriod'],
    title: 'A payment is held after a restore',
    summary:
      'It is from the period that the database lost, so the buyer may have been served already.',
  },
  {
    codes: ['olderThanRow'],
    title: 'A payment is older than its order',
    summary: 'It may be for an earlier order that had the same id.',
  },
  {
    codes: ['perhapsFulfilled', 'perhapsServed'],
    title: 'A sale may have been delivered already',
    summary: 'An earlier webhook handler, an earlier deploy or a person may have served the buyer.',
  },
  {
    codes: ['paidAfterAnswer'],
    title: 'A buyer paid for an order that was marked as delivered',
    summary: 'The payment is later than that answer, so its id may have been mistyped.',
  },
  {
    codes: ['beingRefunded'],
    title: 'A payment is being refunded',
    summary: 'The order is held until the refund succeeds or fails.',
  },
  {
    codes: ['untrackedCharge', 'takenPayment', 'otherItems'],
    title: 'A sale does not match its payments',
    summary: 'A part of its money or of its items belongs to something else.',
  },
]

export const heldByApp: HeldReason = {
  title: 'Your fulfill holds a paid order',
  summary: 'It called hold(), as for a price that it does not know or an item that is sold out.',
}

export function heldReasonOf(reason: unknown): HeldReason {
  return known.find(({ codes }) => codes.some((code) => isHeldFor(reason, code))) ?? heldByApp
}
