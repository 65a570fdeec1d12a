-- What health stores about causes and the owner's answers.

-- The title that was announced, for the message about its end.
alter table /* schema */announced_causes add column title text;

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
