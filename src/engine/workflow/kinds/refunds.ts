/** The kinds of finding that both `orders` and billing open about refunds. */
import { contradiction, type KindTable, type Evidence } from './kind.ts'

export const refundKinds: KindTable<'refund_excess' | 'refund_failed'> = {
  refund_excess: {
    ...contradiction('high'),
    label: 'too much refunded',
    meaning:
      'Refunds and a lost dispute exceed their payment, a requested refund [met one from the dashboard](../guides/order-requests.md#limits), or a request was [refunded beyond its amount](../guides/order-requests.md#failures). It closes if a pending refund is canceled.',
    cause: 'The buyer got {excess} too much back.',
    plainCause: 'The buyer got back more than was paid or requested.',
    advice:
      'Cancel a refund in the provider’s dashboard if it is still pending. Otherwise settle it with the buyer. Then dismiss this.',
  },
  refund_failed: {
    ...contradiction('high'),
    meaning:
      'A refund has failed, and the buyer is [still owed it](../guides/order-requests.md#failed-refunds). It closes when the whole payment has gone back. Unless `billing.refund` made it, a later refund of the same amount closes it too.',
    cause: 'A refund failed, and {reason}.',
    plainCause: 'A refund has failed, and the buyer is still owed it.',
    advice: (evidence) =>
      unservedAdvice(evidence) ??
      'Look up in the provider’s dashboard why it failed, and what you have returned since. Refund only the rest, or return it in another way. Dismiss this if nothing is missing, or if you canceled the refund. What the buyer has won in a dispute counts as returned.',
  },
}

/** The usual advice allows a dismissal if the buyer keeps the purchase, but these buyers have never got all of it. */
function unservedAdvice({ cause_code: code, order }: Evidence): string | undefined {
  const refund = 'Refund what is missing again, or return it in another way and dismiss this.'
  if (code === 'settled')
    return `This sale was settled as refunded, so its buyer has paid and has got nothing. ${refund} To deliver the sale instead, run "hookledger payments delivered ${String(order)} --undo" and dismiss this if it stays open.`
  // The hook does not run by itself, because the owner may refund again, or may have done its work.
  return code === 'hook_skipped'
    ? `The paid hook has not run for this sale, because it was refunded at the time, and nothing runs it later. ${refund} If the buyer keeps the purchase instead, do the work of that hook by hand, once, and then dismiss this.`
    : undefined
}
