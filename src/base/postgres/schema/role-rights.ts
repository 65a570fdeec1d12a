/**
 * What each role may do, object by object. Columns are named wherever the whole row would be too much:
 * nobody but the owner reads a stored body, and time, transaction and role of a record are the
 * database's to write. A row lock needs the right to update something: then it is a column that decides nothing.
 */
import { creditReads, creditWrites, usageReads, usageWrites } from './billing-rights.ts'
import { orderTables, requestFunctions, takingsTables } from './order-tables.ts'
import { recordTables } from './record-tables.ts'
import { execute, onTables, select, type Right } from './right.ts'

/** A role that something runs as. */
export type RuntimeRole = 'receiver' | 'worker' | 'console' | 'privacy' | 'requests'

/** Bounded by what is stored as the retention: whoever may call them cannot have less kept. */
const upkeep = execute(
  'make_payload_partitions(integer)',
  'hold_payloads(integer, integer)',
  'drop_payload_partitions(integer)',
  'drop_identities(integer, integer)',
  'drop_rejections(integer)',
  'payload_state()',
  'drop_requests(integer)',
  'drop_evidence(integer, integer)',
  'drop_leftovers(integer)',
  'record_retention(text)',
)

/** Keeps who is signed in to the console: rows of people, of which whoever may write them may drop old ones. */
const sessions: readonly Right[] = [
  ...onTables({
    console_sessions:
      'select, insert (token_sha256, actor, roles, expires_at), update (last_seen_at, ended_at, ended_by), delete',
    console_sign_ins: 'select, insert (browser_sha256, state, nonce, verifier), delete',
  }),
  ...execute('console_secret()'),
]

/** Takes deliveries in, and cannot read, change or remove what it took in. */
const receiver: readonly Right[] = [
  ...onTables({
    migrations: 'select (migration_id, runs_from)',
    installation: 'select (environment)',
    sources:
      'select (source_id, provider, provider_account, environment), insert (provider, provider_account, environment)',
    inbox_events: 'select (event_key, source_id, event_id, priority)',
  }),
  ...onTables({
    inbox_events:
      'insert (source_id, event_id, event_type, occurred_at, api_version, body_sha256, body_bytes, priority, trace)',
    payloads: 'insert (event_key, received_on, body)',
    inbox_ready: 'insert (event_key, received_on, priority)',
    deliveries: 'insert (source_id, event_id, body_sha256)',
    inbox_redeliveries: 'insert (source_id, event_id)',
    // what is known of a duplicate
    ledger_decisions: 'select (event_key, final, kind)',
    // counters of what was refused: no evidence of anything
    rejections:
      'select (source, reason, minute, times, last_at), insert (source, reason, times), update (times, last_at)',
  }),
  ...execute('claim_copy(integer, text, text, boolean)'),
  ...upkeep,
]

/** The record of everything, which worker and console read; no table of bodies is among them. */
const records = select(...recordTables)

/** Operations without their requests, attempts without what was answered. */
const operations: readonly Right[] = [
  ...select('outbox_operations', 'outbox_attempts', 'outbox_destinations', 'outbox_wakes'),
  ...select('operation_events', 'operation_retries'),
  ...onTables({
    outbox_answers: 'select (attempt_id, outcome, status, error, receipt, late, answered_at)',
    outbox:
      'select (operation_id, destination, state, key_generation, attempts, next_attempt_at, order_id, decision_id, receipt, effect_type, effect_reference, name, promise, request_sha256, created_at, first_attempt_at, uncertain_since, last_error, finished_at)',
  }),
]

/** Which bodies and requests are kept, without them. */
const keptBodies: readonly Right[] = [
  ...onTables({
    payloads: 'select (event_key, received_on)',
    payloads_held: 'select (event_key, held_at)',
    outbox_requests: 'select (operation_id)',
    evidence:
      'select (evidence_id, order_id, source_id, kind, object_id, number, workflow, event_key, order_version, is_found, is_late, requested_at, fetched_at, body_sha256, body_bytes)',
  }),
  ...execute('is_evidence_intact(bigint)', 'events_naming(text[], integer)', 'subjects_like(text)'),
  ...execute('is_payload_intact(bigint)', 'payload_state()', 'is_request_intact(uuid)'),
]

const decisionColumns =
  'decision_id, event_key, order_id, workflow, kind, final, from_state, to_state, entitles, reason, evidence, workflow_version, actor, attempts, supersedes'

