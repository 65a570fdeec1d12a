/**
 * The kinds of reason for which a payment is held. A stored reason is evidence, so its wording never changes, and it can
 * be recognized. Any other text is the app's own, from `hold`, and may name a buyer.
 */

interface HeldReason {
  readonly title: string
  /** It quotes nothing, so a notification can give it. */
  readonly summary: string
}

export const depositWording: RegExp = /^the row was open before orders first started/

const known: readonly (HeldReason & { readonly wording: RegExp })[] = [
  {
    wording: /^the payments do not cover |^credit notes canceled |^the sale is for .+ minimum/,
    title: 'A buyer paid less than the order’s total',
    summary:
      'The payment is held, because it is too small, as after a promotion code or a changed price.',
  },
  {
    wording: depositWording,
    title: 'An earlier deposit may be missing',
    summary:
      'The order is only partly paid, and deposits from before the first start are not recorded.',
  },
  {
    wording: /^the total of .+ is in another currency/,
    title: 'A buyer paid in another currency',
    summary: 'The payment is held, because the checkout and the order differ in their currency.',
  },
  {
    wording: /^the row (?:is|was) closed|^the order was refunded in full/,
    title: 'A buyer paid for a closed order',
    summary: 'The order was canceled, expired or refunded before the payment arrived.',
  },
  {
    wording: /^the row (?:is already paid|was already settled)/,
    title: 'A buyer paid for an order that is marked as paid',
    summary:
      'Something other than Hookledger has marked the row as paid, such as an older webhook handler.',
  },
  {
    wording: /^orders\.rows returns |^the row's |^the row now names /,
    title: 'orders.rows returns a row that does not fit',
    summary: 'Its id, state, total, currency or account cannot be used for this payment.',
  },
  {
    wording: /period that a restore has lost/,
    title: 'A payment is held after a restore',
    summary:
      'It is from the period that the database lost, so the buyer may have been served already.',
  },
  {
    wording: /^the payment is older than the row/,
    title: 'A payment is older than its order',
    summary: 'It may be for an earlier order that had the same id.',
  },
  {
    wording: /may have (?:fulfilled it|been served)/,
    title: 'A sale may have been delivered already',
    summary: 'An earlier webhook handler, an earlier deploy or a person may have served the buyer.',
  },
  {
    wording: /^the payment is being refunded/,
    title: 'A payment is being refunded',
    summary: 'The order is held until the refund succeeds or fails.',
  },
  {
    wording: /orders cannot record|cannot follow refunds|also bills items that the checkout lacks/,
    title: 'A sale does not match its payments',
    summary: 'A part of its money or of its items belongs to something else.',
  },
]

const heldByApp: HeldReason = {
  title: 'Your fulfill holds a paid order',
  summary: 'It called hold(), as for a price that it does not know or an item that is sold out.',
}

export function heldReasonOf(reason: unknown): HeldReason {
  return known.find(({ wording }) => wording.test(String(reason))) ?? heldByApp
}
