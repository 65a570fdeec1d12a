/**
 * What differs from the previous release on purpose. Each pattern matches a line that its test would otherwise
 * report. A documented name needs its step in the changelog. Empty these lists when a release becomes `previous`.
 */

/** For `surface.system.test.ts`: lines of `print-surface.ts` that are gone. */
export const changedSurface: RegExp[] = [
  // A grant states its end.
  /^field post \/api\/grants body\.until (is optional|default null)$/,
  // An unserved sale cannot be settled, so there is nothing to warn of.
  /^field \w+ \/api\/(bulk\S*|findings\/\S+\/dismiss) .*\.notes\b/,
  // `payments delivered` replaces `--as handled`.
  /^field post \/api\/takings\/mark .*(\.sales\b|handled)/,
  /^flag payments mark .*handled/,
  // An order has its row of `GET /unserved` in place of a flag.
  /^field get \/api\/orders\/\{order_id\} .*\.unserved\b/,
  // `quote` and `statement` replace these.
  /^method billing\.(previewChange|upcoming)$/,
  // These commands are named `payments` and `problems`.
  /^flag (takings|findings)( |$)/,
  // The demo is not in the package.
  /^flag dev .*\b(simulate|orders|report)\b/,
  // The overview has `summary`, `todo[0]` and `last_day.duplicates` instead.
  /^field get \/api\/overview 200 \S+ \.(verdict|first|duplicates_absorbed)\b/,
]

/** For `surface.system.test.ts`: the compiler's errors in that release's programs and lists of exports. */
export const changedTypes: RegExp[] = [
  // `quote` and `statement` replace these.
  /has no exported member (named )?'(ChangePreview|UpcomingInvoice)'/,
  /Property '(previewChange|upcoming)' does not exist/,
]

/** For `reads.system.test.ts`: lines of `differences.ts`, in the form `READ PATH: BEFORE became AFTER`. */
export const changedResults: RegExp[] = [
  // The demo is not in the package.
  /^flag dev .*\b(simulate|orders|report)\b/,
  // The overview has `summary`, `todo[0]` and `last_day.duplicates` instead.
  /^GET \/api\/overview \.output\.(verdict|first|duplicates_absorbed): .* became undefined$/,
  // The list has the same codes as the causes of `status`.
  /^GET \/api\/overview \.output\.todo\[\d+\]\.code: /,
  // The advice for `unknown_price` says when an answer is needed, and what it skips.
  /Add the price to billing\.products.* became .*Add the price to billing\.products/,
  // The fixture has a plain number in `trial`, whose new meaning gives its catalogue another version.
  /^GET \/api\/workflows\/billing-\S+ \.output\.versions\[0\]\.is_current: true became false$/,
  /^graph \.output\[[12]\]\.version: /,
  // The sync therefore fetches subscriptions. It lists the purchase that it would have lowered in `not_lowered`.
  /^billing sync \.output\[0\]\.changes\[0\]\.(order|subject|change): /,
  // The advice for a rejected payment says where to refund it if no repair can.
  /Plan a repair to refund the payment or to accept it.* became .*Plan a repair to refund/,
  /(Refund or cancel one of the two|Refund the difference|Find or create the order).* became .*\1/,
  /^GET \/api\/overview \.output\.todo\[\d+\]\.text: "Unknown price /,
  // The advice for a failing call says to discard it first if its work was done by hand.
  /Fix the afterCommit hook and deploy.* became .*Fix the afterCommit hook and deploy/,
  // Unserved sales are the rows of one list, and come first. It also has the sale that names no user.
  /^GET \/api\/orders\/\S+ \.output\.unserved: true became \{/,
  /^GET \/api\/overview \.output\.unserved\.(count|orders|events|items\[[0-4]\]\.\S+): /,
  // A dismissal that needed a note is now refused.
  /^GET \/api\/bulk\/\S+ \.output\.notes: \[\] became undefined$/,
  // The messages of `doctor` have no codes.
  /^doctor \.output\[0\]\.roles\[0\]: "guarantee P9 /,
  // A problem has its advice only as `advice`.
  /\.evidence\.fix: .* became undefined$/,
  /^GET \/api\/export\/findings\.csv\S* \S+ evidence: "\{\\"fix\\":/,
  /\.timeline\[\d+\]\.details\[\d+\]: "fix /,
]