/** Decides and records. It adds to the ledger and takes nothing from it; bodies come from `open_batch`. */
const worker: readonly Right[] = [
  ...records,
  ...operations,
  ...keptBodies,
  ...select('installation'),
  ...creditReads,
  ...creditWrites,
  ...execute('record_purchase(uuid, text, jsonb, text, text)', 'end_purchase(uuid, text)'),
  ...execute('set_top_up(text, text, jsonb, jsonb, text, text)'),
  ...execute('remove_top_up(text, text, text, text)', 'recover_top_ups(uuid, jsonb)'),
  ...onTables({ card_purchases: 'update (order_id)' }),
  ...usageReads,
  ...usageWrites,
  ...execute('subject_address(text)', 'order_sale(text, text)', 'order_items(text)'),
  ...execute('order_items_since(timestamptz)', 'order_buyer(text)', 'keep_sale_buyers(integer)'),
  ...execute('keep_billed_buyers(integer)', 'events_invoiced(text, integer)'),
  ...onTables({
    inbox_ready: 'insert, delete, update (overdue, priority)',
    inbox_delayed: 'insert, delete, update (overdue)',
    inbox_deferred: 'insert, delete, update (overdue, at_deadline, deadline_at, is_searched)',
    inbox_waits: 'insert, delete',
    inbox_ignored: 'insert, delete, update (ignored_at)',
    inbox_dead: 'insert, delete, update (died_at)',
    inbox_rearmed: 'insert, update (rearmed_at)',
    event_failures: 'insert, update, delete',
    inbox_redeliveries: 'delete, update (event_id)',
    inbox_batches: 'insert, delete, update (event_keys, started_at)',
    processes: 'insert, delete, update (seen_at)',
    fence_marks: 'select, insert, delete, update (beat, seen_at)',
    incarnations:
      'insert (follows, system_identifier, timeline, storage, lost, known_until), update (lost, system_identifier, timeline, storage)',
  }),
  ...execute('is_known_database(uuid, bigint)'),
  ...execute('database_identity()'),
  ...execute('skip_told_numbers()', 'require_sequences()', 'sequences_behind()'),
  ...onTables({
    inbox_suspects: 'insert, delete, update (starts, attempts, due_at)',
    inbox_requeued: 'insert, delete',
    // what is asked of providers, and what they answered: written here, read back while it stands
    inbox_gathers:
      'insert, delete, update (order_id, source_id, kind, object_id, wanted, waiting, tries, asked_at, attempts, deadline_at, waits_for, overdue)',
    looked_at:
      'insert, delete, update (sent, answered, applied, evidence_id, answered_at, applied_by, checked_at, suspected_at)',
    fetches:
      'insert, delete, update (workflow, event_type, event_key, wanted, asked_at, due_at, leased_until, attempts, last_error, error_code, told, priority)',
    fetch_budgets: 'insert, update, delete',
    evidence:
      'insert (order_id, source_id, kind, object_id, number, workflow, event_key, order_version, is_found, is_late, requested_at, fetched_at, body_sha256, body_bytes, body), update (is_late)',
  }),
  ...execute('newest_answers(bigint[], bigint)', 'gathered_payloads(bigint[])'),
  ...execute('is_change_stored(integer, text, text, text, timestamptz)'),
  ...execute('first_deliveries(integer)', 'has_sale_event(integer, text, text, timestamptz)'),
  ...execute('claim_copy(integer, text, text, boolean)'),
  ...onTables({
    rejections: 'delete',
    command_events: 'select, insert, update, delete',
  }),
  ...execute('reserved_events(bigint[], text)'),
  ...execute('is_payment_returned(bigint, text)', 'is_overtaken(bigint)', 'changed_object(bigint)'),
  ...execute('erased_subject(text, boolean, integer, text, timestamptz)', 'forget_matches()'),
  ...execute('claim_erasure()', 'finish_erasure(text)', 'has_support_work()'),
  ...execute('link_accounts(text, text, text)'),
  ...onTables({
    source_accounts: 'insert, update, delete',
    handler_history: 'insert, update (absences, asks_from, finding_id, asked_at)',
    workflow_states: 'insert',
    workflow_versions: 'insert, update (last_registered_at, retired_at, seen_at, stamp)',
    entitlement_rules: 'insert, update (combine)',
    ledger_decisions: `insert (${decisionColumns})`,
  }),
  ['usage', 'sequence', 'ledger_decisions_decision_id_seq'],
  ...onTables({
    fulfillment_effects:
      'insert (order_id, effect_type, effect_reference, decision_id, amount, currency, payment_id, data)',
    ledger_payments: 'insert, update (applied, decision_id)',
    orders:
      'insert, delete, update (workflow, state, subject, source_id, provider_account, expected_amount, currency, version, updated_at)',
    order_names: 'insert, update (order_id)',
  }),
  ...execute(...requestFunctions, 'retry_flaw(text, text, text)'),
  ...execute('insert_request(text, text, text, bigint, text, text, text)'),
  ...execute('insert_request_with_total(text, text, text, bigint, text, text, text, text, text)'),
  ...onTables(orderTables),
  ...execute(
    'events_of_sale(text[], text[])',
    'ids_of_event(bigint)',
    'copy_event(bigint, text)',
    'was_handled(integer, text[])',
    'was_handled_without_creates(integer, text[], text[])',
  ),
  ...takingsTables.map((table): Right => ['select, insert, update, delete', 'table', table]),
  ...onTables({
    entitlements:
      'insert, update (quantity, valid_until, active, stated, granted_by, changed_by, version)',
    findings:
      'insert, update (state, owner, order_id, event_key, evidence, due_at, last_seen_at, closed_at, times_seen, source_id, reference, dismissed_until, dismissed_evidence, closed_because, escalations)',
    operator_acts: 'insert (act, target, reason, actor, details)',
    // acts on many at once: what was planned is added and never changed
    bulk_acts:
      'insert (bulk_id, act, filter, details, targets, reason, actor, needs_approval), update (state, started_at, approved_by, approved_at, ended_by, finished_at, done, unchanged, failed)',
    bulk_items: 'insert (bulk_id, number, target, was), update (state, code, message, answered_at)',
    // what subjects are, and who is told of what they may use; merges lock their table
    customer_links: 'insert (source_id, customer_id, subject), update (subject, linked_at, act_id)',
    subject_merges: 'insert, update',
    entitlement_watch: 'update (through)',
    entitlement_ends: 'insert (valid_until, order_id, subject, entitlement), delete',
    entitlement_changes:
      'insert (subject, order_id, decision_id, because, entitlement, ended_at), delete, update (changed_at)',
  }),
  ['usage', 'sequence', 'entitlement_telling_seq'],
  ...onTables({
    shadow_workflows: 'insert (workflow), update (since, ended_at)',
    shadow_comparisons: 'insert, update (compared_at, subjects, differences, too_young)',
    shadow_differences: 'insert, delete, update (kind, here, there, order_ids, last_seen_at)',
    // how far a provider's records were looked at, and what each pass saw; repairs are added, and verified once
    reconciliation_checkpoints:
      'insert (source_id, kind, through), update (through, version, window_from, window_to, slice_from, slice_to, cursor, run_id, deep_at, moved_at)',
    reconciliation_runs:
      'insert (run_id, source, how, actor), update (state, coverage, calls, injected, opened, closed, repaired, error, error_code, seen_at, compared_at, finished_at), delete',
    reconciliation_continuations: 'select, insert, update (progress), delete',
    check_rotations: 'select, insert, update (after_order)',
    catch_ups: 'select, insert, update (listed_at, replayed_at, checkpoints)',
  }),
  ...execute('provider_figures(bigint[], bigint[])'),
  ...onTables({
    late_sales: 'select, delete',
    repairs:
      'insert (repair_id, finding_id, plan, reason, actor, order_id, previous_state, new_state, decision_id), update (verified_at)',
    retention: 'update (payload_days, identity_days, request_minutes, changed_at)',
  }),
  ...onTables({
    retention: 'update (ran_at)',
    outbox_operations:
      'insert (operation_id, destination, order_id, effect_type, effect_reference, name, decision_id, request_sha256, request_bytes, while_states, promise, window_ms, trace)',
  }),
  ...onTables({
    outbox_operations:
      'update (state, key_generation, attempts, calls, lookups, flagged, next_attempt_at, first_attempt_at, uncertain_since, lease, leased_until, leased_by, receipt, last_error, error_code, finished_at)',
    outbox_requests: 'insert (operation_id, request)',
    operation_events: 'insert',
    operation_retries: 'insert, update, delete',
    outbox_attempts: 'insert (operation_id, number, kind, key_generation, lease, dispatcher)',
    outbox_answers: 'insert (attempt_id, outcome, status, error, answer, late, receipt)',
    outbox_destinations:
      'insert (destination, promise, window_ms), update (promise, window_ms, under_way, failures, closed_until, paused_at, tokens, refilled_at)',
    outbox_wakes: 'insert (order_id), delete, update (order_id)',
  }),
  ['usage', 'sequence', 'outbox_lease_seq'],
  ...onTables({
    notified_problems: 'select, insert, delete',
    announced_causes: 'select, insert, update, delete',
    invocations: 'insert, update',
  }),
  ...execute('index_customers(integer)', 'resend_operation(uuid, uuid, text, text)'),
  ...execute('open_batch(uuid)', 'require_same_row(boolean)'),
  ...execute('take_handler_key(bigint[])'),
  ...execute('peek_events(bigint, integer)', 'take_event(uuid, bigint[], bigint[])'),
  ...execute('finish_event(bigint, bigint, text, smallint, text)'),
  ...execute('wake_events(text[], integer[], text[])'),
  ...execute('claimed_payloads(bigint[])', 'locked_orders(text[])'),
  ...onTables({
    // events that did not come as a delivery: made from a provider's records, or acts of persons
    sources: 'insert (provider, provider_account, environment), update (family)',
    inbox_events:
      'insert (source_id, event_id, event_type, via, occurred_at, api_version, body_sha256, body_bytes, priority)',
    payloads: 'insert (event_key, received_on, body)',
  }),
  // recorded like every reading by a person, and only of what is decided anew
  ...execute('redecidable_payload(bigint, text, text)'),
  // the bytes of what it holds a lease of, and of nothing else
  ...execute(
    'leased_requests(bigint[])',
    'unpark_orders(text, text[])',
    'dispatch_round(text, text, integer, double precision, integer, integer, timestamptz, boolean, uuid[], bigint[], bigint[], integer[], text[], text[], text[])',
  ),
  ...upkeep,
]

