/**
 * The phrase that stands for each code in a stored reason. Writers and readers both take it from here, so the rest of a
 * message can be reworded. Never change a phrase: earlier releases have stored it, and may still run on the database.
 * For a new distinction, store a field or a code of `failure-codes.ts` instead of adding a phrase.
 */
export const phrases = {
  // Events
  unlinked: 'to be linked',
  lastError: 'times, last:',
  unhandled: 'nothing handles',
  unknownSource: 'no configured source',
  unclaimed: 'nothing claimed it',
  handlerOf: 'the handler of',
  // Decisions and findings
  moved: 'moved to',
  saleDeclined: 'creates declined the sale',
  receiptOf: 'receipt of sale',
  awaitsRepair: 'wait for a repair',
  wholePeriod: 'this period',
  // The SQL function `order_sale` writes this one.
  buyerRead: 'see the buyer of order',
  // The list of a buyer's manual grants
  accessTo: 'access to',
  // Plans of repairs
  providerRecord: 'provider record',
  runsHook: 'runs your',
  // It precedes an HTTP status, which notifications quote.
  returnedStatus: 'returned',
  // Fetches
  forSale: 'for sale',
  // Operations
  notCalled: 'not called:',
  notDone: 'not done:',
  notApproved: 'approved',
} as const
