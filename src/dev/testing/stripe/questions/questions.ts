/** The one table of open questions about Stripe. The manual's list is generated from it. */
import { simulatedQuestions } from './answers.ts'
import { ask, type Question } from './question.ts'

const assumed = 'It is an assumption.'

/** Every question by name. The simulation gives only the first answer to those that this file adds. */
export const questions: Readonly<Record<string, Question>> = {
  ...simulatedQuestions,
  'subscription-gap': ask(
    "Does a subscription's invoice follow its payment within seconds?",
    'yes no',
    'Both are parts of one confirmation, for which the buyer waits.',
    'Time the intent, the invoice payment and the session.',
  ),
  'checkout-methods': ask(
    'Is `automatic_payment_methods` null on every intent that Checkout creates?',
    'yes no',
    'It is in all recordings.',
    'Pay in both modes, and read the intents.',
  ),
  'receipt-payment': ask(
    'Does a paid receipt list its intent?',
    'yes no',
    'The documentation lists every payment of an invoice there.',
    "Pay with `invoice_creation`, and list the receipt's payments.",
  ),
  'managed-receipt': ask(
    'Does the receipt of a sale with Managed Payments list its intent?',
    'yes no',
    assumed,
    'Pay with it on, and count the orders.',
  ),
  'trial-invoice': ask(
    "Does a trial's session name a paid invoice?",
    'yes no',
    'The documentation starts every trial with an invoice of 0.',
    'Pay with a trial, and read the invoice.',
  ),
  'debit-session': ask(
    "Does a debit's session complete unpaid, and a later event report the result?",
    'yes no',
    'The guide to fulfillment says so.',
    'Pay with a test IBAN, and list the events.',
  ),
  'capture-session': ask(
    "Does a manual capture's session complete unpaid?",
    'yes no',
    'Its funds are not available yet, which is how the reference defines `unpaid`.',
    'Pay with manual capture, and read the session.',
  ),
  'adaptive-currency': ask(
    'Does Adaptive Pricing leave the session and the intent in one currency?',
    'yes no',
    "Since 2025-03-31, the buyer's currency is in `presentment_details`.",
    'Pay with an email address that has `+location_FR`.',
  ),
  'link-metadata': ask(
    'Does a Payment Link copy its metadata to its sessions?',
    'yes no',
    'The API reference says so.',
    'A person opens the link.',
  ),
  'read-permissions': ask(
    'Do the listed permissions cover `line_items`, invoice payments and refunds?',
    'yes no',
    assumed,
    'Repeat each read with a restricted key.',
  ),
  'merchant-sale': ask(
    "Is a merchant's sale readable with the account header?",
    'yes no',
    'The documentation of Connect allows the header on every request.',
    'Pay on a connected test account.',
  ),
  'refund-fails': ask(
    'Does an event report a refund that fails later?',
    'yes no',
    'The documentation lists `refund.failed`.',
    'Refund to a test card whose refunds fail.',
  ),
  'charge-disputed': ask(
    'Does a charge say `disputed` as soon as its dispute exists?',
    'yes no',
    'The API reference says so, without a time.',
    'Pay with a card that is disputed, and read the charge.',
  ),
  'partial-capture': ask(
    'Does a partial capture in version 2025-03-31 leave no refund for readers of older versions?',
    'yes no',
    'That version no longer creates one.',
    'Capture a part, and list the refunds in an older version.',
  ),
  'capture-before': ask(
    'Is `capture_before` set, and does a repeated capture replay its response?',
    'yes no',
    'The documentation says both.',
    'Authorize, read, and capture twice with one key.',
  ),
  'transfer-exists': ask(
    "Does a destination charge's transfer exist once it has a balance transaction?",
    'yes no',
    assumed,
    'Charge, and refund at once with `reverse_transfer`.',
  ),
  'managed-refund': ask(
    'Can a sale with Managed Payments be refunded through the API?',
    'yes no',
    assumed,
    'Pay with it on, and refund.',
  ),
  tiers: ask(
    "Do the quantities of a tiered price's lines add up to the usage?",
    'yes no',
    'Each tier has a line of its own.',
    'Bill 25 units on two tiers.',
  ),
  'invoice-url': ask(
    'Does a one-off invoice have a payment page after a decline or a demand for 3-D Secure?',
    'yes no',
    'The documentation gives every finalized invoice a page.',
    'Charge two test cards that fail.',
  ),
  'metered-change': ask(
    'Can an item change from a metered to a licensed price?',
    'accepted refused',
    assumed,
    'Replace the price.',
  ),
  'bank-debit': ask(
    'What does pending_if_incomplete do with a bank account?',
    'refused applied pending',
    assumed,
    'Upgrade with a test bank account.',
  ),
  'debit-retries': ask(
    "Can an invoice's retries be stopped and restored while its debit is under way?",
    'yes no',
    assumed,
    'Change `auto_advance` during a debit.',
  ),
  permissions: ask(
    'Which permissions do previews and schedules need? Only a restricted key can show this.',
    'subscriptions-and-invoices others',
    assumed,
    'Make both requests with a restricted key.',
  ),
  'final-invoice': ask(
    "Does Stripe collect the usage of a subscription that is canceled at the period's end?",
    'yes no',
    'The documentation says so, but one seller reports a draft that stays. `holdsFinalInvoices` simulates that.',
    'Cancel, and wait 74 hours on a test clock.',
  ),
  'waived-renewal': ask(
    "Is only the usage due once a credit note cancels a drafted renewal's plan?",
    'yes no',
    'A credit note reduces the amount due of an open invoice.',
    'Finalize the draft, and credit its plan.',
  ),
  'late-usage': ask(
    'Is usage billed if its price is replaced right after it was sent?',
    'yes no',
    assumed,
    'Send usage, and replace the price at once.',
  ),
  'pending-usage': ask(
    'Is usage still billed after an upgrade that waited for 3-D Secure has expired?',
    'yes no',
    assumed,
    'Let the upgrade expire, and renew.',
  ),
  'latest-end': ask(
    "Does max_period_end move a scheduled cancellation to the yearly item's end?",
    'yes no',
    'The documentation defines it as the latest end of any item.',
    'Set it on mixed intervals.',
  ),
  'free-change': ask(
    'After 1 paid unit became 4 for free, which invoice items do the events of a change to 5 show?',
    'present-quantities billed-quantities',
    assumed,
    'Change twice, and list the events.',
  ),
  'scheduled-update': ask(
    "Does a change of the quantity keep a schedule's next phase of 50 units?",
    'yes no',
    assumed,
    'Change the quantity, and read the schedule.',
  ),
  'item-currency': ask(
    "Does an invoice item need a currency if the invoice has its price's second one?",
    'yes no',
    assumed,
    'Add the item with and without a currency.',
  ),
  'small-invoice': ask(
    'What becomes of a one-off invoice of 49 cents, which is below the smallest charge?',
    'paid open',
    'The documentation moves such an amount to the balance of the customer.',
    'Finalize one.',
  ),
  'canceled-card': ask(
    'Does a canceled subscription still name its payment method?',
    'yes no',
    assumed,
    'Cancel, and read the subscription.',
  ),
  'portal-card': ask(
    "Does the portal's page for the card also replace a subscription's own card? This needs your browser: pass --only portal-card.",
    'no yes',
    'The documentation names only the default of the customer. `portalReplacesCards` simulates the other answer.',
    'A person saves a card in the portal.',
  ),
  'managed-schedule': ask(
    'Does a subscription with Managed Payments accept its own tax settings in a schedule? This needs one with the metadata hookledger_probe=yes.',
    'yes no',
    assumed,
    'Attach a schedule, and release it.',
  ),
  'discount-permissions': ask(
    'Does a key need access to coupons and tax rates to apply them? This needs a restricted key without either.',
    'no yes',
    assumed,
    'Apply both with a restricted key.',
  ),
}
