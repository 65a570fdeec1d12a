/** For every check about subjects, what somebody must do to break what it watches. */
import type { LedgerFixture } from './ledger-fixture.ts'

/** What a violation works on. */
export interface BrokenSubjects {
  readonly fixture: LedgerFixture
  /** Runs statements past every trigger and foreign key. */
  readonly unguarded: (...statements: string[]) => Promise<void>
}

/** The violations, by the name of the check. */
export const subjectsViolations: Readonly<
  Record<string, (broken: BrokenSubjects) => Promise<unknown>>
> = {
  // a watcher that has not run for ten minutes
  entitlement_end_untold: ({ unguarded }) =>
    unguarded(
      `update hookledger.migrations set applied_at = now() - interval '1 day'`,
      `update hookledger.ledger_decisions set decided_at = now() - interval '1 hour'`,
      `update hookledger.entitlements set valid_until = now() - interval '10 minutes'`,
    ),
  entitlement_change_untold: ({ fixture }) =>
    fixture.sql(
      `insert into hookledger.entitlement_changes (subject, because, changed_at) values ('user:1', 'grant', now() - interval '10 minutes')`,
    ),
  credit_balance_differs: ({ unguarded }) =>
    unguarded(
      `select hookledger.grant_credits('user:1', 'tokens', 100, 'gift', 'welcome', 'app', null)`,
      `update hookledger.credit_lots set spent = 1`,
    ),
  credit_hold_differs: ({ fixture }) =>
    fixture.sql(
      `insert into hookledger.credit_holds values (1, 'tokens', 'job', 5, now(), now(), 5)`,
    ),
  top_up_twice: ({ unguarded }) =>
    unguarded(
      `select hookledger.set_top_up('user:1', 'tokens', '{"source": "stripe", "customer": "cus_1", "product": "pack", "quantity": 1, "below": 5, "maxPerMonth": 5}', null, 'asked', 'app')`,
      `update hookledger.card_purchases set is_open = false`,
      `select hookledger.start_top_up(a, 'tokens', 0) from hookledger.credit_accounts a`,
    ),
  purchase_unrecorded: ({ fixture }) =>
    fixture.sql(
      `insert into hookledger.card_purchases values (gen_random_uuid(), 1, null, 'stripe', 'cus_1', 'pack', 1, null, null, false)`,
    ),
  top_up_unwatched: ({ fixture }) =>
    fixture.sql(
      `insert into hookledger.top_up_rules values (1, 'tokens', 'stripe', 'cus_1', 'pack', 1, 5, 5)`,
    ),
  usage_total_differs: ({ fixture }) =>
    fixture.sql(`insert into hookledger.usage_rollups values (1, 5, 0)`),
  usage_batches_differ: ({ unguarded }) =>
    unguarded(
      `select hookledger.report_usage('user:1', 'events', '{5}', '{job}', '{null}')`,
      `insert into hookledger.usage_batches select period_id, 2, 5, now(), now(), gen_random_uuid() from hookledger.usage_periods`,
    ),
  allowance_twice: ({ unguarded }) =>
    unguarded(
      `select hookledger.grant_credits('user:1', 'tokens', 100, n::text, 'welcome', 'app', null) from generate_series(1, 2) n`,
      `update hookledger.credit_lots set free = true`,
    ),
  // written by hand, past the doors
  link_unexplained: ({ fixture }) =>
    fixture.sql(
      `insert into hookledger.customer_links (source_id, customer_id, subject, linked_at) values (1, 'cus_1', 'user:1', now())`,
    ),
  merge_unexplained: ({ fixture }) =>
    fixture.sql(
      `insert into hookledger.subject_merges (from_subject, into_subject, act_id) values ('user:1', 'user:2', 0)`,
    ),
}
