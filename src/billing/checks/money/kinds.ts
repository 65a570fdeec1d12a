/** The kinds of finding that the money checks open. */
import { sentenceOf } from '../../../engine/workflow/kinds/causes.ts'
import {
  genericKinds,
  type FindingKind as GenericKind,
} from '../../../engine/workflow/finding-kinds.ts'
import {
  contradiction,
  findingMaker,
  thenDismiss,
  type Evidence,
  type FindingMaker,
  type KindTable,
} from '../../../engine/workflow/kinds/kind.ts'

export type FindingKind = GenericKind | (typeof moneyFindingKinds)[number] | 'money_unchecked'

const collectDraft =
  "finalize and collect the subscription's latest invoice at the provider, which makes it active again"

function unpaidAdvice({ cause_code: code, cause_detail: detail }: Evidence): string {
  const gift = 'or dismiss this if the access is a gift.'
  if (code === 'paused')
    return `Resume collection at the provider, add '${String(detail)}' to billing.pausedBy so that such a pause ends access, ${gift}`
  if (code === 'draft_invoice')
    return `Finalize and collect the subscription's draft invoices at the provider, which shows what holds them back. Otherwise cancel the subscription, ${gift}`
  if (code === 'fee')
    return `If ${String(detail)} is a fee, have a developer list it in a product without entitlements, and run hookledger billing sync --lower --apply. If it should buy the plan for life, have them list it in the plan's ids.`
  return `Collect the payment or cancel the subscription at the provider, ${gift}`
}

export const moneyCheckKinds: KindTable<FindingKind> = {
  ...genericKinds,
  access_unpaid: {
    ...contradiction('high'),
    label: 'access without payment',
    meaning:
      'A subscription gives more than its paid invoices cover, its renewal has been a draft for five days, or a setup fee from before 0.13.0 gives its plan for life. See [money checks](../operations/reconciliation.md#money-checks).',
    cause: 'The customer has {has}, but paid for {paid_for}.',
    plainCause: 'A subscription gives more than its paid invoices cover.',
    advice: unpaidAdvice,
  },
  access_missing: {
    ...contradiction('high'),
    label: 'paid, but no access',
    meaning:
      'A subscription gives less than was paid for, or stays unpaid after the buyer paid an overdue invoice.',
    cause: (evidence) =>
      awaitsInvoice(evidence)
        ? `The customer paid {paid_for}, but still has no access: ${collectDraft}.`
        : 'The customer paid for {paid_for}, but has {has}.',
    plainCause: 'A subscription gives less than was paid for.',
    advice: (evidence) =>
      awaitsInvoice(evidence)
        ? sentenceOf(collectDraft)
        : 'Refund the payment, or give the paid time with "hookledger grant" and dismiss this.',
    remedy: (evidence) => (awaitsInvoice(evidence) ? null : 'grant'),
    unserved: 'has less access than was paid for',
    isUnservedDespiteAccess: true,
  },
  quantity_differs: {
    ...contradiction('medium'),
    label: 'quantity differs from the bill',
    meaning:
      "A subscription's items differ from what its period was billed for, or were upgraded at the provider during the [free days of a move](../guides/changing-providers.md#5-give-the-others-a-button).",
    cause: 'The subscription has {has}, but billed {paid_for}.',
    plainCause: 'A subscription’s items differ from what its period was billed for.',
    advice:
      "Correct the subscription's items or bill the difference at the provider, or dismiss this if it is intended.",
  },
  credits_differ: {
    ...contradiction('medium'),
    label: 'credits and payments disagree',
    meaning: 'The credits of a subscription or purchase do not match the money kept.',
    cause: 'The customer got {has}, but paid for {paid_for}.',
    plainCause: 'The credits of a subscription or purchase do not match the money kept.',
    advice:
      "Compare the provider's invoices, call billing.grantCredits if credits are due or takeBackCredits if too many were given, and dismiss this.",
  },
  record_differs: {
    ...contradiction('medium'),
    label: 'sale recorded differently from the provider',
    meaning:
      'A sale, its refunds or a subscription was recorded differently from what the provider sent.',
    cause: 'The ledger has {recorded}, but the provider sent {stated}.',
    plainCause:
      'A sale, refund or subscription was recorded differently from what the provider sent.',
    advice:
      'Check the customer\'s access and credits against the provider\'s record, correct them with "hookledger grant" or billing.grantCredits and takeBackCredits, report the difference as a bug in the adapter, and dismiss this.',
  },
  balance_unbacked: {
    ...contradiction('high'),
    label: 'balance without payment',
    meaning: "The customer's balance was credited for time that was not paid, or was refunded.",
    cause: 'The customer got {has}, but paid for {paid_for}. Clear it at the provider.',
    plainCause: 'A customer’s balance was credited for time that was not paid, or was refunded.',
    advice: `Clear what is left of that amount from the customer's balance at the provider, or it pays their next invoices and checkouts. If it alone has paid an invoice, collect that money, or end the subscription and take the invoice's credits with "hookledger credits take-back". Then dismiss this.`,
  },
  cancellation_failed: {
    ...contradiction('high'),
    meaning:
      'After a cancellation was `done`, a failed invoice was collected or the subscription outlived its end. It is low if no fetch showed the end.',
    cause: 'The customer canceled, but was charged afterwards or is still subscribed.',
    advice:
      'Refund what was charged with "hookledger billing refund", and end the subscription with "hookledger billing cancel"; if the customer chose to stay or to pay, dismiss this.',
  },
  paid_time_cut: {
    ...contradiction('high'),
    label: 'subscription ends before its paid time',
    meaning:
      'A subscription ends, or has ended, more than a day before the date up to which its plan is paid.',
    cause: 'The customer paid for {paid_for}, but has {has}.',
    plainCause: 'A subscription ends before the date up to which it is paid.',
    advice:
      'Cancel again with "hookledger billing cancel", which moves an end at another item\'s renewal to the paid date; otherwise refund the rest, or give it with "hookledger grant" and dismiss this.',
    remedy: 'grant',
  },
  money_unchecked: {
    ...contradiction('low'),
    label: 'ended subscription not checked',
    meaning:
      'The provider rejects the requests that show whether the prorations or usage of an ended subscription were billed. It closes if a later check succeeds.',
    cause:
      'The provider rejects the requests about an ended subscription as invalid, so its {unchecked} could not be compared with its invoices.',
    plainCause: 'The provider rejects the requests about an ended subscription as invalid.',
    advice: `Look at its last invoices at the provider, collect or write off what they lack, and ${thenDismiss}`,
  },
}

export const finding: FindingMaker<FindingKind> = findingMaker(moneyCheckKinds)

function awaitsInvoice({ cause_code: code }: Evidence): boolean {
  return code === 'draft_invoice'
}

/** The kinds of finding that say that what a customer has may not match the money that the seller kept. */
export const moneyFindingKinds = [
  'access_unpaid',
  'access_missing',
  'quantity_differs',
  'credits_differ',
  'record_differs',
  'balance_unbacked',
  'cancellation_failed',
  'paid_time_cut',
  'paid_twice',
  'unknown_status',
] as const
