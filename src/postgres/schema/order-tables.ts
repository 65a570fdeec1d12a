/** The tables of the `orders` option, with the worker's rights on each. The console may read them. */
export const orderTables: Readonly<Record<string, string>> = {
  creates_answers:
    'select, insert (source_id, object_id, sale, accepted, items), update (accepted), delete',
  earlier_paid_rows: 'select, insert (bucket, hashes)',
  waiting_orders: 'select, insert, delete, update (fetched_at)',
  order_requests:
    'select, insert (order_id, key, kind, amount, payment, origin, retries), update (operations, due_at, looks)',
}

/** The public functions that store a request. */
export const requestFunctions: readonly string[] = [
  'request_refund(text, text, bigint, text, text)',
  'request_capture(text, text, bigint, text, text)',
  'request_cancel(text, text, text)',
]
