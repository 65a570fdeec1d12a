/** Plain words for stored values, shared by the console and the command line. */

const labels = new Map([
  ['delayed', 'retrying'],
  ['absorbed', 'no change'],
  ['contradicted', 'rejected'],
  ['contradiction', 'mismatch'],
  ['lag', 'delay'],
  ['deferred', 'waiting'],
  ['looked', 'fetched'],
  ['acted', 'action'],
  ['found', 'finding'],
  ['tampered', 'changed outside Hookledger'],
  ['redecided', 're-evaluated'],
  ['adopted', 'imported'],
  ['not_accepted', 'payment rejected'],
  ['paid_there', 'payment not recorded'],
  ['paid_here', 'payment unknown to provider'],
  ['refunded_there', 'refund not recorded'],
  ['dispute_unseen', 'dispute not recorded'],
  ['refund_excess', 'too much refunded'],
  ['row_differs', 'row and payments disagree'],
  ['approval_uncaptured', 'approved, but not captured'],
  ['reversal_unreturned', 'dispute won, money not back'],
  ['beyond_reach', 'too old to reconcile'],
  ['endpoint_unfit', 'endpoint misconfigured'],
  ['source_silent', 'no recent webhooks'],
  ['mirror_differs', 'out of sync with provider'],
  ['access_unpaid', 'access without payment'],
  ['access_missing', 'paid, but no access'],
  ['balance_unbacked', 'balance without payment'],
  ['deleted_there', 'deleted at provider'],
  ['database_went_back', 'database lost commits'],
])

/** `waiting_approval` → `waiting approval`. */
export function wordsOf(name: string): string {
  return labels.get(name) ?? name.replaceAll('_', ' ')
}
