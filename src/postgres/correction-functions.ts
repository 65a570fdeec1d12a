/** The functions of `sql/corrections.sql` and `sql/import.sql` that the worker's role may call. */
export const correctionFunctions: readonly string[] = [
  'take_back_credits(text, text, bigint, text, text, text, boolean)',
  'movable_credit_lots(text[], text)',
  'move_credit_lots(text[], text, bigint)',
  'move_usage(text, text)',
  'import_balances(jsonb)',
  'match_balances(jsonb, timestamptz, text, text)',
  'subjects_sold_since(text[], timestamptz)',
  'subjects_with_open_events(text[])',
]
