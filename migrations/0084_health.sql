-- What health stores about causes and the owner's answers.

-- The title that was announced, for the message about its end.
alter table /* schema */announced_causes add column title text;

-- The payment that a failed event would have recorded. Its decision was rolled back, so the ledger lacks it.
alter table /* schema */inbox_delayed add column amount bigint, add column currency text;
alter table /* schema */inbox_dead add column amount bigint, add column currency text;

-- What the newest event of each dispute or inquiry says about a response. Rows are kept for 180 days.
create table /* schema */dispute_turns (
  source_id integer not null,
  dispute_id text collate "C" not null,
  payment_id text collate "C" not null,
  is_inquiry boolean not null,
  needs_response boolean not null,
  due_at timestamptz,
  occurred_at timestamptz not null,
  constraint dispute_turns_pkey primary key (source_id, dispute_id),
  constraint dispute_turns_due_check check (due_at < '9999-01-01')
);

-- The sales that `creates` declined or that nothing claimed. Each run of takings derives them from the lines and the
-- answers, and removes those that were served or refunded, or that need no answer and are 30 days old.
create table /* schema */skipped_sales (
  source text collate "C" not null,
  sale text collate "C" not null,
  source_id integer not null,
  -- The source and the price or, without a reusable price, the outcome.
  group_id text collate "C" not null,
  outcome text not null,
  price text,
  -- The ids of its lines, and of the objects by which an event can name it.
  lines text[] not null,
  objects text[] not null,
  amount bigint not null,
  currency text not null,
  occurred_at timestamptz not null,
  seen_at timestamptz not null,
  -- `new`, `free`, `processed` (by a handler), `earlier`, `open`, or an answer: `other_app` or `handled`.
  state text not null default 'new',
  constraint skipped_sales_pkey primary key (source, sale)
);
create index skipped_sales_open_idx on /* schema */skipped_sales (source) where state in ('new', 'open');

-- The state that each further sale of a group gets: `earlier` if the group is older than this migration, `other_app`
-- if the owner has marked it, and `open` after any other answer.
create table /* schema */skipped_groups (
  group_id text collate "C" not null,
  state text not null,
  constraint skipped_groups_pkey primary key (group_id)
);

-- When the skipped sales were last derived, and how many of the counted lines are marked as another app's.
alter table /* schema */takings_sources add column skipped_at timestamptz, add column marked jsonb;
-- A sale's first reusable price. For a declined sale, also its total and the time of its payment.
alter table /* schema */takings_objects add column price text;
alter table /* schema */creates_answers add column paid jsonb;
