/** The functions that correct or import credits, usage and links, and that the worker's role may call. */
export const correctionFunctions: readonly string[] = [
  'take_back_credits(text, text, bigint, text, text, text, boolean)',
  'movable_credit_lots(text[], text)',
  'move_credit_lots(text[], text, bigint)',
  'move_usage(text, text)',
  'keep_paying_customer(text, text)',
  'extend_trial_lots(text, text, timestamptz, jsonb)',
  'await_renewal(text, text, jsonb)',
  'register_meters(text[], text, jsonb)',
  'import_balances(jsonb)',
  'match_balances(jsonb, timestamptz, text, text)',
  'subjects_sold_since(text[], timestamptz)',
  'subjects_with_open_events(text[])',
]
