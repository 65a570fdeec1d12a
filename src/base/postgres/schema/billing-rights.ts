/** The privileges on credits and usage, in the groups that roles get. */
import { execute, select, type Right } from './right.ts'

export const creditReads: readonly Right[] = [
  ...select(
    'credit_accounts',
    'credit_lots',
    'credit_entries',
    'credit_holds',
    'credit_totals',
    'credit_balances',
    'credit_history',
  ),
  ...execute('credit_balance(text, text)', 'has_entitlement(text, text)'),
  ...execute('subject_access(text, boolean, boolean)', 'due_allowance(text, text, jsonb)'),
  ...execute('credit_balance_after_refunds(text, text)'),
  ...execute('credit_events(text, text, timestamptz, bigint, integer)'),
  ...select('top_ups', 'top_up_rules', 'card_purchases'),
]

export const usageReads: readonly Right[] = [
  ...select('usage_items', 'usage_periods', 'usage_records', 'usage_rollups', 'usage_due'),
  ...select('usage_batches', 'usage_checks', 'usage_sends', 'usage_totals'),
  ...execute('read_usage(text, text)'),
]

export const usageWrites: readonly Right[] = [
  ...execute('report_usage(text, text, bigint[], text[], bigint[])'),
  ...execute('run_usage_calls(text, text[], bigint[], text[], bigint[])'),
  ...execute('state_usage(text, text, boolean, jsonb)', 'seal_usage(jsonb, text, integer)'),
  ['update (due_at, invoiced, is_matched)', 'table', 'usage_checks'],
]

/** No role writes the credit tables directly. */
export const creditWrites: readonly Right[] = execute(
  'spend_credits(text, text, bigint, text)',
  'spend_with_allowance(text, text, bigint, text, jsonb)',
  'reserve_credits(text, text, bigint, text, bigint, jsonb)',
  'settle_credits(text, text, bigint, text, jsonb)',
  'run_credit_calls(text, jsonb, text[], text[], text[], bigint[], bigint[])',
  'roll_up_credits(integer, integer)',
  'unspend_credits(text, text, text)',
  'grant_credits(text, text, bigint, text, text, text, timestamptz)',
  'locked_due_allowance(text, text, jsonb)',
  'state_sale_credits(jsonb)',
  'lock_credit_accounts(jsonb)',
  'advance_billing_clock(bigint)',
  // These correct or import credits, usage and links.
  'take_back_credits(text, text, bigint, text, text, text, boolean)',
  'take_back_advance(text, text, bigint, text, text, text, text[], timestamptz)',
  'take_opening_credits(text, text, text, bigint)',
  'end_later_months(text)',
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
)
