/** What support staff are told about each kind of finding. */
import type { FindingKind } from '../../workflow/finding-kinds.ts'
import { textIn } from '../shared/row-values.ts'

interface FindingWording {
  /** What happened. A kind that a customer's page also shows has its cause in customers/problems.ts. */
  readonly cause?: string
  readonly action: string
  /** Set if it normally closes without a person. The class `lag` does not imply that. */
  readonly resolvesItself?: true
}

/** What to do about a paid row that has no recorded payment. */
export const externalRowAdvice =
  'If it was settled without Hookledger, have orders.rows return the state external for it, or run hookledger rescan for all such rows.'

const findingWording: Readonly<Record<FindingKind | 'unknown_price', FindingWording>> = {
  paid_twice: { action: 'Refund or cancel one of the two.' },
  underpaid: { action: 'Plan a repair to refund the payment or to accept it.' },
  overpaid: { action: 'Refund the difference, unless it was intended.' },
  currency_differs: {
    action:
      'Plan a repair to refund the payment or to accept it, and have a developer check the checkout.',
  },
  not_accepted: {
    action:
      'Plan a repair to refund the payment or to accept it, and have a developer check the price list.',
  },
  foreign_account: { action: 'Have a developer check which account was paid.' },
  payment_held: {
    action:
      'Plan a repair to refund the payment or to accept it, or correct the order in your app. If a reset of your test tables has reused an order id, run hookledger reset, which deletes all of Hookledger’s test data.',
  },
  request_failed: {
    action:
      'Repair this to make the request again, or act in the provider’s dashboard and dismiss this.',
  },
  request_overdue: { action: 'Check in the provider’s dashboard what became of it.' },
  refund_excess: {
    action:
      'Cancel a refund in the provider’s dashboard if it is still pending. Otherwise settle it with the buyer, and dismiss this.',
  },
  row_differs: {
    action: `Have a developer check that orders.rows gives the row the right state. ${externalRowAdvice} Do not restore such a row, because your app would be told that it is unpaid. Otherwise correct the order in your app, or plan a repair.`,
  },
  approval_uncaptured: { action: 'Have the payment captured, or cancel the order in your app.' },
  reversal_unreturned: {
    action: 'Check in the provider’s dashboard whether the money is back, then dismiss this.',
  },
  transition_refused: {
    cause:
      'An event asked for a change of state that the workflow forbids, so nothing was granted.',
    action: 'Have a developer check whether the change is valid.',
  },
  over_refunded: {
    cause: 'The refunds recorded here do not fit the payment.',
    action: 'Compare the refunds with the provider’s dashboard.',
  },
  credit_debt: { action: 'Wait for the next purchase, or give credits to forgive the debt.' },
  fulfilled_twice: {
    cause: 'Two orders claim the same payment.',
    action: 'Find out which order the buyer meant.',
  },
  amount_differs: {
    cause: 'A known payment arrived again with another amount. The first amount still counts.',
    action: 'Compare the payment with the provider’s dashboard.',
  },
  name_of_other_order: {
    cause: 'An event named a provider id that belongs to another order, so nothing was granted.',
    action: 'Find out which order it is for, and tell a developer.',
  },
  workflow_differs: {
    cause: 'Two workflows use the same order id, so nothing was granted.',
    action: 'Have a developer give them distinct ids.',
  },
  two_claims: {
    cause: 'Two workflows or orders claim the same event, so nothing was granted.',
    action: 'Have a developer decide which one it belongs to.',
  },
  order_differs: {
    cause: 'The app opened this order again with other values. The first values still count.',
    action: 'Compare the two checkouts.',
  },
  contradicted: {
    cause: 'The workflow rejected an event, so nothing was granted.',
    action: 'Read the reason in the event, and then repair or dismiss this.',
  },
  wait_overdue: {
    cause: 'An event has waited too long for something that it needs.',
    action: 'Open the event to see what is missing.',
  },
  dead_event: {
    cause: 'An event failed on every attempt, so its work is not done.',
    action: 'Have a developer fix the error, and then replay the event.',
  },
  operation_dead: {
    cause: 'A message or request could not be sent.',
    action: 'Open the operation, and retry, resolve or discard it.',
  },
  operation_uncertain: {
    cause: 'A message or request got no clear response, so it may or may not have happened.',
    action: 'Check with its receiver, and then resolve or retry the operation.',
  },
  event_missing: {
    resolvesItself: true,
    action:
      'Nothing, because the event was recovered. If this happens often, have a developer check the endpoint.',
  },
  paid_there: { action: 'Plan a repair to record the payment.' },
  paid_here: {
    action: 'Find the payment in the provider’s dashboard. If it is not there, plan a repair.',
  },
  refunded_there: { action: 'Plan a repair to record the refund.' },
  payment_without_order: { action: 'Find or create the order, or refund the payment.' },
  order_stuck: { action: 'Dismiss this if the buyer abandoned the checkout.' },
  entitlement_without_state: {
    cause: 'The customer has access that the order does not give.',
    action: 'Find out who changed it, and plan a repair.',
  },
  dispute_unseen: { action: 'Plan a repair, and respond to the dispute at the provider.' },
  tampered: { action: 'Find out who changed it, and plan a repair.' },
  beyond_reach: {
    cause: 'A period was never checked, and the provider no longer lists it.',
    action: 'Compare that period with an export from the provider, and then dismiss this.',
  },
  effect_without_event: {
    cause: 'The event or decision behind a fulfillment was deleted early.',
    action: 'Have a developer find out who deleted it.',
  },
  source_silent: {
    cause: 'No webhook has arrived from this provider for unusually long.',
    action: 'Check the delivery log in the provider’s dashboard.',
  },
  endpoint_unfit: {
    cause: 'The webhook endpoint at the provider does not fit this app, so events may be missing.',
    action: 'Have a developer correct the endpoint.',
  },
  catalogues_compete: {
    cause: 'Two versions of the app take turns processing events, with different catalogues.',
    action: 'Have a developer stop the outdated workers, or give previews their own schema.',
  },
  environment_differs: {
    cause:
      'Live events reached a test database and were ignored, so real buyers may not be served.',
    action: 'Have a developer set up a live schema and reconcile it.',
  },
  key_refused: {
    cause: 'The provider refused the API key, so lost webhooks are not recovered.',
    action: 'Have a developer replace the key.',
  },
  account_unreadable: {
    cause: 'One merchant’s records cannot be read, so its lost webhooks are not recovered.',
    action: 'Have the merchant correct its key or connect again. If it has left, dismiss this.',
  },
  thin_events: {
    cause: 'Stripe sends thin events, which lack the data that is needed.',
    action: 'Have a developer switch the endpoint to snapshot payloads.',
  },
  malformed_record: {
    cause: 'The provider returned a record that cannot be read.',
    action: 'Check the record in the provider’s dashboard, and tell a developer.',
  },
  fetch_overdue: {
    action: 'Check the provider’s status page, and have a developer check the API key.',
  },
  mirror_differs: { resolvesItself: true, action: 'Nothing, unless this stays open.' },
  api_version_differs: {
    cause:
      'The provider sends events in another API version than the app expects. They are still processed.',
    action: 'Have a developer align the versions.',
  },
  unknown_status: { action: 'Have a developer upgrade Hookledger.' },
  unknown_price: { action: 'Have a developer add the price to the configuration.' },
  unknown_proration: { action: 'Give credits if any are due, and then dismiss this.' },
  refunded_but_running: { action: 'Cancel the subscription, or dismiss this if it should go on.' },
  late_cancellation: { action: 'Refund the renewal if you want to, and then dismiss this.' },
  action_differs: {
    action:
      'Check the subscription and its invoices at the provider, correct them, and then dismiss this.',
  },
  money_forfeited: {
    action: 'Collect the amount at the provider or write it off, and then dismiss this.',
  },
  paid_time_cut: { action: 'Refund or grant the rest of the paid time.' },
  top_up_failed: {
    cause: 'An automatic top-up could not be charged.',
    action: 'Fix the cause in the evidence, and ask the customer to turn the top-up on again.',
  },
  usage_mismatch: {
    action: 'Invoice or credit the difference at the provider, and then dismiss this.',
  },
  usage_late: { action: 'If the invoice lacks the units, invoice them and dismiss this.' },
  usage_withheld: { action: 'Fix the cause, invoice the units, and then dismiss this.' },
  access_unpaid: { action: 'Collect the payment or cancel the subscription.' },
  access_missing: { action: 'Grant the missing access, or refund the payment.' },
  quantity_differs: { action: 'Correct the subscription at the provider.' },
  credits_differ: {
    action: 'Compare the invoices, give or take back credits, and then dismiss this.',
  },
  record_differs: {
    action: 'Check the customer’s access and credits, correct them, and tell a developer.',
  },
  balance_unbacked: {
    action: 'Clear that amount from the customer’s balance at the provider, and then dismiss this.',
  },
  cancellation_failed: {
    action: 'Refund the charge and cancel again, unless the customer chose to stay.',
  },
  order_unreadable: { action: 'Have a developer find out who changed its rows.' },
  deleted_there: { action: 'Plan a repair to end the access.' },
  database_went_back: {
    cause: 'The database was restored or failed over, and may have lost recent changes.',
    action: 'Have a developer follow the runbook for a database that went back.',
  },
}

/** By kind. A kind that a workflow flags has no entry. */
export const wordings = new Map<string, FindingWording>(Object.entries(findingWording))

/** How to end a finding. Every command and the console show this text, so that they cannot disagree. */
export function adviceFor({
  kind,
  evidence,
}: {
  readonly kind: string
  readonly evidence: unknown
}): string {
  const fix = textIn(evidence, 'fix')
  if (fix !== null) return `${fix.charAt(0).toUpperCase()}${fix.slice(1)}.`
  return wordings.get(kind)?.action ?? 'Read the evidence, and then repair or dismiss this.'
}