/** Looks at everything but bodies and the secret of the installation, and changes nothing. */
const consoleRights: readonly Right[] = [
  ...records,
  ...operations,
  ...keptBodies,
  ...select('payload_reads', 'operation_reads', ...Object.keys(orderTables), ...takingsTables),
  ...creditReads,
  ...usageReads,
  ...sessions,
  ...execute('sequences_behind()', 'database_identity()', 'is_payment_returned(bigint, text)'),
  ...onTables({ installation: 'select (one_row, installation_id, environment, created_at)' }),
]

/** Finds an event or an operation and reads its body, which is recorded. */
const privacy: readonly Right[] = [
  ...select('migrations', 'sources', 'inbox_events', 'webhook_inbox', 'payload_reads'),
  ...select('outbox_operations', 'outbox_attempts', 'operation_events', 'operation_reads'),
  ...onTables({ installation: 'select (one_row, installation_id, environment, created_at)' }),
  ...execute('read_payload(bigint, text, text)', 'payload_state()'),
  ...onTables({
    evidence:
      'select (evidence_id, order_id, source_id, kind, object_id, number, workflow, event_key, is_found, fetched_at, body_sha256, body_bytes)',
  }),
  ...execute('read_evidence(bigint, text, text)'),
  ...execute('read_operation(uuid, text, text)'),
  // whoever may erase reads nothing by it but counts and ids
  ...execute('erase_subject(text, text[], text, text, boolean, boolean)'),
  ...execute('erase_subject_data(text, text[], text, text, boolean, boolean)'),
  ...execute('erase_unsubscribed(text, text, text)', 'erase_later(text, text, text)'),
  ...execute('request_erasure(text, text, text)', 'erasure_remaining(text[])'),
  ...select('erasures', 'erased_events'),
]

/** For an app in another language: it stores requests and reads the documented views. */
const requests: readonly Right[] = [
  ...execute(...requestFunctions),
  ...select('webhook_inbox', 'decisions', 'payments', 'current_entitlements', 'mirrored_objects'),
  ...select(
    'credit_balances',
    'credit_history',
    'top_ups',
    'usage_sends',
    'usage_totals',
    'takings',
  ),
  ...operations.filter(([, , object]) => object === 'outbox'),
]

/** The rights of each role. */
export const runtimeRights: Readonly<Record<RuntimeRole, readonly Right[]>> = {
  receiver,
  worker,
  console: consoleRights,
  privacy,
  requests,
}
